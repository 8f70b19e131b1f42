package sequence

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/eventscript"
	"raftlab/bench/internal/recording"
	"raftlab/bench/internal/report/doc/chart"
)

// panel describes everything that happened during a scene.
func (s scene) panel(title, subtitle string) chart.Panel {
	p := chart.Panel{Title: title, Subtitle: subtitle, Focus: requestBar(s.focus)}
	p.From, p.To = s.bounds()
	if s.focus.End > p.To {
		p.Focus.Label += ", continues →"
	}
	for _, r := range s.rec.Requests {
		if r != s.focus && p.Shows(r.Start, r.End) {
			p.Requests = append(p.Requests, requestBar(r))
		}
	}
	nodes := s.nodeOrder(p.From)
	for _, node := range nodes {
		p.Lifelines = append(p.Lifelines, s.lifeline(node, &p))
	}
	largeSize := largeValueSize(s.rec)
	for _, m := range s.rec.Messages {
		from, to := slices.Index(nodes, m.From), slices.Index(nodes, m.To)
		if from >= 0 && to >= 0 && p.Shows(m.Sent, m.Received) {
			p.Arrows = append(p.Arrows, messageArrow(m, from, to, largeSize))
		}
	}
	for _, f := range s.rec.Faults {
		if f.Action == "" { // a consequence, such as a new leader, which the lab notices later than the nodes record it
			continue
		}
		label := f.Action
		if f.Node != 0 {
			label += " " + nodeName(f.Node)
		}
		if f.Peer != 0 {
			label += " from " + nodeName(f.Peer)
		}
		p.Events = append(p.Events, chart.Moment{At: f.At, Label: label, Tooltip: f.Description})
	}
	p.Events = append(p.Events, chart.Moment{At: s.rec.End, Label: "recording ends"})
	return p
}

func nodeName(node uint64) string { return fmt.Sprint("node ", node) }

// nodeOrder puts the node that leads at a time in the middle, so that its messages cross the fewest lines.
func (s scene) nodeOrder(at time.Duration) []uint64 {
	var leader recording.Role
	for _, role := range s.rec.Roles {
		if role.Name == "leader" && role.At <= at && role.Term >= leader.Term {
			leader = role
		}
	}
	nodes := slices.Clone(s.nodes)
	if i := slices.Index(nodes, leader.Node); i >= 0 {
		nodes = slices.Delete(nodes, i, i+1)
		nodes = slices.Insert(nodes, len(nodes)/2, leader.Node)
	}
	return nodes
}

func (s scene) lifeline(node uint64, p *chart.Panel) chart.Lifeline {
	line := chart.Lifeline{Name: nodeName(node)}
	if slices.Contains(s.rec.Lost, node) {
		line.State = "no data"
	}
	for _, change := range s.states(node) {
		if change.At <= p.From {
			line.State = change.Label
		} else {
			line.Changes = append(line.Changes, change)
		}
	}
	for _, w := range s.rec.Writes {
		delaysRequests := w.Synced || w.Unfinished || w.Entries > 0 // unlike a note of the commit index
		if w.Node == node && delaysRequests && p.Shows(w.Start, w.End) {
			line.Bars = append(line.Bars, writeBar(w))
		}
	}
	return line
}

// states lists the roles of a node, and when it was killed, which it cannot record itself.
func (s scene) states(node uint64) []chart.Moment {
	var states []chart.Moment
	for _, role := range s.rec.Roles {
		if role.Node == node {
			tooltip := fmt.Sprintf("%s in term %d", role.Name, role.Term)
			states = append(states, chart.Moment{At: role.At, Label: role.Name, Tooltip: tooltip})
		}
	}
	for _, f := range s.rec.Faults {
		if f.Node == node && f.Action == eventscript.ActionKill {
			states = append(states, chart.Moment{At: f.At, Label: "down", Tooltip: f.Description})
		}
	}
	slices.SortStableFunc(states, func(a, b chart.Moment) int { return cmp.Compare(a.At, b.At) })
	return states
}
