package plot

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// stageCharts returns a chart for each path and each subset of the requests whose stages are
// known. The slowest requests have a chart of their own, because they would dwarf the others.
func stageCharts(r *report.Report) []*chart.Chart {
	var charts []*chart.Chart
	for _, path := range stage.Paths {
		for _, subset := range stage.Subsets {
			if c := stageChart(r, path, subset); c != nil {
				charts = append(charts, c)
			}
		}
	}
	return charts
}

// stageChart divides the mean latency of a subset of the requests among their stages, for each
// selected variant. It returns nil if no variant has stages. An overloaded variant has no bar, because
// its backlog grows with the window and would dwarf the other bars.
func stageChart(r *report.Report, path stage.Path, subset stage.Subset) *chart.Chart {
	stages := path.Stages()
	s := selectVariants(r, func(v *answer.VariantSummary) bool {
		b := v.Breakdown(stages, subset)
		return b != nil && !b.ServerOnly && !v.MissesRate()
	})
	if s == nil {
		return nil
	}
	var breakdowns []*stage.Breakdown
	longest := 0.0
	for _, v := range s.variants {
		b := v.Breakdown(stages, subset)
		breakdowns = append(breakdowns, b)
		longest = max(longest, b.TotalNs)
	}
	stages = xslices.Filter(stages, func(st stage.Stage) bool {
		return slices.ContainsFunc(breakdowns, func(b *stage.Breakdown) bool { return b.Of(st) > 0 })
	})

	c := &chart.Chart{
		Title:   s.title(phrase.StagesTitle(path, subset)),
		X:       chart.Linear(longest).Labeled("mean latency", humanize.Latency[float64]),
		Caption: s.note,
	}
	for _, stage := range stages {
		key := chart.Key{Text: phrase.StageName(stage), Sample: chart.Solid, Style: phrase.StageStyle(stage)}
		c.Legend = append(c.Legend, key)
	}
	for i, b := range breakdowns {
		bar := chart.Bar{Label: s.label(i), Text: humanize.Latency(b.TotalNs)}
		for _, part := range b.Parts {
			name := phrase.StageName(part.Stage)
			share := humanize.Percent(part.MeanNs / b.TotalNs)
			bar.Segments = append(bar.Segments, chart.Segment{
				Name:    name,
				Tooltip: fmt.Sprintf("%s: %s (%s)", name, humanize.Latency(part.MeanNs), share),
				Style:   phrase.StageStyle(part.Stage),
				Length:  part.MeanNs,
			})
		}
		c.Bars = append(c.Bars, bar)
	}
	return c
}
