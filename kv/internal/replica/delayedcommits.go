package replica

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// heldMessages are messages that leave later, unless something makes them superfluous.
type heldMessages struct {
	messages []*raftpb.Message // one per receiver
	deadline time.Time         // zero if there are none
}

// drop removes the message to a receiver.
func (h *heldMessages) drop(to uint64) {
	h.messages = slices.DeleteFunc(h.messages, func(m *raftpb.Message) bool { return m.GetTo() == to })
}

// takeDue returns the messages once they are due.
func (h *heldMessages) takeDue(now time.Time) []*raftpb.Message {
	if h.deadline.IsZero() || now.Before(h.deadline) {
		return nil
	}
	ms := h.messages
	*h = heldMessages{}
	return ms
}

// commitDelay is how long the leader delays an append that only carries a commit index.
const commitDelay = 2 * time.Millisecond

// delayedCommits holds back appends that only carry a new commit index. They are half of
// all messages when writes come one by one, and the next write's append carries the same
// index.
type delayedCommits struct{ heldMessages }

// filter returns the messages to send now. A later append replaces the held one for the
// same receiver.
func (d *delayedCommits) filter(ms []*raftpb.Message, c *core) []*raftpb.Message {
	ms = slices.DeleteFunc(ms, func(m *raftpb.Message) bool {
		if m.GetType() != raftpb.MsgApp {
			return false
		}
		d.drop(m.GetTo())
		if len(m.GetEntries()) > 0 || m.GetIndex() != c.lastSentIndex[m.GetTo()] {
			return false
		}
		d.messages = append(d.messages, m)
		return true
	})
	switch {
	case len(d.messages) == 0:
		d.deadline = time.Time{}
	case d.deadline.IsZero():
		d.deadline = c.now.Add(commitDelay)
	}
	return ms
}
