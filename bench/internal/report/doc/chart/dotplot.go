package chart

import (
	"html/template"
	"math"

	"github.com/aclements/go-moremath/scale"

	"raftlab/bench/internal/stats"
)

// The size of a dot plot, in pixels. html.gohtml and the page's stylesheet use the same width.
const (
	dotPlotWidth  = 220.0
	dotPlotMargin = 16.0 // leaves room for the labels at both ends
)

// minDotPlotSpan is the shortest axis, as a fraction of the largest value. Without it, results that have
// almost no noise would look far apart however close they are.
const minDotPlotSpan = stats.EquivalenceMargin

// DotPlot shows one estimate in each row of a table, on an axis that need not start at zero.
type DotPlot struct {
	x        ruler
	baseline float64
}

// NewDotPlot returns a plot whose axis covers the positive estimates with their error bars, and
// whose ticks are labeled by format. If baseline is positive, each row has a line at it.
func NewDotPlot(estimates []stats.Estimate, baseline float64, format func(float64) string) *DotPlot {
	lo := math.Inf(1)
	hi := 0.0
	for _, e := range estimates {
		if e.Center > 0 {
			from, to := Extent(e)
			lo = min(lo, from)
			hi = max(hi, to)
		}
	}
	var a Axis
	switch lo = min(lo, hi); {
	case lo == 0:
		a = Linear(hi)
	case needsLogScale(lo, hi):
		a = nice(&scale.Log{Min: lo, Max: hi, Base: 10, Clamp: true})
	default:
		padding := max(0, minDotPlotSpan*hi-(hi-lo)) / 2
		a = nice(&scale.Linear{Min: lo - padding, Max: hi + padding, Clamp: true})
	}
	x := a.Labeled("", format).place(dotPlotMargin, dotPlotWidth-dotPlotMargin, 0)
	return &DotPlot{x: x, baseline: baseline}
}

// AxisHTML draws the labels of the axis, for the cell above the dots.
func (p *DotPlot) AxisHTML() template.HTML { return execute("dot-axis", p.x.placeTicks(p.x.ticks(0))) }

// DotHTML draws an estimate with its error bar. It draws nothing if the estimate is zero.
func (p *DotPlot) DotHTML(e stats.Estimate) template.HTML {
	if e.Center == 0 {
		return ""
	}
	var dot struct{ At, Lo, Hi, Baseline string }
	if !e.Scattered {
		dot.At = p.x.coordinate(e.Center)
	}
	if e.Hi > e.Lo {
		dot.Lo = p.x.coordinate(e.Lo)
		dot.Hi = p.x.coordinate(e.Hi)
	}
	if p.baseline > 0 {
		dot.Baseline = p.x.coordinate(p.baseline)
	}
	return execute("dot", dot)
}
