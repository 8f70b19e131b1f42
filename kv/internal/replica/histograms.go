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
	CommandsPerEntry    metric.Histogram `histogram:"commands_per_entry" usage:"commands in a proposed entry"`
	CommandsPerProposal metric.Histogram `histogram:"commands_per_proposal" usage:"commands in a MsgProp"`
	EntriesPerMessage   metric.Histogram `histogram:"entries_per_message" usage:"entries in a MsgApp, empty ones excluded"`
	ApplyLag            metric.Histogram `histogram:"apply_lag_entries" usage:"committed entries not yet applied, each time the store receives more"`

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

// recordSend records an outgoing message.
func (c *core) recordSend(m *raftpb.Message) {
	n := len(m.GetEntries())
	if m.GetType() != raftpb.MsgApp || n == 0 {
		return
	}
	c.histograms.EntriesPerMessage.Record(int64(n))
	c.lastSentIndex[m.GetTo()] = max(c.lastSentIndex[m.GetTo()], m.GetEntries()[n-1].GetIndex())
}

// appendTiming is an append on its way to this node's log. Times are relative to Core.began.
type appendTiming struct {
	receivedAt time.Duration // when the entries arrived; 0 on the leader
	issuedAt   time.Duration // by raft; the leader proposed the entries then
}

// recordAppend records entries that have reached this node's log.
func (h *Histograms) recordAppend(start appendTiming, end time.Duration, entries int) {
	n, took := uint64(entries), int64(end-start.issuedAt)
	if start.receivedAt == 0 {
		h.Append.RecordN(took, n)
		return
	}
	h.Step.RecordN(int64(start.issuedAt-start.receivedAt), n)
	h.Durable.RecordN(took, n)
}

// recordWrites records the writes of an entry after their waiters were called. Times are relative
// to Core.began.
func (h *Histograms) recordWrites(p *pendingEntry, committed, applied, results time.Duration) {
	commit, apply, respond := int64(committed-p.proposedAt), int64(applied-committed), int64(results-applied)
	h.Apply.RecordN(apply, uint64(len(p.refs)))
	h.Respond.RecordN(respond, uint64(len(p.refs)))
	for _, came := range p.arrivals {
		h.Writes.RecordParts(came.writes, int64(p.proposedAt-came.at), commit, apply, respond)
	}
}
