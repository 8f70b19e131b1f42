package transport

import (
	"math/bits"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"raftlab/internal/metric"
	"raftlab/internal/shaper"
)

// link emulates the network to one peer; see package shaper. It sits below gRPC and TLS, so
// flow-control windows fill up as they do on a real network. All connections to the peer share the
// link. The acknowledgments from its peer port are delayed too, but they are small, so they
// have no bandwidth, congestion window or loss.
type link struct {
	state atomic.Pointer[linkState]
	busy  metric.BusyTime // under all states so far
	waits shaper.TCPWaits // likewise
}

// linkState is the state of a link under one fixed set of faults. setFaults replaces it.
type linkState struct {
	Faults
	*shaper.Shaper

	randMu sync.Mutex
	rand   *rand.Rand // decides which messages are dropped
}

func newLink(from, to uint64, f Faults) *link {
	l := new(link)
	l.setFaults(from, to, f)
	return l
}

// setFaults replaces the faults and restarts the random sequence, which depends on the seed and on
// the ordered pair of nodes.
func (l *link) setFaults(from, to uint64, f Faults) {
	const goldenRatio = 0x9e3779b97f4a7c15 // spreads small IDs over all bits
	pair := from*goldenRatio + bits.RotateLeft64(to*goldenRatio, 32)
	tcp := shaper.TCP{
		Partition: f.Partition, TimedOut: f.TimedOut, Loss: f.Loss, Buffer: f.TCPBuffer,
		Random: rand.Float64, Waits: &l.waits,
	}
	state := &linkState{
		Faults: f,
		Shaper: shaper.NewLink(f.Delay, f.Jitter, f.Bandwidth, &l.busy, tcp),
		rand:   rand.New(rand.NewPCG(f.Seed, pair)), //nolint:gosec // must be reproducible, not secret
	}
	if previous := l.state.Swap(state); previous != nil {
		previous.Retire(state.Shaper)
	}
}

func (l *link) faults() Faults { return l.state.Load().Faults }

func (l *link) shaper() *shaper.Shaper { return l.state.Load().Shaper }

// shouldDrop decides whether a message is lost before it is queued.
func (l *link) shouldDrop() bool {
	s := l.state.Load()
	if s.Drop == 0 {
		return false
	}
	s.randMu.Lock()
	defer s.randMu.Unlock()
	return s.rand.Float64() < s.Drop
}
