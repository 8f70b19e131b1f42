// Package sequence turns recordings into sequence diagrams. A recording is far too long to draw, so this
// package chooses the requests to show, and words what happened around them. Package chart does the drawing.
package sequence

import (
	"cmp"
	"slices"
	"time"

	"raftlab/bench/internal/recording"
	"raftlab/bench/internal/report/doc/chart"
)

const (
	// outlierFactor is the multiple of a typical latency from which the slowest request is shown.
	outlierFactor = 2
	// maxZoomOut is the largest ratio of two latencies at which a shared time scale fits the slower request.
	// Beyond it, the messages of the faster one would blur, so the slower one runs out of its panel instead.
	maxZoomOut = 4
)

const (
	slowestTitle  = "The slowest recorded request"
	electionTitle = "The slowest request during the election"
)

const caption = "An arrow runs from when a node passed a message to gRPC until the other node received it. " +
	"The shade marks the time of the labeled request. Hover over a mark for details."

// Variant is one side of a comparison.
type Variant struct {
	Name, Result string // head its panel
	Recording    *recording.Recording
}

// Single draws a typical request of the slowest class, beside the election that followed a fault, or else the
// slowest request if that took much longer. It returns nil if no request was recorded.
func Single(rec *recording.Recording) *chart.Sequence {
	class, ok := slowestClass(rec)
	if !ok {
		return nil
	}
	usual, worst := typical(rec, class), slowest(rec)
	d := &chart.Sequence{Title: "The messages behind a request", Caption: caption}
	d.Panels = append(d.Panels, usual.panel("A typical "+className(class), usual.when()))
	if s, ok := election(rec); ok {
		d.Panels = append(d.Panels, s.panel(electionTitle, s.when()))
	} else if isOutlier(worst, usual) {
		d.Panels = append(d.Panels, worst.panel(slowestTitle, worst.when()))
	}
	if len(d.Panels) > 1 {
		d.Takeaway = "Each panel has its own time scale."
	}
	return d
}

// Pair draws a typical request of each variant on the same time scale. After a fault, it draws the elections
// instead if both variants had one, or else the slowest requests if one was held up.
// It returns nil if the recordings have no class of requests in common.
func Pair(a, b Variant) *chart.Sequence {
	class, ok := slowestClass(a.Recording, b.Recording)
	if !ok {
		return nil
	}
	electionA, okA := election(a.Recording)
	electionB, okB := election(b.Recording)
	if okA && okB {
		scenes := []scene{electionA, electionB}
		return sideBySide(electionTitle, []Variant{a, b}, scenes, longest(scenes))
	}
	scenes := []scene{typical(a.Recording, class), typical(b.Recording, class)}
	if slices.ContainsFunc(scenes, func(s scene) bool { return len(s.rec.Faults) > 0 && isOutlier(slowest(s.rec), s) }) {
		scenes = []scene{slowest(a.Recording), slowest(b.Recording)}
		return sideBySide(slowestTitle, []Variant{a, b}, scenes, longest(scenes))
	}
	length := longest(scenes)
	if faster := min(scenes[0].length, scenes[1].length); faster > 0 && length > maxZoomOut*faster {
		length = faster * 3 / 2
	}
	return sideBySide("A typical "+className(class), []Variant{a, b}, scenes, length)
}

// Snapshots draws the first transfer of a snapshot of each variant that has one, or returns nil if none does.
// A transfer need not delay any request, so the other diagrams can miss it.
func Snapshots(variants ...Variant) *chart.Sequence {
	var shown []Variant
	var scenes []scene
	for _, v := range variants {
		if s, ok := snapshotTransfer(v.Recording); ok {
			shown, scenes = append(shown, v), append(scenes, s)
		}
	}
	if len(scenes) == 0 {
		return nil
	}
	d := sideBySide("The transfer of a snapshot", shown, scenes, longest(scenes))
	d.Takeaway = "Only the nodes that send and receive the snapshot are shown."
	return d
}

func isOutlier(s, usual scene) bool { return latency(s.focus) > outlierFactor*latency(usual.focus) }

func longest(scenes []scene) time.Duration {
	var length time.Duration
	for _, s := range scenes {
		length = max(length, s.length)
	}
	return length
}

// sideBySide draws the same length of one scene for each variant.
func sideBySide(title string, variants []Variant, scenes []scene, length time.Duration) *chart.Sequence {
	d := &chart.Sequence{Title: title, Caption: caption}
	if len(scenes) > 1 {
		d.Title += ", on the same time scale"
	}
	for i, s := range scenes {
		s.length = length
		d.Panels = append(d.Panels, s.panel(cmp.Or(variants[i].Name, s.when()), variants[i].Result))
	}
	return d
}
