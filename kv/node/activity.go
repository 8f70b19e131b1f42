package node

import (
	"runtime/debug"
	"time"

	"raftlab/internal/instrument"
	"raftlab/internal/metric"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// activity reports when the node has recently done the things that can hold up a request.
func (n *Node) activity(since time.Time) *clusterv1.Activity {
	// Whatever ends after this reading of the clock is included in the next report.
	a := &clusterv1.Activity{NowUnixNanos: time.Now().UnixNano()}
	a.FromUnixNanos = max(since.UnixNano(), n.created.UnixNano())
	convert := func(spans []metric.Span, forgotten time.Time) (converted []*clusterv1.Span) {
		if !forgotten.IsZero() {
			a.FromUnixNanos = max(a.GetFromUnixNanos(), forgotten.UnixNano())
		}
		for _, s := range spans {
			converted = append(converted, spanToProto(s))
		}
		return converted
	}
	if n.disk != nil {
		a.Fsyncs = convert(n.disk.Fsyncs().Since(since))
	}
	a.GarbageCollections = convert(garbageCollections(since))
	a.SnapshotsSaved = convert(n.replica.SnapshotSaves().Since(since))
	a.SnapshotsSent = convert(instrument.Of(n.transport).SnapshotTransfers.Since(since))
	if s, ok := instrument.Of(n.transport).UnaryRPCs.Since(since); ok {
		a.LongestUnaryRpc = spanToProto(s)
	}
	return a
}

func spanToProto(s metric.Span) *clusterv1.Span {
	return &clusterv1.Span{
		StartUnixNanos: s.Start.UnixNano(),
		DurationNanos:  uint64(s.Duration),
		Unfinished:     s.Unfinished,
	}
}

// garbageCollections is like [metric.SpanLog.Since] for the collections of this process. A span is as
// long as the collection's pauses together, and ends with the collection.
func garbageCollections(since time.Time) (spans []metric.Span, forgotten time.Time) {
	var stats debug.GCStats
	debug.ReadGCStats(&stats) // unlike runtime.ReadMemStats, it does not stop the world
	for i, end := range stats.PauseEnd {
		if !end.Before(since) {
			spans = append(spans, metric.Span{Start: end.Add(-stats.Pause[i]), Duration: stats.Pause[i]})
		}
	}
	if kept := len(stats.PauseEnd); stats.NumGC > int64(kept) {
		forgotten = stats.PauseEnd[kept-1]
	}
	return spans, forgotten
}
