package slo

import (
	"fmt"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// searchChart has a marker for each trial of a rate search, and a line at the SLO's limit.
func searchChart(r *report.Report, slo *results.SLO) *chart.Chart {
	var all []chart.Series
	maxRate := 0.0
	var best *results.Trial // the fastest that met the SLO
	for _, t := range r.Run.TrialsOf("", results.TrialSearch) {
		latency := slo.Latency(t.Response)
		if t.Met == nil || latency <= 0 {
			continue
		}
		if *t.Met && (best == nil || t.Rate > best.Rate) {
			best = t
		}
		if !analysis.HasSamplesFor(results.MetricByKey(slo.Metric).Quantile, t.Operations+t.Failed()) {
			continue
		}
		all = chart.AddPoint(all, r.Label(r.Variant(t.Variant)), chart.Point{
			X:       t.Rate,
			Y:       stats.Estimate{Center: latency},
			Tooltip: fmt.Sprintf("%s ops/s: %s", humanize.Count(t.Rate), phrase.Value(results.MetricByKey(slo.Metric), latency)),
			Hollow:  !*t.Met,
		})
		maxRate = max(maxRate, t.Rate)
	}
	limit := stats.Estimate{Center: float64(slo.LimitNs)}
	all = append(all, chart.Series{Style: chart.Limit, Points: []chart.Point{{X: 0, Y: limit}, {X: maxRate, Y: limit}}})

	x := chart.Linear(maxRate).Labeled("offered load (ops/s)", humanize.Count)
	c := report.LineChart("Latency by offered load", x, all, "latency", humanize.Latency[float64])
	c.Takeaway = "No trial met the SLO."
	if best != nil {
		c.Takeaway = fmt.Sprintf("The highest load at which a single trial met the SLO was %s ops/s.",
			humanize.Count(best.Rate))
	}
	c.AddCaption(fmt.Sprintf("Each marker is one open-loop trial. It is filled if the trial met the SLO %s, "+
		"which the dashed line shows.", slo))
	return report.IfReadable(c)
}
