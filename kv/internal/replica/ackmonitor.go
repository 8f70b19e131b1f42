package replica

import (
	"cmp"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// ackMonitor measures how long each follower takes to acknowledge this leader's appends, which
// includes the network and the follower's disk. Like TCP, it times one message per follower at a
// time. The zero value is ready for use, and is valid for one term.
type ackMonitor struct {
	followers map[uint64]*ackTimer
	stopped   []*ackTimer // acknowledged since the last call to takeSamples
}

// ackTimer times the appends to one follower.
type ackTimer struct {
	index   uint64 // the last index of the append that is being timed, or 0
	sentAt  time.Time
	samples [2]time.Duration // the last two, newest first; 0 if there is none
}

// recordSend starts to time an outgoing append, unless an earlier one is in flight. A retransmission
// starts over, so that the time for which a follower was down does not count.
func (a *ackMonitor) recordSend(m *raftpb.Message, now time.Time) {
	if len(m.GetEntries()) == 0 {
		return
	}
	timer := a.followers[m.GetTo()]
	if timer == nil {
		if a.followers == nil {
			a.followers = make(map[uint64]*ackTimer)
		}
		timer = &ackTimer{}
		a.followers[m.GetTo()] = timer
	}
	if timer.index == 0 || m.GetIndex() < timer.index {
		timer.index = m.GetIndex() + uint64(len(m.GetEntries()))
		timer.sentAt = now
	}
}

// recordResponse stops the timer that a MsgAppResp of the current term acknowledges, if any.
func (a *ackMonitor) recordResponse(m *raftpb.Message) {
	timer := a.followers[m.GetFrom()]
	if timer != nil && timer.index != 0 && !m.GetReject() && m.GetIndex() >= timer.index {
		timer.index = 0
		a.stopped = append(a.stopped, timer)
	}
}

// takeSamples reads the stopped timers. It is a separate step because the core learns the time only
// after it has handled a message, and it must precede the next recordSend.
func (a *ackMonitor) takeSamples(now time.Time) {
	for _, timer := range a.stopped {
		timer.samples = [2]time.Duration{max(now.Sub(timer.sentAt), 1), timer.samples[0]}
	}
	a.stopped = a.stopped[:0]
}

// latency returns the lower of a follower's last two samples, which filters out a single outlier, or
// the age of the append that is being timed if that is higher. It returns 0 if nothing has been sent.
func (a *ackMonitor) latency(id uint64, now time.Time) time.Duration {
	timer := cmp.Or(a.followers[id], &ackTimer{})
	latency := minKnown(timer.samples[0], timer.samples[1])
	if timer.index != 0 {
		return max(latency, now.Sub(timer.sentAt))
	}
	return latency
}
