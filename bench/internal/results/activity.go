package results

import (
	"slices"

	"raftlab/bench/internal/load"
)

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

// SetSnapshotLatency sets SnapshotP99Ns from the trial's Activity. The p99 of the whole window cannot
// replace it, because that includes the lasting cost of another follower. It stays 0 if there are too
// few operations for a p99, or if that falls on a failed one.
func (t *Trial) SetSnapshotLatency(completions []load.Completion) {
	const minOperations = 100
	var transfers []Span
	for i := range t.Activity {
		transfers = append(transfers, t.Activity[i].SnapshotsSent...)
	}

	latencies := load.NewHistogram()
	for _, c := range completions {
		due := c.Due().Seconds()
		if !slices.ContainsFunc(transfers, func(s Span) bool { return s.OffsetS <= due && due < s.EndS() }) {
			continue
		}
		latency := c.End - c.Due()
		if c.Failed {
			latency = load.MaxLatency
		}
		latencies.Record(latency, 1)
	}
	if p99 := latencies.ValueAtPercentile(99); latencies.TotalCount() >= minOperations && p99 < FailedLatencyNs {
		t.SnapshotP99Ns = p99
	}
}
