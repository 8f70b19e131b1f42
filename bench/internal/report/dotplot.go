package report

import (
	"cmp"
	"math"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/stats"
)

// The size of the dot plot in the table of variants, in pixels. page.gohtml uses the same width.
const (
	dotPlotWidth  = 220.0
	dotPlotMargin = 16.0 // leaves room for the labels at both ends
)

// dot holds the x coordinates of a variant's estimate, its interval, and its baseline.
type dot struct {
	At       string
	Lo, Hi   string // empty if there is no interval
	Baseline string // empty if there is no baseline
}

// addDotPlot sorts the group's rows by a column, from best to worst, and plots it on one axis.
func (g *variantGroup) addDotPlot(c *column) {
	estimateOf := func(row *variantRow) stats.Estimate {
		e := row.Metrics[c.Key]
		if row.Failed || analysis.IsFailedLatency(c.Key, e.Center) { // a failure has no position
			return stats.Estimate{}
		}
		return e
	}

	lo := math.Inf(1)
	var hi, baseline float64
	for i := range g.Rows {
		e := estimateOf(&g.Rows[i])
		if e.Center > 0 {
			from, to := extent(e)
			lo = min(lo, from)
			hi = max(hi, to)
		}
		if g.Rows[i].Variant.Baseline {
			baseline = e.Center
		}
	}

	slices.SortStableFunc(g.Rows, func(a, b variantRow) int {
		valueA := estimateOf(&a).Center
		valueB := estimateOf(&b).Center
		switch {
		// The recommendation rests on paired ratios, which may order two close medians differently.
		case a.Recommended && !b.Recommended:
			return -1
		case b.Recommended && !a.Recommended:
			return 1
		case c.HigherIsBetter, valueA == 0, valueB == 0: // failures go last
			return cmp.Compare(valueB, valueA)
		}
		return cmp.Compare(valueA, valueB)
	})

	if len(g.Rows) < 2 || estimateOf(&g.Rows[1]).Center == 0 { // a single dot has nothing to be compared with
		return
	}
	x := newAxis(lo, hi, dotPlotMargin, dotPlotWidth-dotPlotMargin)
	g.Ticks = x.ticks(c.format)
	for i := range g.Rows {
		e := estimateOf(&g.Rows[i])
		if e.Center == 0 {
			continue
		}
		d := &dot{At: x.coordinate(e.Center)}
		if e.Hi > e.Lo {
			d.Lo = x.coordinate(e.Lo)
			d.Hi = x.coordinate(e.Hi)
		}
		if baseline > 0 {
			d.Baseline = x.coordinate(baseline)
		}
		g.Rows[i].Dot = d
	}
}
