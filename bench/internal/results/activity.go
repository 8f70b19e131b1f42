package results

import (
	"slices"

	"raftlab/bench/internal/load"
)

// ActivityResult says when the nodes did the things that can hold up a request.
type ActivityResult struct {
	// Activity says what the nodes did during the window. Only measured trials of raftkv have it, and
	// not if they ran in time slices or at --endpoints.
	Activity []NodeActivity `json:"activity,omitempty"`
	// SnapshotP99Ns is the p99 of the operations that were due while a node was sending a snapshot, or
	// 0; see [NewActivityResult].
	SnapshotP99Ns int64 `json:"snapshot_p99_ns,omitempty"`
	// SnapshotHistogram holds the response times of these operations.
	SnapshotHistogram *Histogram `json:"snapshot_histogram,omitempty"`
}

// NodeActivity says when a node did the things that can hold up a request. To bound its size, the
// window is divided into [ActivityParts] parts, and each list has only the longest span that begins in
// each part.
type NodeActivity struct {
	// Node is the ID of the node. It is 0 for the process that in-process nodes share with each other,
	// which has the garbage collections instead of them.
	Node uint64 `json:"node"`
	// Fsyncs are those of the WAL.
	Fsyncs []Span `json:"fsyncs,omitempty"`
	// GarbageCollections are as long as their stop-the-world pauses, and end with the collection.
	GarbageCollections []Span `json:"garbage_collections,omitempty"`
	// SnapshotsSaved are the attempts to write a snapshot of the node's store to disk.
	SnapshotsSaved []Span `json:"snapshots_saved,omitempty"`
	// SnapshotsSent are the attempts to send a snapshot to a follower.
	SnapshotsSent []Span `json:"snapshots_sent,omitempty"`
	// Unobserved lists all times for which the node has given no report, such as while it was down.
	Unobserved []Span `json:"unobserved,omitempty"`
}

// ActivityParts is the highest number of spans of one kind in a [NodeActivity].
const ActivityParts = 50

// Spans returns the spans of all kinds of activity.
func (a *NodeActivity) Spans() []Span {
	return slices.Concat(a.Fsyncs, a.GarbageCollections, a.SnapshotsSaved, a.SnapshotsSent)
}

// Span is a time that overlaps the measurement window.
type Span struct {
	// OffsetS is its start in seconds since the start of the window. It may be negative.
	OffsetS float64 `json:"offset_s"`
	// DurationNs is its length, which is a lower bound if it is Unfinished.
	DurationNs int64 `json:"duration_ns"`
	// Unfinished is true if the node has not reported its end.
	Unfinished bool `json:"unfinished,omitempty"`
}

// EndS returns the end of the span in seconds since the start of the window.
func (s Span) EndS() float64 { return s.OffsetS + float64(s.DurationNs)/1e9 }

// SentSnapshot reports whether a node is known to have sent a snapshot during the trial. A trial in which
// a node has exited has no counters, but the other nodes still report their activity.
func (t *Trial) SentSnapshot() bool {
	hasSent := func(a NodeActivity) bool { return len(a.SnapshotsSent) > 0 }
	return t.Counters[CounterSnapshotsTaken] > 0 || slices.ContainsFunc(t.Activity, hasSent)
}

const (
	snapshotQuantile = 0.99
	// MinSnapshotSamples is the number of operations that MetricSnapshotP99 needs. It is lower than
	// for another p99, because a longer trial does not make a transfer longer.
	MinSnapshotSamples = 100
)

// snapshotLatency returns a trial's sample of MetricSnapshotP99.
func snapshotLatency(t *Trial) (Sample, bool) {
	// A trial without the histogram has a p99 only if it had enough operations.
	sample := Sample{Value: float64(t.SnapshotP99Ns), Weight: MinSnapshotSamples, Histogram: t.SnapshotHistogram}
	if h := sample.Histogram; h != nil {
		sample.Weight = float64(h.Count() + h.Failed)
	}
	return sample, sample.Value > 0
}

// NewActivityResult adds to the activity of the nodes the latency of the operations that were due while
// a snapshot was being sent. The p99 of the whole window cannot replace it, because
// that includes the lasting cost of another follower.
func NewActivityResult(activity []NodeActivity, completions []load.Completion) ActivityResult {
	r := ActivityResult{Activity: activity}
	var transfers []Span
	for i := range activity {
		transfers = append(transfers, activity[i].SnapshotsSent...)
	}

	latencies := load.NewHistogram()
	var failed uint64
	for _, c := range completions {
		due := c.Due().Seconds()
		if !slices.ContainsFunc(transfers, func(s Span) bool { return s.OffsetS <= due && due < s.EndS() }) {
			continue
		}
		if c.Failed {
			failed++
		} else {
			latencies.Record(c.End-c.Due(), 1)
		}
	}
	if latencies.TotalCount() > 0 || failed > 0 {
		r.SnapshotHistogram = NewHistogram(latencies, failed)
		r.SnapshotP99Ns, _ = NewLatency(latencies, failed).atQuantile(snapshotQuantile)
	}
	return r
}
