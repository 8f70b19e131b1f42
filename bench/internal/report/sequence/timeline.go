package sequence

import (
	"cmp"
	"slices"
	"time"

	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/recording"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// during returns the kind of a step that is part of a stage. Its name is the label of the step.
func during(s stage.Stage, detail string) chart.Kind {
	return chart.Kind{Name: phrase.StageName(s) + ": " + detail, Style: phrase.StageStyle(s)}
}

// clientOr returns the kind of a step that begins or ends at the client. A node records neither when a request
// arrives nor when its response leaves, so such a step may also contain others.
func clientOr(others string) chart.Kind {
	const client = stage.WriteClient
	return chart.Kind{Name: phrase.StageName(client) + ", or " + others, Style: phrase.StageStyle(client)}
}

// The kinds of the first and the last step of a write, and of the time of a read outside its ReadIndex round.
var (
	arriving      = clientOr("queued on the leader")
	responding    = clientOr(phrase.StageName(stage.Apply) + " and " + phrase.StageName(stage.Respond))
	besidesRounds = clientOr("queued on a node")
)

// waitKinds describe the time between two recorded events. The second applies if the node's WAL holds the request up.
type waitKinds struct{ plain, behindWAL chart.Kind }

func queuedOn(node string) waitKinds {
	return waitKinds{during(stage.Replication, "queued on "+node), during(stage.Disk, "behind other fsyncs on "+node)}
}

// timeline divides the latency of a write into consecutive steps.
type timeline struct {
	Variant

	now   time.Duration // the end of the last step
	steps []chart.Step
	waits map[uint64][]chart.Interval // by node
}

func newTimeline(v Variant, r recording.Request) *timeline {
	return &timeline{Variant: v, now: r.Start, waits: map[uint64][]chart.Interval{}}
}

// advance adds a step that lasts until a time, unless that has passed.
func (t *timeline) advance(until time.Duration, kind chart.Kind) {
	if until > t.now {
		spans := []chart.Interval{span(kind, t.now, until)}
		t.steps = append(t.steps, chart.Step{Label: kind.Name, Duration: until - t.now, Spans: spans})
		t.now = until
	}
}

func (t *timeline) loopOf(node uint64) param.Field {
	return param.RaftLoop.With(param.RaftLoop.OfNode(t.Settings, node))
}

// blocksOnFsyncs reports whether the Raft loop of a node does nothing else during an fsync.
func (t *timeline) blocksOnFsyncs(node uint64) bool {
	return t.loopOf(node) == param.LoopSerial || t.loopOf(node) == param.LoopBlocking
}

// wait adds a step in which the request waits for the Raft loop of a node.
func (t *timeline) wait(node uint64, until time.Duration, kinds waitKinds) {
	t.stay(node, until, kinds, t.blocksOnFsyncs(node))
}

// write adds the wait for a write to a WAL, and that write.
func (t *timeline) write(w recording.Write, node string, kinds waitKinds) {
	t.stay(w.Node, w.Start, kinds, true)
	name := "WAL write"
	if w.Synced {
		name = "fsync"
	}
	if w.Start < t.now {
		name = "rest of the " + name
	}
	t.advance(w.End, during(stage.Disk, name+" on "+node))
}

// stay adds a step at a node. It blames other fsyncs if they can hold the request up, and fill most of the step.
func (t *timeline) stay(node uint64, until time.Duration, kinds waitKinds, needsWAL bool) {
	if until <= t.now {
		return
	}
	kind := kinds.plain
	if needsWAL && t.syncTime(node, until) > (until-t.now)/2 {
		kind = kinds.behindWAL
	}
	t.waits[node] = append(t.waits[node], span(kind, t.now, until))
	t.advance(until, kind)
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
func (t *timeline) send(appends []recording.Message) {
	arrived := xslices.Filter(appends, hasArrived)
	if first := appends[0]; first.ExceededLimit > 0 {
		t.advance(arrived[0].Sent, during(stage.Replication, "rejected append, until the retry"))
	} else if !hasArrived(first) {
		t.advance(arrived[0].Sent, during(stage.Replication, "lost append, until the retry"))
	}
	last := slices.MaxFunc(arrived, func(a, b recording.Message) int { return cmp.Compare(a.Received, b.Received) })
	what, to := "append", " to "+nodeName(last.To)
	switch {
	case last.Paced: // the stages follow the last entry of a write, which pacing holds back
		t.advance(last.Sent, during(stage.FlowControl, "paced chunks"+to))
	case last.Chunk > 0:
		what = humanize.Plural(len(arrived), "chunk")
	}
	t.advance(last.Received, during(stage.Replication, what+to))
}
