package sequence

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/results/recording"
	"raftlab/internal/xslices"
)

// minStepShare is the share of a latency below which a step is not worth a row.
const minStepShare = 0.02

// panel describes everything that happened during a scene, and marks the path of its request. middle is the node
// whose line is drawn between the others.
func (s scene) panel(path *path, middle uint64) chart.Panel {
	p := chart.Panel{Title: s.Name, Subtitle: cmp.Or(s.Result, s.when()), Focus: requestBar(s.focus)}
	p.From, p.To = s.bounds()
	p.Steps = xslices.Filter(path.steps, s.isWorthARow)
	for _, r := range s.Recording.Requests {
		if r != s.focus && p.Shows(r.Start, r.End) {
			p.Requests = append(p.Requests, requestBar(r))
		}
	}
	nodes := s.nodeOrder(middle)
	for _, node := range nodes {
		p.Lifelines = append(p.Lifelines, s.lifeline(node, &p, path))
	}
	largeSize := largeValueSize(s.Recording)
	for _, m := range s.Recording.Messages {
		from, to := slices.Index(nodes, m.From), slices.Index(nodes, m.To)
		if from < 0 || to < 0 || !p.Shows(m.Sent, m.Received) {
			continue
		}
		arrow := messageArrow(m, from, to, largeSize)
		kind, isOnPath := path.messages[m]
		if isOnPath {
			arrow.Kind = kind
		}
		arrow.Kind.Marked = isOnPath || isExceptional(m)
		p.Arrows = append(p.Arrows, arrow)
	}
	p.Events = s.events()
	return p
}

func (s scene) isWorthARow(step chart.Step) bool {
	var total time.Duration
	for _, span := range step.Spans {
		total += span.End - span.Start
	}
	return float64(max(total, step.Duration)) > minStepShare*float64(latency(s.focus))
}

func (s scene) events() []chart.Moment {
	var events []chart.Moment
	if s.start < s.Recording.Start {
		events = append(events, chart.Moment{At: s.Recording.Start, Label: "recording begins"})
	}
	for _, f := range s.Recording.Faults {
		if f.Action == "" { // a consequence, such as a new leader, which the lab notices later than the nodes record it
			continue
		}
		label := string(f.Action)
		if f.Node != 0 {
			label += " " + nodeName(f.Node)
		}
		if f.Peer != 0 {
			label += " from " + nodeName(f.Peer)
		}
		events = append(events, chart.Moment{At: f.At, Label: label, Tooltip: f.Description})
	}
	return append(events, chart.Moment{At: s.Recording.End, Label: "recording ends"})
}

func nodeName(node uint64) string { return fmt.Sprint("node ", node) }

// firstLeader returns the first node that a recording shows as the leader, or 0.
func firstLeader(rec *recording.Recording) uint64 {
	for _, role := range rec.Roles {
		if role.Name == "leader" {
			return role.Node
		}
	}
	return 0
}

func (s scene) nodeOrder(middle uint64) []uint64 {
	nodes := slices.Clone(s.nodes)
	if i := slices.Index(nodes, middle); i >= 0 {
		nodes = slices.Delete(nodes, i, i+1)
		nodes = slices.Insert(nodes, len(nodes)/2, middle)
	}
	return nodes
}

func (s scene) lifeline(node uint64, p *chart.Panel, path *path) chart.Lifeline {
	line := chart.Lifeline{Name: nodeName(node), Waits: path.waits[node]}
	if slices.Contains(s.Recording.Lost, node) {
		line.State = "no data"
	}
	for _, change := range s.states(node) {
		if change.At <= p.From {
			line.State = change.Label
		} else {
			line.Changes = append(line.Changes, change)
		}
	}
	for _, w := range s.Recording.Writes {
		delaysRequests := w.Synced || w.Unfinished || w.Entries > 0 // unlike a note of the commit index
		if w.Node == node && delaysRequests && p.Shows(w.Start, w.End) {
			bar := writeBar(w)
			bar.Kind.Marked = path.writes[w]
			line.Bars = append(line.Bars, bar)
		}
	}
	return line
}

// states lists the roles of a node, and when it was killed, which it cannot record itself.
func (s scene) states(node uint64) []chart.Moment {
	var states []chart.Moment
	for _, role := range s.Recording.Roles {
		if role.Node == node {
			tooltip := fmt.Sprintf("%s in term %d", role.Name, role.Term)
			states = append(states, chart.Moment{At: role.At, Label: role.Name, Tooltip: tooltip})
		}
	}
	for _, f := range s.Recording.Faults {
		if f.Node == node && f.Action.EndsProcess() {
			states = append(states, chart.Moment{At: f.At, Label: "down", Tooltip: f.Description})
		}
	}
	slices.SortStableFunc(states, func(a, b chart.Moment) int { return cmp.Compare(a.At, b.At) })
	return states
}
