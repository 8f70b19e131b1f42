package report

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
)

// stageCharts returns a chart for each path and each subset of the requests whose stages are
// known. The slowest requests have a chart of their own, because they would dwarf the others.
func stageCharts(r *Report) []*chart.Chart {
	var charts []*chart.Chart
	for _, path := range analysis.Paths {
		for _, subset := range analysis.Subsets {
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
func stageChart(r *Report, path analysis.Path, subset analysis.Subset) *chart.Chart {
	stages := path.Stages()
	s := selectVariants(r, func(v *analysis.VariantSummary) bool {
		b := v.Breakdown(stages, subset)
		return b != nil && !b.ServerOnly && !v.Overloaded
	})
	if s == nil {
		return nil
	}
	var breakdowns []*analysis.Breakdown
	longest := 0.0
	for _, v := range s.variants {
		b := v.Breakdown(stages, subset)
		breakdowns = append(breakdowns, b)
		longest = max(longest, b.TotalNs)
	}
	stages = slices.DeleteFunc(stages, func(stage analysis.Stage) bool {
		return !slices.ContainsFunc(breakdowns, func(b *analysis.Breakdown) bool { return b.Of(stage) > 0 })
	})

	reference := breakdowns[s.reference]
	c := &chart.Chart{
		Title:    s.title(stagesTitle(path, subset)),
		Takeaway: withCondition(s.names[s.reference], formatLargestStage(subset, reference.Largest(), reference.TotalNs)),
		X:        chart.Linear(longest).Labeled("mean latency", humanize.Latency[float64]),
		Caption:  phrase.Join(" ", "Stages are in the order of the legend.", s.note),
	}
	for _, stage := range stages {
		c.Legend = append(c.Legend, chart.Key{Text: describeStage(stage).name, Sample: chart.Solid, Style: stageStyle(stage)})
	}
	for i, b := range breakdowns {
		bar := chart.Bar{Labels: []string{s.label(i)}, Text: humanize.Latency(b.TotalNs)}
		for _, part := range b.Parts {
			name := describeStage(part.Stage).name
			share := humanize.Percent(part.MeanNs / b.TotalNs)
			bar.Segments = append(bar.Segments, chart.Segment{
				Name:    name,
				Tooltip: fmt.Sprintf("%s: %s (%s)", name, humanize.Latency(part.MeanNs), share),
				Style:   stageStyle(part.Stage),
				Length:  part.MeanNs,
			})
		}
		c.Bars = append(c.Bars, bar)
	}
	return c
}

// stageColors gives a stage the same color in every chart, whichever other stages it has.
var stageColors = map[analysis.Stage]int{
	analysis.StageQueue:       0,
	analysis.StageDisk:        1,
	analysis.StageReplication: 2,
	analysis.StageConfirm:     2,
	analysis.StageApply:       3,
	analysis.StageCatchUp:     3,
	analysis.StageRespond:     4,
	analysis.StageWriteUnsent: 5,
	analysis.StageGetUnsent:   5,
	analysis.StageFlowControl: 6,
	analysis.StageCommit:      7,
}

func stageStyle(stage analysis.Stage) chart.Style {
	if stage.IsRemainder() {
		return chart.Rest
	}
	return chart.Fill(stageColors[stage])
}
