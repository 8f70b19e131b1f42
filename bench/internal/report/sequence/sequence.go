// Package sequence turns recordings into sequence diagrams. A recording is far too long to draw, so this
// package chooses the requests to show, finds what each of them waited for, and words what happened around
// them. Package chart does the drawing.
//
// A recording limits what a diagram can show:
//
//   - A node records neither when a request arrives nor when its response leaves, so the first and last steps of
//     a put don't separate the client's RPC from the leader's queues. The measured stages say which takes longer.
//   - Forwarded requests, the end of a fault, and changes to the set of voters are not recorded.
package sequence

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/results/recording"
	"raftlab/internal/xslices"
)

const (
	// outlierFactor is the multiple of a typical latency from which the slowest request is shown.
	outlierFactor = 2
	// maxZoomOut is the largest ratio of two typical latencies that share a time scale. Beyond it, the path of
	// the faster request would blur.
	maxZoomOut = 4
)

const (
	slowestTitle  = "The slowest recorded request"
	electionTitle = "The slowest request during the election"
)

// Variant is a recording, and what a diagram needs to know about its variant.
type Variant struct {
	Name, Result string            // head its panel; without a Result, the panel states its time
	Settings     map[string]string // the effective values, by name
	Recording    *recording.Recording
	// Stages are the measured ones of each path and each subset of the requests, as far as they are known.
	Stages map[stage.Path][]*stage.Breakdown
}

// Diagrams draws the requests of one variant, or those of two side by side. Further diagrams show what need not
// delay a request, or happens only once: the transfer of a snapshot, and an append that exceeded the size limit.
// It returns nil if there is nothing to draw.
func Diagrams(variants ...Variant) []*chart.Sequence {
	var requests *chart.Sequence
	switch len(variants) {
	case 1:
		requests = single(variants[0])
	case 2:
		requests = pair(variants[0], variants[1])
	}
	diagrams := []*chart.Sequence{requests, snapshots(variants...)}
	if requests == nil || !slices.ContainsFunc(requests.Panels, showsOversizedAppend) {
		diagrams = append(diagrams, incidents("An append that exceeded the size limit", oversizedAppend, variants))
	}
	return xslices.Without(diagrams, nil)
}

func showsOversizedAppend(p chart.Panel) bool {
	return slices.ContainsFunc(p.Arrows, func(a chart.Arrow) bool {
		return a.Kind.Name == rejectedAppend.Name || a.Kind.Name == unsentAppend.Name
	})
}

// single draws a typical request of the slowest class, and the election that followed a fault, or else the
// slowest request if that took much longer. The earlier one comes first. It returns nil if no request was recorded.
func single(v Variant) *chart.Sequence {
	class, ok := slowestClass(v.Recording)
	if !ok {
		return nil
	}
	usual := typical(v, class)
	scenes := []scene{usual.titled("A typical " + className(class))}
	if s, ok := election(v); ok {
		scenes = append(scenes, s.titled(electionTitle))
	} else if worst := slowest(v); isOutlier(worst, usual) {
		scenes = append(scenes, worst.titled(slowestTitle))
	}
	slices.SortStableFunc(scenes, func(a, b scene) int { return cmp.Compare(a.start, b.start) })
	return onOwnScales("The path of a request", scenes)
}

// pair draws a typical request of each variant. After a fault, it draws the elections instead if both variants
// had one, or else the slowest requests if one was held up.
// It returns nil if the recordings have no class of requests in common.
func pair(a, b Variant) *chart.Sequence {
	class, ok := slowestClass(a.Recording, b.Recording)
	if !ok {
		return nil
	}
	electionA, okA := election(a)
	electionB, okB := election(b)
	if okA && okB {
		return onOneScale(electionTitle, []scene{electionA, electionB})
	}
	usualA, usualB := typical(a, class), typical(b, class)
	if wasHeldUp(a, usualA) || wasHeldUp(b, usualB) {
		return onOneScale(slowestTitle, []scene{slowest(a), slowest(b)})
	}
	title, scenes := "A typical "+className(class), []scene{usualA, usualB}
	if max(usualA.length, usualB.length) > maxZoomOut*min(usualA.length, usualB.length) {
		return onOwnScales(title, scenes)
	}
	return onOneScale(title, scenes)
}

// snapshots draws the first transfer of a snapshot of each variant that has one, or returns nil if none does.
func snapshots(variants ...Variant) *chart.Sequence {
	d := incidents("The transfer of a snapshot", snapshotTransfer, variants)
	if d != nil {
		d.Takeaway = "Only the nodes that send and receive the snapshot are shown."
	}
	return d
}

// incidents draws the scene of each variant that has one, or returns nil if none does.
func incidents(title string, find func(Variant) (scene, bool), variants []Variant) *chart.Sequence {
	var scenes []scene
	for _, v := range variants {
		if s, ok := find(v); ok {
			scenes = append(scenes, s)
		}
	}
	if len(scenes) == 0 {
		return nil
	}
	return onOneScale(title, scenes)
}

func isOutlier(s, usual scene) bool { return latency(s.focus) > outlierFactor*latency(usual.focus) }

func wasHeldUp(v Variant, usual scene) bool {
	return len(v.Recording.Faults) > 0 && isOutlier(slowest(v), usual)
}

// onOneScale draws the same length of time of each scene.
func onOneScale(title string, scenes []scene) *chart.Sequence {
	longest := slices.MaxFunc(scenes, func(a, b scene) int { return cmp.Compare(a.length, b.length) })
	for i := range scenes {
		scenes[i].length = longest.length
	}
	if len(scenes) > 1 {
		title += ", on the same time scale"
	}
	return draw(title, scenes)
}

func onOwnScales(title string, scenes []scene) *chart.Sequence {
	d := draw(title, scenes)
	if len(scenes) > 1 {
		d.Takeaway = "Each panel has its own time scale."
	}
	return d
}

// draw gives all panels the same order of nodes. The first leader is in the middle, so that its messages cross the
// fewest lines.
func draw(title string, scenes []scene) *chart.Sequence {
	d := &chart.Sequence{Title: title}
	for _, s := range scenes {
		path := s.path()
		d.Panels = append(d.Panels, s.panel(&path, firstLeader(scenes[0].Recording)))
		d.Caption = cmp.Or(d.Caption, path.caveat)
	}
	return d
}
