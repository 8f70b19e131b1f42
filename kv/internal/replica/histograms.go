package replica

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/metric"
)

// Histograms holds a replica's batch sizes and the latency of each stage of a write or a get. Each
// field is exported as a metric and documented by its usage tag.
//
// On the leader, the queue, commit, apply and respond stages record one sample per command and add
// up to the total latency. The append stage is the leader's own write, which overlaps the commit stage.
// The flow control, replication and disk stages divide the commit stage; see splitCommit. For a paced
// write, the commit stage begins with its arrival, unless the leader is the only voter. On a follower,
// the step and durable stages record one sample per entry.
type Histograms struct {
	CommandsPerEntry    metric.Histogram `histogram:"commands_per_entry" usage:"number of commands in a proposed entry"`
	CommandsPerProposal metric.Histogram `histogram:"commands_per_proposal" usage:"number of commands in a proposal"`
	EntriesPerMessage   metric.Histogram `histogram:"entries_per_message" usage:"number of entries in a MsgApp, excluding messages without entries"`
	ApplyLag            metric.Histogram `histogram:"apply_lag_entries" usage:"number of committed entries not yet applied, sampled whenever more are handed to the store"`

	Queue       metric.Histogram `histogram:"stage_queue_nanos" usage:"leader: time from the arrival of a command until its entry is proposed"`
	Append      metric.Histogram `histogram:"stage_append_nanos" usage:"leader: time from proposing an entry until it is in the local log (durably, with storage=wal)"`
	Commit      metric.Histogram `histogram:"stage_commit_nanos" usage:"leader: time from proposing a command's entry until it is committed"`
	FlowControl metric.Histogram `histogram:"stage_flow_control_nanos" usage:"leader: the part of the commit stage until Raft, or pacing, released the entry to the node that was needed last"`
	Replication metric.Histogram `histogram:"stage_replication_nanos" usage:"leader: the part of the commit stage that is neither flow control nor disk: the transport's queues, gRPC, the links and the nodes' CPU"`
	Disk        metric.Histogram `histogram:"stage_disk_nanos" usage:"leader: the part of the commit stage in which the node that was needed last waited for its WAL"`
	Apply       metric.Histogram `histogram:"stage_apply_nanos" usage:"leader: time from committing a command's entry until the store has applied it"`
	Respond     metric.Histogram `histogram:"stage_respond_nanos" usage:"leader: time from applying a command until its response"`
	Step        metric.Histogram `histogram:"stage_step_nanos" usage:"follower: time from the arrival of an entry until Raft has processed it"`
	Durable     metric.Histogram `histogram:"stage_durable_nanos" usage:"follower: time from Raft processing an entry until it is in the local log (durably, with storage=wal) and acknowledged"`
	Confirm     metric.Histogram `histogram:"stage_confirm_nanos" usage:"time from the arrival of a linearizable or lease get until leadership is confirmed"`
	Catchup     metric.Histogram `histogram:"stage_catchup_nanos" usage:"time from confirming leadership for a get until the store has applied its read index"`

	Writes *metric.Histogram `histogram:"write_nanos" usage:"leader: write latency from the arrival of a command until its response; the sum of its stages"`
	Reads  *metric.Histogram `histogram:"read_nanos" usage:"time from the arrival of a linearizable or lease get until the store may be read; the sum of its stages"`

	// WritesBySize divides Writes by the size of their values. It is too detailed for a metric.
	WritesBySize *metric.BySize
}

func newHistograms() *Histograms {
	writeStages := []string{"queue", "flow_control", "replication", "disk", "apply", "respond"}
	return &Histograms{
		Writes:       metric.NewBreakdown(writeStages...),
		Reads:        metric.NewBreakdown("confirm", "catchup"),
		WritesBySize: metric.NewBySize(writeStages...),
	}
}

// Histograms returns the replica's histograms, which it keeps updating.
func (r *Replica) Histograms() *Histograms { return r.core.histograms }

// recordSend records the size of an outgoing append and what it releases. It ignores other messages.
func (c *core) recordSend(m *raftpb.Message) {
	n := len(m.GetEntries())
	if m.GetType() != raftpb.MsgApp || n == 0 {
		return
	}
	c.histograms.EntriesPerMessage.Record(int64(n))
	previous := c.lastSentIndex[m.GetTo()]
	if last := m.GetEntries()[n-1].GetIndex(); last > previous {
		c.recordRelease(m.GetTo(), previous, last)
		c.lastSentIndex[m.GetTo()] = last
	}
}

// appendTiming holds the timestamps of an append that has not reached the local log yet. They are
// relative to core.startTime.
type appendTiming struct {
	receivedAt time.Duration // when the entries arrived from the leader; 0 on the leader itself
	issuedAt   time.Duration // when Raft issued the append; on the leader, the time of the proposal
	diskStart  time.Duration // issuedAt according to Replica.diskTime
}

// recordAppend records the latency of entries that reached the local log at finishedAt.
func (h *Histograms) recordAppend(timing appendTiming, finishedAt time.Duration, entries int) {
	n := uint64(entries)
	latency := int64(finishedAt - timing.issuedAt)
	if timing.receivedAt == 0 {
		h.Append.RecordN(latency, n)
		return
	}
	h.Step.RecordN(int64(timing.issuedAt-timing.receivedAt), n)
	h.Durable.RecordN(latency, n)
}

// recordWrites records the latency of an entry's writes after their waiters have been called. The
// timestamps are relative to core.startTime.
func (h *Histograms) recordWrites(p *pendingEntry, committedAt, appliedAt, respondedAt time.Duration) {
	split := p.splitCommit(committedAt)
	apply := int64(appliedAt - p.proposedAt - split.total())
	respond := int64(respondedAt - appliedAt)

	h.FlowControl.RecordN(int64(split.flowControl), uint64(len(p.refs)))
	h.Replication.RecordN(int64(split.replication), uint64(len(p.refs)))
	h.Disk.RecordN(int64(split.disk), uint64(len(p.refs)))
	h.Apply.RecordN(apply, uint64(len(p.refs)))
	h.Respond.RecordN(respond, uint64(len(p.refs)))
	for _, a := range p.arrivals {
		queue := int64(p.proposedAt - a.at)
		stages := []int64{queue, int64(split.flowControl), int64(split.replication), int64(split.disk), apply, respond}
		h.Writes.RecordParts(a.writes, stages...)
		h.WritesBySize.Of(a.size).RecordParts(a.writes, stages...)
	}
}

// recordGets records the stages of gets that have passed their barrier together.
func (h *Histograms) recordGets(gets uint64, confirm, catchup time.Duration) {
	if gets == 0 {
		return
	}
	h.Confirm.RecordN(int64(confirm), gets)
	h.Catchup.RecordN(int64(catchup), gets)
	h.Reads.RecordParts(gets, int64(confirm), int64(catchup))
}
