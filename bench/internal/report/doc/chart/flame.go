package chart

import (
	"fmt"
	"html/template"

	"raftlab/internal/humanize"
)

// FlameGraph shows a call tree with callers above their callees, as pprof does.
//
// It zooms without a script: each frame is the label of a radio button, and the page's stylesheet
// widens the frames that contain the checked one and shrinks their siblings to nothing.
type FlameGraph struct {
	Title    string
	Takeaway string
	Root     Frame
	Legend   []Key
}

// Frame is a box of a [FlameGraph].
type Frame struct {
	Label   string // shown as far as it fits
	Details string // shown on hover, after the number of samples
	Style   Style
	Samples int64 // must be positive, and includes those of the callees
	Callees []Frame
}

// depth returns the number of rows that the frame and its callees take.
func (f Frame) depth() int {
	below := 0
	for _, callee := range f.Callees {
		below = max(below, callee.depth())
	}
	return 1 + below
}

// placedFrame is a Frame with its width, as a percentage of that of its caller.
type placedFrame struct {
	Label, Tooltip, Width string
	Style                 Style
	Callees               []placedFrame
}

// HTML draws the graph as a figure element. The page's stylesheet must define its classes.
func (g *FlameGraph) HTML() template.HTML {
	return execute("flame", struct {
		*FlameGraph
		Placed placedFrame
		Rows   int
		Keys   []legendKey
	}{FlameGraph: g, Placed: g.place(g.Root, g.Root.Samples), Rows: g.Root.depth(), Keys: newLegendKeys(g.Legend)})
}

func (g *FlameGraph) place(f Frame, callerSamples int64) placedFrame {
	share := humanize.Percent(float64(f.Samples) / float64(g.Root.Samples))
	placed := placedFrame{
		Label:   f.Label,
		Tooltip: fmt.Sprintf("%s (%s) · %s", share, humanize.Plural(int(f.Samples), "sample"), f.Details),
		Width:   fmt.Sprintf("%.4g", 100*float64(f.Samples)/float64(callerSamples)),
		Style:   f.Style,
	}
	for _, callee := range f.Callees {
		placed.Callees = append(placed.Callees, g.place(callee, f.Samples))
	}
	return placed
}
