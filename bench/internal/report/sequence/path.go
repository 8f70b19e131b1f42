package sequence

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results/recording"
	"raftlab/internal/xslices"
)

// maxStagesRatio is the largest ratio between the latency of a request and the total of the stages that can stand
// for it. A request that is further off, as during an election, has waited for something else.
const maxStagesRatio = 4

// path is what a request waited for. It is empty if the recording does not tell, as for a request that failed.
type path struct {
	messages map[recording.Message]chart.Kind
	writes   map[recording.Write]bool
	waits    map[uint64][]chart.Interval // by node
	steps    []chart.Step
	caveat   string
}

// path returns that of the scene's request.
func (s scene) path() path {
	switch r := s.focus; {
	case r.Error != "", len(s.nodes) < len(s.Recording.Nodes): // the path may lead to a node that is not shown
		return path{}
	case r.Index > 0:
		p := writePath(s.Variant, r)
		measured := s.stageTimes(stage.WritePath)
		p.attribute(arriving, measured,
			stage.WriteClient, stage.Queue, stage.FlowControl, stage.Replication, stage.BehindChunks, stage.Queueing)
		p.attribute(responding, measured, stage.WriteClient, stage.Apply, stage.Respond, stage.Queueing)
		return p
	case strings.HasSuffix(r.Class, "get"), r.Class == "scan":
		p := readPath(s.Variant, r)
		measured := s.stageTimes(stage.GetPath)
		p.attribute(besidesRounds, measured, stage.GetClient, stage.Confirm, stage.CatchUp)
		return p
	}
	return path{}
}

// stageTimes divides the latency of the scene's request in the proportions of the breakdown whose total is closest
// to it. It returns nil if none is within maxStagesRatio.
func (s scene) stageTimes(of stage.Path) map[stage.Stage]time.Duration {
	var times map[stage.Stage]time.Duration
	closest := float64(maxStagesRatio)
	for _, b := range s.Stages[of] {
		scale := float64(latency(s.focus)) / (b.TotalNs - b.Of(of.Unsent())) // a recorded request has been sent
		if ratio := max(scale, 1/scale); ratio < closest {
			closest = ratio
			times = map[stage.Stage]time.Duration{}
			for _, part := range b.Parts {
				times[part.Stage] = time.Duration(scale * part.MeanNs)
			}
		}
	}
	return times
}

// attribute renames the step of a kind from [clientOr], which can contain any of several stages. It takes the one
// that has the most measured time left after the other steps. The kind stays if that is the first candidate, the
// client's.
func (p *path) attribute(unclear chart.Kind, measured map[stage.Stage]time.Duration, candidates ...stage.Stage) {
	left := func(s stage.Stage) time.Duration {
		rest := measured[s]
		for _, step := range p.steps {
			if !s.IsRemainder() && step.Spans[0].Kind.Style == phrase.StageStyle(s) {
				rest -= step.Duration
			}
		}
		return rest
	}
	longest := slices.MaxFunc(candidates, func(a, b stage.Stage) int { return cmp.Compare(left(a), left(b)) })
	i := slices.IndexFunc(p.steps, func(step chart.Step) bool { return step.Spans[0].Kind == unclear })
	if i < 0 || longest.IsRemainder() {
		return
	}
	kind := chart.Kind{Name: phrase.StageName(longest), Style: phrase.StageStyle(longest)}
	if longest == stage.Replication { // which has other steps too
		kind = queuedOn("the leader").plain
	}
	kind.Name = "mostly " + kind.Name
	p.steps[i].Label = kind.Name
	for _, spans := range append(slices.Collect(maps.Values(p.waits)), p.steps[i].Spans) {
		for j := range spans {
			if spans[j].Kind == unclear {
				spans[j].Kind = kind
			}
		}
	}
}

// messagesDuring returns the messages that were sent during a request, and did not arrive after it.
func messagesDuring(rec *recording.Recording, r recording.Request) []recording.Message {
	return xslices.Filter(rec.Messages, func(m recording.Message) bool {
		return m.Sent >= r.Start && m.Received <= r.End
	})
}

func hasArrived(m recording.Message) bool { return m.Seen == recording.BothEnds }

func sortByArrival(messages []recording.Message) {
	slices.SortStableFunc(messages, func(a, b recording.Message) int { return cmp.Compare(a.Received, b.Received) })
}

func span(kind chart.Kind, start, end time.Duration) chart.Interval {
	return chart.Interval{Kind: kind, Start: start, End: end}
}
