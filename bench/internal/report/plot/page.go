package plot

import (
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/results"
	"raftlab/internal/xslices"
)

// Latency plots the distribution of the latency, how it depends on the load, and its stages.
func Latency(r *report.Report) doc.Charts {
	return Figures(r.Run, append(leadingCharts(r), stageCharts(r)...))
}

// leadingCharts returns the line charts and the histogram of a run in the order of the page. A chart
// of the primary metric comes first.
func leadingCharts(r *report.Report) []*chart.Chart {
	charts := []*chart.Chart{percentileChart(r), histogramChart(r), Saturation(r, results.MetricP99)}
	if main := r.Findings.Chart; main != nil {
		charts = []*chart.Chart{main, charts[2], charts[0], charts[1]}
	}
	return xslices.Without(charts, nil)
}

// Figures returns some charts of a run as a block. Each of them repeats that the run is simulated, because
// charts get copied without their page. If only some variants are, their labels say so.
//
// It omits a chart that is nil, or that has a single bar and so compares nothing.
func Figures(run *results.Run, charts []*chart.Chart) doc.Charts {
	return figuresOf(results.SimulationOf(run), charts)
}

func figuresOf(simulation *results.Simulation, charts []*chart.Chart) doc.Charts {
	var list doc.Charts
	for _, c := range charts {
		if c == nil || len(c.Bars)+len(c.Bins) == 1 {
			continue
		}
		labeled := *c
		if simulation.IsTotal() {
			labeled.AddCaption("(" + simulation.Label() + ")")
		}
		list = append(list, &labeled)
	}
	return list
}
