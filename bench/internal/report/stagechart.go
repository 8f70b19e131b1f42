package report

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
)

// stageChart divides the mean latency of a write among its stages, for each selected variant. It
// returns nil if no variant has stages.
func stageChart(r *Report) *chart.Chart {
	stages := analysis.WriteStages(r.Run)
	s := selectVariants(r, func(v *analysis.VariantSummary) bool { return len(v.WriteBreakdown(stages)) > 0 })
	if s == nil {
		return nil
	}
	var totals []float64
	used := map[analysis.Stage]bool{}
	for _, v := range s.variants {
		total := 0.0
		for _, part := range v.WriteBreakdown(stages) {
			total += part.MeanNs
			used[part.Stage] = true
		}
		totals = append(totals, total)
	}
	stages = slices.DeleteFunc(stages, func(stage analysis.Stage) bool { return !used[stage] })

	c := &chart.Chart{
		Title:   s.title("Stages of a write"),
		X:       chart.Linear(slices.Max(totals)).Labeled("mean latency of a write", humanize.Latency[float64]),
		Caption: phrase.Join(" ", "Stages are in the order of the legend.", s.note),
	}
	if slices.ContainsFunc(s.variants, func(v *analysis.VariantSummary) bool { return v.Variant.Rate() > 0 }) {
		c.X.Title = "mean service time of a write" // without the wait for a free client
	}
	styles := map[analysis.Stage]chart.Style{}
	for i, stage := range stages {
		styles[stage] = chart.Color(i)
		if stage == analysis.StageOutsideRaft || stage == analysis.StageUnaccounted {
			styles[stage] = chart.Rest
		}
		info := describeStage(stage)
		text := phrase.Join(": ", info.name, info.brief)
		c.Legend = append(c.Legend, chart.Key{Text: text, Sample: chart.Solid, Style: styles[stage]})
	}
	for i, v := range s.variants {
		bar := chart.Bar{Labels: []string{s.label(i)}, Text: humanize.Latency(totals[i])}
		for _, part := range v.WriteBreakdown(stages) {
			name := describeStage(part.Stage).name
			share := humanize.Percent(part.MeanNs / totals[i])
			bar.Segments = append(bar.Segments, chart.Segment{
				Name:    name,
				Tooltip: fmt.Sprintf("%s: %s (%s)", name, humanize.Latency(part.MeanNs), share),
				Style:   styles[part.Stage],
				Length:  part.MeanNs,
			})
		}
		c.Bars = append(c.Bars, bar)
	}

	longest := slices.MaxFunc(s.variants[s.reference].WriteBreakdown(stages), func(a, b analysis.StageTime) int {
		return cmp.Compare(a.MeanNs, b.MeanNs)
	})
	total := totals[s.reference]
	sentence := fmt.Sprintf("a write takes %s on average, and %s of that is spent %s.",
		humanize.Latency(total), humanize.Percent(longest.MeanNs/total), describeStage(longest.Stage).spent)
	c.Takeaway = withCondition(s.names[s.reference], sentence)
	return c
}
