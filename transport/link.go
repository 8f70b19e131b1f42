package transport

import (
	"context"
	"math/bits"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/timer"
)

// link simulates the network to one peer. It sits below gRPC and TLS, so flow-control windows fill
// up as they do on a real network. All connections to the peer share the link. It transmits one
// packet at a time at Faults.Bandwidth, and each packet then propagates for Faults.Delay while the
// next one is being transmitted:
//
//	transmit   packet 1 [====]                 [====] is size / bandwidth
//	           packet 2      [====]
//	propagate                |<- delay ->|     packet 1 is written to the socket here
//
// Connections are served round robin, so a heartbeat does not wait for everything that another lane
// has to send. The peer's responses are delayed too, but they are small, so their bandwidth is not
// limited.
type link struct{ state atomic.Pointer[linkState] }

// linkState is the state of a link under one fixed set of faults. setFaults replaces it.
type linkState struct {
	Faults

	link *link

	// transmitter is a semaphore with one slot. Unlike a mutex, a channel serves its waiters in FIFO
	// order, which gives round robin. It guards idleAt.
	transmitter chan struct{}
	idleAt      time.Time // when the link will have transmitted all packets so far

	randMu sync.Mutex
	rand   *rand.Rand // decides which messages are dropped
}

const (
	// maxLinkBacklog is how far ahead of its transmission a packet may be scheduled. The backlog
	// keeps the link busy when a goroutine wakes up late.
	maxLinkBacklog = 4 * time.Millisecond
	// In each round, a connection may send for linkQuantum, but at least minPacketSize bytes.
	linkQuantum   = time.Millisecond
	minPacketSize = 1500
	// faultPollInterval is the longest that a waiting goroutine takes to notice new faults.
	faultPollInterval = 20 * time.Millisecond
)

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
	l.state.Store(&linkState{
		Faults:      f,
		link:        l,
		transmitter: make(chan struct{}, 1),
		rand:        rand.New(rand.NewPCG(f.Seed, pair)), //nolint:gosec // must be reproducible, not secret
	})
}

func (l *link) faults() Faults { return l.state.Load().Faults }

// shouldDrop decides whether a message is lost before it is queued. A partition does not drop a
// MsgSnap, because it stalls the transfer instead.
func (l *link) shouldDrop(m *pb.Message) bool {
	s := l.state.Load()
	if s.Drop > 0 {
		s.randMu.Lock()
		defer s.randMu.Unlock()
		if s.rand.Float64() < s.Drop {
			return true
		}
	}
	return s.Partition && m.GetType() != pb.MsgSnap
}

// waitWhilePartitioned blocks until the link is not partitioned or ctx is canceled.
func (l *link) waitWhilePartitioned(ctx context.Context) error {
	for l.state.Load().Partition {
		if err := timer.Sleep(ctx, faultPollInterval); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// isShaping reports whether the link delays bytes.
func (s *linkState) isShaping() bool { return s.Delay != 0 || s.Bandwidth != 0 }

// sleepUntil waits until the deadline, or until the link's faults are replaced.
func (s *linkState) sleepUntil(t *timer.Timer, deadline time.Time) error {
	for s.link.state.Load() == s {
		remaining := time.Until(deadline)
		if remaining <= 0 {
			break
		}
		if err := t.Wait(min(remaining, faultPollInterval)); err != nil {
			return err
		}
	}
	return nil
}

// transmit waits until the link has capacity, and schedules one packet of up to size bytes. It
// returns the packet's size and its arrival time.
func (s *linkState) transmit(ctx context.Context, size int) (int, time.Time, error) {
	select {
	case s.transmitter <- struct{}{}:
		defer func() { <-s.transmitter }()
	case <-ctx.Done():
		return 0, time.Time{}, ctx.Err()
	}

	if s.Bandwidth > 0 {
		t := timer.New(ctx, false)
		defer t.Close()
		if err := s.sleepUntil(t, s.idleAt.Add(-maxLinkBacklog)); err != nil {
			return 0, time.Time{}, err
		}
	}

	if now := time.Now(); s.idleAt.Before(now) {
		s.idleAt = now
	}
	if s.Bandwidth > 0 {
		bandwidth := float64(s.Bandwidth)
		size = min(size, max(minPacketSize, int(bandwidth*linkQuantum.Seconds())))
		s.idleAt = s.idleAt.Add(time.Duration(float64(size) / bandwidth * float64(time.Second)))
	}
	return size, s.arrivalTime(s.idleAt), nil
}

// arrivalTime adds the propagation delay, with jitter, to a departure time.
func (s *linkState) arrivalTime(departure time.Time) time.Time {
	delay := s.Delay
	if s.Jitter > 0 {
		delay += rand.N(2*s.Jitter) - s.Jitter //nolint:gosec // not a secret
	}
	return departure.Add(delay)
}
