package sequence

import (
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/recording"
	"raftlab/internal/xslices"
)

// The types of the messages that confirm a read, in their order.
var (
	leaderRound   = []string{recording.TypeHeartbeat, recording.TypeHeartbeatResponse}
	followerRound = slices.Concat(
		[]string{recording.TypeReadIndex}, leaderRound, []string{recording.TypeReadIndexResponse})
)

// roundsByMode lists for each value of the setting read the rounds that can confirm a read, longest first.
// With read=follower, the leader serves reads too.
var roundsByMode = map[param.Field][][]string{
	param.ReadLinearizable: {leaderRound},
	param.Read.With(""):    {leaderRound}, // another store
	param.ReadFollower:     {followerRound, leaderRound},
}

// readPath returns the ReadIndex rounds that fit within a read. Its response names neither a round nor a node, so
// any of them may have confirmed it. Each step is a hop of these rounds, with its mean duration.
func readPath(v Variant, r recording.Request) path {
	arrived := xslices.Filter(messagesDuring(v.Recording, r), hasArrived)
	var hops [][]recording.Message
	for _, round := range roundsByMode[param.Read.In(v.Settings)] {
		if hops = completeRounds(arrived, round); hops != nil {
			break
		}
	}
	if hops == nil && len(v.Recording.Lost) > 0 { // the round may be in the part that is lost
		return path{}
	}

	p := path{messages: map[recording.Message]chart.Kind{}}
	for _, hop := range hops {
		p.caveat = "A response does not say which ReadIndex round confirmed it, so all rounds that fit are marked."
		for _, m := range hop {
			p.messages[m] = readKinds[m.Type]
		}
		p.steps = append(p.steps, hopStep(hop))
	}
	p.steps = append(p.steps, remainderStep(r, hops, p.steps))
	return p
}

// completeRounds returns for each type the messages that are part of a chain of all types, in which each message
// leaves the node that the previous one has reached. It returns nil if there is no such chain.
func completeRounds(messages []recording.Message, types []string) [][]recording.Message {
	hops := make([][]recording.Message, len(types))
	var firstArrival map[uint64]time.Duration // of the previous hop, by node
	for i, messageType := range types {
		hops[i] = xslices.Filter(messages, func(m recording.Message) bool {
			at, ok := firstArrival[m.From]
			return m.Type == messageType && (i == 0 || ok && at <= m.Sent)
		})
		firstArrival = map[uint64]time.Duration{}
		for _, m := range hops[i] {
			if at, ok := firstArrival[m.To]; !ok || m.Received < at {
				firstArrival[m.To] = m.Received
			}
		}
	}
	for i := len(hops) - 2; i >= 0; i-- {
		lastDeparture := map[uint64]time.Duration{}
		for _, m := range hops[i+1] { // in the order of their departure
			lastDeparture[m.From] = m.Sent
		}
		hops[i] = xslices.Filter(hops[i], func(m recording.Message) bool {
			at, ok := lastDeparture[m.To]
			return ok && m.Received <= at
		})
	}
	if len(hops[0]) == 0 {
		return nil
	}
	return hops
}

func hopStep(hop []recording.Message) chart.Step {
	kind := during(stage.Confirm, readKinds[hop[0].Type].Name)
	step := chart.Step{Label: kind.Name}
	for _, m := range hop {
		step.Spans = append(step.Spans, span(kind, m.Sent, m.Received))
		step.Duration += m.Received - m.Sent
	}
	step.Duration /= time.Duration(len(hop))
	if len(hop) > 1 {
		step.Label += fmt.Sprintf(" (mean of %d)", len(hop))
	}
	return step
}

// remainderStep returns the time of a request that the steps of its hops leave. If several rounds fit, it spans all
// of the time that can have passed before or after the request's own.
func remainderStep(r recording.Request, hops [][]recording.Message, steps []chart.Step) chart.Step {
	kind := besidesRounds
	step := chart.Step{Label: kind.Name, Duration: latency(r), Spans: []chart.Interval{span(kind, r.Start, r.End)}}
	if len(hops) == 0 {
		return step
	}
	for _, hop := range steps {
		step.Duration = max(0, step.Duration-hop.Duration)
	}
	first, last := hops[0], slices.Clone(hops[len(hops)-1])
	sortByArrival(last)
	step.Spans = []chart.Interval{span(kind, r.Start, first[len(first)-1].Sent), span(kind, last[0].Received, r.End)}
	return step
}
