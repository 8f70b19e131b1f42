package host

import (
	"math/rand/v2"
	"sync/atomic"

	"raftlab/internal/metric"
	"raftlab/internal/shaper"
	"raftlab/transport"
)

// link is the direction from one host to another.
type link struct {
	state atomic.Pointer[linkState]

	// These cover all states so far.
	sent  atomic.Uint64
	busy  metric.BusyTime
	waits shaper.TCPWaits
}

// linkState is a link under one set of faults.
type linkState struct {
	faults transport.Faults
	shaper *shaper.Shaper
}

func newLink() *link {
	l := new(link)
	l.setFaults(transport.Faults{})
	return l
}

func (l *link) setFaults(f transport.Faults) {
	tcp := shaper.TCP{Loss: f.Loss, Buffer: f.TCPBuffer, Random: rand.Float64, Waits: &l.waits}
	next := &linkState{faults: f, shaper: shaper.NewLink(f.Delay, f.Jitter, f.Bandwidth, &l.busy, tcp)}
	if previous := l.state.Swap(next); previous != nil {
		previous.shaper.Retire(next.shaper)
	}
}

func (l *link) faults() transport.Faults { return l.state.Load().faults }

func (l *link) shaper() *shaper.Shaper { return l.state.Load().shaper }

func (l *link) isPartitioned() bool { return l.faults().Partition }

// SetFaults replaces the faults on the link to the host with the given ID. They must be valid. A host knows nothing
// of messages, so Drop has no effect, and a partition holds the bytes back until it ends, as TCP does.
func (h *Host) SetFaults(peer int, faults transport.Faults) { h.links[peer-1].setFaults(faults) }

// LinkCounters is like [Host.Counters] for the link to the host with the given ID.
func (h *Host) LinkCounters(peer int) map[string]uint64 {
	l := h.links[peer-1]
	return map[string]uint64{
		"wire_sent_bytes":        l.sent.Load(),
		"link_busy_nanos":        uint64(l.busy.Total()),
		"tcp_buffer_reached":     l.waits.Buffer.Load(),
		"tcp_retransmissions":    l.waits.Retransmissions.Load(),
		"tcp_loss_limited_nanos": uint64(l.waits.LossLimited.Load()),
	}
}
