package report

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc/chart"
	"raftlab/bench/internal/stats"
)

// addDotPlot sorts the group's rows by a column, from best to worst, and plots it on one axis.
func (g *variantGroup) addDotPlot(c *column) {
	var estimates []stats.Estimate
	baseline := 0.0
	for i := range g.Rows {
		row := &g.Rows[i]
		if e := row.Metrics[c.Key]; !row.Failed && !analysis.IsFailedLatency(c.Key, e.Center) {
			row.Plotted = e // a failure has no position
		}
		estimates = append(estimates, row.Plotted)
		if row.Variant.Baseline {
			baseline = row.Plotted.Center
		}
	}

	slices.SortStableFunc(g.Rows, func(a, b variantRow) int {
		valueA := a.Plotted.Center
		valueB := b.Plotted.Center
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

	if len(g.Rows) > 1 && g.Rows[1].Plotted.Center != 0 { // a single dot has nothing to be compared with
		g.Plot = chart.NewDotPlot(estimates, baseline, c.format)
	}
}
