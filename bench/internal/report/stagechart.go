package report

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
)

// stackedBars is a chart with one horizontal bar per variant, which the template "stages" draws. Its
// positions are percentages of its width.
type stackedBars struct {
	Title    string
	Takeaway string // one sentence that says what to see
	Caption  string
	XTitle   string
	Bars     []stackedBar
	Ticks    []tick
	Legend   []legendEntry
}

type stackedBar struct {
	Name, Total string
	Segments    []segment
}

// segment is a part of a bar. It has a Label if that fits, which on a phone it may not.
type segment struct {
	Class               string
	Left, Center, Width string
	Title, Label        string
	WideOnly            bool
}

// The percentage of a bar's axis that one character of a label takes, on a phone and otherwise.
const (
	narrowCharPercent = 2.3
	wideCharPercent   = 1.8
)

// stageChart divides the mean latency of a write among its stages, for each selected variant. It
// returns nil if no variant has stages.
func (r *Report) stageChart() *stackedBars {
	stages := analysis.WriteStages(r.Run)
	s := r.selectVariants(func(v *analysis.VariantSummary) bool { return len(v.WriteBreakdown(stages)) > 0 })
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

	x := newAxis(0, slices.Max(totals), 0, 100)
	c := &stackedBars{
		Title:   s.title("Stages of a write"),
		XTitle:  "mean latency of a write",
		Ticks:   x.ticks(humanize.Latency[float64]),
		Caption: phrase.Join(" ", "Stages are in the order of the legend.", s.note),
	}
	if slices.ContainsFunc(s.variants, func(v *analysis.VariantSummary) bool { return v.Variant.Rate() > 0 }) {
		c.XTitle = "mean service time of a write" // without the wait for a free client
	}
	classes := map[analysis.Stage]string{}
	for i, stage := range stages {
		classes[stage] = seriesStyle(i).class
		if stage == analysis.StageOutsideRaft || stage == analysis.StageUnaccounted {
			classes[stage] = "rest"
		}
		info := describeStage(stage)
		text := phrase.Join(": ", info.name, info.brief)
		c.Legend = append(c.Legend, legendEntry{Text: text, Class: "band solid " + classes[stage]})
	}
	for i, v := range s.variants {
		bar := stackedBar{Name: s.label(i), Total: humanize.Latency(totals[i])}
		left := 0.0
		for _, part := range v.WriteBreakdown(stages) {
			name := describeStage(part.Stage).name
			width := x.pixel(part.MeanNs)
			share := humanize.Percent(part.MeanNs / totals[i])
			seg := segment{
				Class:  classes[part.Stage],
				Left:   formatPixel(left),
				Center: formatPixel(left + width/2),
				Width:  formatPixel(width),
				Title:  fmt.Sprintf("%s: %s (%s)", name, humanize.Latency(part.MeanNs), share),
			}
			if length := float64(len(name)); width >= wideCharPercent*length {
				seg.Label = name
				seg.WideOnly = width < narrowCharPercent*length
			}
			bar.Segments = append(bar.Segments, seg)
			left += width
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
