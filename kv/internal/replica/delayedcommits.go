package replica

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// heldBack are messages that leave later, unless something makes them superfluous.
type heldBack struct {
	messages []*raftpb.Message // one per receiver
	due      time.Time         // zero if there are none
}

// drop removes the message to a receiver.
func (h *heldBack) drop(to uint64) {
	h.messages = slices.DeleteFunc(h.messages, func(m *raftpb.Message) bool { return m.GetTo() == to })
}

// take returns the messages once they are due.
func (h *heldBack) take(now time.Time) []*raftpb.Message {
	if h.due.IsZero() || now.Before(h.due) {
		return nil
	}
	ms := h.messages
	*h = heldBack{}
	return ms
}

// commitDelay is how long the leader delays an append that only carries a commit index.
const commitDelay = 2 * time.Millisecond

// delayedCommits holds back appends that only carry a new commit index. They are half of
// all messages when writes come one by one, and the next write's append carries the same
// index.
type delayedCommits struct{ heldBack }

// hold returns the messages to send now. A later append replaces the held one for the
// same receiver.
func (d *delayedCommits) hold(ms []*raftpb.Message, c *Core) []*raftpb.Message {
	ms = slices.DeleteFunc(ms, func(m *raftpb.Message) bool {
		if m.GetType() != raftpb.MsgApp {
			return false
		}
		d.drop(m.GetTo())
		if len(m.GetEntries()) > 0 || m.GetIndex() != c.sentIndex[m.GetTo()] {
			return false
		}
		d.messages = append(d.messages, m)
		return true
	})
	switch {
	case len(d.messages) == 0:
		d.due = time.Time{}
	case d.due.IsZero():
		d.due = c.now.Add(commitDelay)
	}
	return ms
}
