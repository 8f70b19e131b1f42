package sequence

import (
	"cmp"
	"slices"
	"time"

	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/recording"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// waitLabels name the time between two recorded events. The second applies if the node's WAL holds the request up.
type waitLabels struct{ plain, behindWAL string }

// A node records neither when a request arrives nor when its response leaves, so these include the client's RPC.
var (
	toLeader       = waitLabels{"to the leader, and queued there", "to the leader, behind other fsyncs"}
	getAndToLeader = waitLabels{"the get, then to the leader", "the get, then behind other fsyncs"}
	toClient       = waitLabels{"applied, and back to the client", "to the client, behind other fsyncs"}
)

func queuedOn(node string) waitLabels {
	return waitLabels{"on " + node, "behind other fsyncs on " + node}
}

// timeline divides the latency of a write into consecutive steps.
type timeline struct {
	Variant

	waiting chart.Kind
	now     time.Duration // the end of the last step
	steps   []chart.Step
	waits   map[uint64][]chart.Interval // by node
}

func newTimeline(v Variant, r recording.Request) *timeline {
	return &timeline{Variant: v, waiting: requestBar(r).Kind, now: r.Start, waits: map[uint64][]chart.Interval{}}
}

// advance adds a step that lasts until a time, unless that has passed.
func (t *timeline) advance(until time.Duration, label string, kind chart.Kind) {
	if until > t.now {
		spans := []chart.Interval{span(kind, t.now, until)}
		t.steps = append(t.steps, chart.Step{Label: label, Duration: until - t.now, Spans: spans})
		t.now = until
	}
}

// wait adds a step in which the request waits for the Raft loop of a node.
func (t *timeline) wait(node uint64, until time.Duration, labels waitLabels) {
	loop := param.RaftLoop.With(param.RaftLoop.OfNode(t.Settings, node))
	t.stay(node, until, labels, loop == param.LoopSerial || loop == param.LoopBlocking)
}

// write adds the wait for a write to a WAL, and that write.
func (t *timeline) write(w recording.Write, node string, labels waitLabels) {
	t.stay(w.Node, w.Start, labels, true)
	name := "WAL write"
	if w.Synced {
		name = "fsync"
	}
	if w.Start < t.now {
		name = "rest of the " + name
	}
	t.advance(w.End, name+" on "+node, writeBar(w).Kind)
}

// stay adds a step at a node. It blames other fsyncs if they can hold the request up, and fill most of the step.
func (t *timeline) stay(node uint64, until time.Duration, labels waitLabels, needsWAL bool) {
	if until <= t.now {
		return
	}
	label := labels.plain
	if needsWAL && t.syncTime(node, until) > (until-t.now)/2 {
		label = labels.behindWAL
	}
	t.waits[node] = append(t.waits[node], span(t.waiting, t.now, until))
	t.advance(until, label, t.waiting)
}

// syncTime returns how much of the time from now until another a node spends in writes with an fsync.
func (t *timeline) syncTime(node uint64, until time.Duration) (total time.Duration) {
	for _, w := range t.Recording.Writes {
		if w.Node == node && w.Synced {
			total += max(0, min(w.End, until)-max(w.Start, t.now))
		}
	}
	return total
}

// send adds the appends to one follower, of which at least one must have arrived.
func (t *timeline) send(appends []recording.Message, kinds map[recording.Message]chart.Kind) {
	arrived := xslices.Filter(appends, hasArrived)
	if first := appends[0]; first.ExceededLimit > 0 {
		t.advance(arrived[0].Sent, "rejected append, until the retry", kinds[first])
	} else if !hasArrived(first) {
		t.advance(arrived[0].Sent, "lost append, until the retry", kinds[first])
	}
	last := slices.MaxFunc(arrived, func(a, b recording.Message) int { return cmp.Compare(a.Received, b.Received) })
	label := "append"
	switch {
	case last.Paced:
		label = "paced chunks"
	case last.Chunk > 0:
		label = humanize.Plural(len(arrived), "chunk")
	}
	t.advance(last.Received, label+" to "+nodeName(last.To), kinds[last])
}
