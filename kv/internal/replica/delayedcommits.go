package replica

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// heldMessages holds messages that are sent at a deadline, unless they become redundant first.
type heldMessages struct {
	messages []*raftpb.Message // at most one per recipient
	deadline time.Time         // zero if no message is held
}

// drop discards the message that is held for a recipient, if any.
func (h *heldMessages) drop(to uint64) {
	h.messages = slices.DeleteFunc(h.messages, func(m *raftpb.Message) bool { return m.GetTo() == to })
}

// takeDue removes and returns the held messages if the deadline has passed.
func (h *heldMessages) takeDue(now time.Time) []*raftpb.Message {
	if h.deadline.IsZero() || now.Before(h.deadline) {
		return nil
	}
	messages := h.messages
	*h = heldMessages{}
	return messages
}

// commitDelay is how long the leader delays an append that carries nothing but a commit index.
const commitDelay = 2 * time.Millisecond

// delayedCommits holds back appends that carry nothing but a new commit index, so that the index
// can piggyback on the next write's append. With sequential writes, this halves the number of
// messages.
type delayedCommits struct{ heldMessages }

// filter holds back commit-only appends and returns the messages to send now. Any append
// supersedes the one that is held for the same recipient. It modifies the slice in place.
func (d *delayedCommits) filter(messages []*raftpb.Message, c *core) []*raftpb.Message {
	messages = slices.DeleteFunc(messages, func(m *raftpb.Message) bool {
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
	return messages
}
