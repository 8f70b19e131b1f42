package replica

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/metric"
)

// Histograms measure a replica, including the stages of a write. On the leader they count
// commands. The stages queue, commit, apply and respond add up to the whole; append is the
// part of commit that this node's log takes. On a follower they count entries, in the
// stages step and durable.
type Histograms struct {
	EntryCommands    metric.Histogram `histogram:"entry_commands" usage:"commands in a proposed entry"`
	ProposalCommands metric.Histogram `histogram:"proposal_commands" usage:"commands in a MsgProp"`
	MessageEntries   metric.Histogram `histogram:"message_entries" usage:"entries in a MsgApp, empty ones excluded"`
	ApplyLag         metric.Histogram `histogram:"apply_lag_entries" usage:"committed entries not yet applied, each time the store receives more"`

	Queue   metric.Histogram `histogram:"stage_queue_nanos" usage:"leader: from the arrival of a command to the proposal of its entry"`
	Append  metric.Histogram `histogram:"stage_append_nanos" usage:"leader: from the proposal of an entry until it is in this node's log, durable with storage wal"`
	Commit  metric.Histogram `histogram:"stage_commit_nanos" usage:"leader: from the proposal of a command's entry to its commit"`
	Apply   metric.Histogram `histogram:"stage_apply_nanos" usage:"leader: from the commit of a command's entry until the store has applied it"`
	Respond metric.Histogram `histogram:"stage_respond_nanos" usage:"leader: from applying a command to its answer"`
	Step    metric.Histogram `histogram:"stage_step_nanos" usage:"follower: from the arrival of an entry until raft has processed it"`
	Durable metric.Histogram `histogram:"stage_durable_nanos" usage:"follower: from raft's processing of an entry until it is in this node's log, durable with storage wal, and acknowledged"`

	Writes *metric.Histogram `histogram:"write_nanos" usage:"leader: from the arrival of a command to its answer, the sum of its stages"`
}

func newHistograms() *Histograms {
	return &Histograms{Writes: metric.NewBreakdown("queue", "commit", "apply", "respond")}
}

// Histograms returns the live histograms.
func (r *Replica) Histograms() *Histograms { return r.core.histograms }

// measureSend records an outgoing message.
func (c *Core) measureSend(m *raftpb.Message) {
	n := len(m.GetEntries())
	if m.GetType() != raftpb.MsgApp || n == 0 {
		return
	}
	c.histograms.MessageEntries.Record(int64(n))
	c.sentIndex[m.GetTo()] = max(c.sentIndex[m.GetTo()], m.GetEntries()[n-1].GetIndex())
}

// appendStart is an append on its way to this node's log. Times are relative to Core.began.
type appendStart struct {
	received time.Duration // when the entries arrived; 0 on the leader
	handed   time.Duration // by raft; the leader proposed the entries then
}

// measureAppend records entries that have reached this node's log.
func (h *Histograms) measureAppend(start appendStart, end time.Duration, entries int) {
	n, took := uint64(entries), int64(end-start.handed)
	if start.received == 0 {
		h.Append.RecordN(took, n)
		return
	}
	h.Step.RecordN(int64(start.handed-start.received), n)
	h.Durable.RecordN(took, n)
}

// measureWrites records the writes of an entry after their waiters were called. Times are relative
// to Core.began.
func (h *Histograms) measureWrites(p *pendingEntry, committed, applied, answered time.Duration) {
	commit, apply, respond := int64(committed-p.proposed), int64(applied-committed), int64(answered-applied)
	h.Apply.RecordN(apply, uint64(len(p.refs)))
	h.Respond.RecordN(respond, uint64(len(p.refs)))
	for _, came := range p.arrivals {
		h.Writes.RecordParts(came.writes, int64(p.proposed-came.at), commit, apply, respond)
	}
}
