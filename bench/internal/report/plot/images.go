package plot

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// maxTimelineImages is the number of timelines that Markdown embeds.
const maxTimelineImages = 2

// Images returns the few charts that show the result of a run. Each states the conditions and the build, because it
// gets copied without its report. Their names follow the prefix:
//
//	load        the chart of a study, which has the load on its x axis
//	curve       the primary metric against an ordered setting
//	variants    bars of the primary metric, for a comparison that has neither
//	histogram   the latency of a single variant
//	timeline    the throughput around the events
func Images(r *report.Report, prefix string) doc.Images {
	var images doc.Images
	add := func(name, title string, charts ...*chart.Chart) {
		image := &chart.Image{
			Title:    title,
			Subtitle: phrase.Join(" · ", append(r.Conditions().Lines(), r.DescribeUsualSettings())...),
			Footer:   phrase.Join(" · ", report.FormatBuild(r.Run.Environment), results.SimulationOf(r.Run).Note()),
			Charts:   charts,
		}
		images = append(images, doc.Image{Name: prefix + name, Title: title, Draw: image.WriteSVG})
	}
	addChart := func(name string, c *chart.Chart) {
		if c != nil {
			add(name, c.Title, c)
		}
	}

	addChart("load", r.Findings.Chart)
	for _, family := range curveFamilies(r, false) {
		for _, part := range splitByLink(r, family) {
			addChart("curve", standaloneCurves(r, part))
		}
	}
	if len(r.Run.MeasuredVariants()) == 1 {
		addChart("histogram", histogramChart(r))
	} else if bars := barCharts(r); len(images) == 0 && len(bars) > 0 {
		add("variants", cmp.Or(r.Run.Experiment.Question, r.Run.Experiment.Name), bars...)
	}
	timelines := timelineCharts(r)
	for _, c := range timelines[:min(len(timelines), maxTimelineImages)] {
		addChart("timeline", c)
	}
	return images
}

// splitByLink divides a family of curves by their link-bandwidth. The curves of a fast link would squeeze those of a
// slow one, and an image has no tooltips to make up for that.
func splitByLink(r *report.Report, family []int) [][]int {
	link := func(curve int) string {
		return param.LinkBandwidth.In(r.Summary.VariantsOn(&r.Summary.Curves[curve])[0].Variant.Config).Value
	}
	var parts [][]int
	for _, curve := range family {
		i := slices.IndexFunc(parts, func(part []int) bool { return link(part[0]) == link(curve) })
		if i < 0 {
			i = len(parts)
			parts = append(parts, nil)
		}
		parts[i] = append(parts[i], curve)
	}
	return parts
}

// standaloneCurves plots the primary metric of a family of curves, and names the varied settings that they share. It
// returns nil if there is no line to draw.
func standaloneCurves(r *report.Report, family []int) *chart.Chart {
	lines, variants := familyLines(r, family)
	metric := results.MetricByKey(lines[0].Metrics[0])
	c := curveChart(metric, lines...)
	if c == nil {
		return nil
	}
	first := &variants[0].Variant
	shared := xslices.Filter(r.VaryingAxes(), func(axis string) bool {
		return xslices.All(variants, func(v *answer.VariantSummary) bool { return !v.Variant.DiffersIn(axis, first) })
	})
	c.Title = phrase.Capitalize(metric.Quantity) + " by " + lines[0].Setting
	c.Takeaway = first.Key(shared...).Flags()
	return c
}

// barGroup holds the variants whose bars share an axis.
type barGroup struct {
	title    string
	metric   string
	variants []*answer.VariantSummary
}

// barCharts returns a chart for each result. Results that compare nothing share one, and so do downtimes, whose main
// interest is in how they differ between faults.
func barCharts(r *report.Report) []*chart.Chart {
	var groups []barGroup
	for _, result := range r.Answer.Results {
		own := barGroup{metric: result.Metric}
		if len(r.Answer.Results) > 1 && len(result.Variants()) > 1 && own.metric != results.MetricDowntime {
			own.title = r.Heading(&result)
		}
		i := slices.IndexFunc(groups, func(g barGroup) bool { return g.title == "" && g.metric == own.metric })
		if i < 0 || own.title != "" {
			i = len(groups)
			groups = append(groups, own)
		}
		for _, id := range result.Variants() {
			groups[i].variants = append(groups[i].variants, r.Variant(id))
		}
	}

	var charts []*chart.Chart
	var estimates []stats.Estimate
	for _, g := range groups {
		if c, drawn := barChart(r, g); len(drawn) > 0 {
			charts = append(charts, c)
			estimates = append(estimates, drawn...)
		}
	}
	if len(charts) == 0 {
		return nil
	}
	last := charts[len(charts)-1]
	if slices.ContainsFunc(r.Answer.Results, answer.Result.HasComparisons) {
		last.Legend = []chart.Key{
			{Text: phrase.BaselineLabel, Sample: chart.Band, Style: chart.Rest.Strong()},
			{Text: "other variants", Sample: chart.Band, Style: chart.Color(0).Strong()},
		}
	}
	if slices.ContainsFunc(estimates, func(e stats.Estimate) bool { return e.Hi > e.Lo }) {
		last.AddCaption("Error bars: " + phrase.IntervalHeading(estimates) + ".")
	}
	return charts
}

// barChart returns the chart of a group, and the values for which it has a bar.
func barChart(r *report.Report, g barGroup) (c *chart.Chart, drawn []stats.Estimate) {
	metric := results.MetricByKey(g.metric)
	c = &chart.Chart{Title: g.title}
	highest := 0.0
	for i, label := range r.Labels(g.variants) {
		v := g.variants[i]
		if len(v.KeyInGroup) > 0 && (g.title != "" || len(r.Answer.Results) == 1) { // as in the table
			label = v.Variant.WithNotes(v.KeyInGroup).Label()
		}
		bar := chart.Bar{Label: cmp.Or(label, r.TitleOf(v)), Text: doc.Missing}
		e, isStated := v.Stated(metric.Key)
		lo, hi := chart.Extent(e)
		switch {
		case v.Failed, results.IsFailedLatency(metric.Key, hi):
			bar.Text = "failed"
		case metric.Key == results.MetricDowntime && v.NoDowntime:
			bar.Text = "none"
		case isStated:
			style := chart.Color(0)
			if result := r.ResultOf(v.Variant.ID); result.Baseline == v.Variant.ID && result.HasComparisons() {
				style = chart.Rest
			}
			bar.Text = phrase.Estimate(metric, e)
			bar.Segments = []chart.Segment{{Style: style, Length: e.Center}}
			bar.Lo, bar.Hi = lo, hi
			highest = max(highest, hi)
			drawn = append(drawn, e)
		}
		c.Bars = append(c.Bars, bar)
	}
	c.X = ValueAxis(metric, highest)
	return c, drawn
}

// ValueAxis returns the axis for bars of a metric, from zero to at least the highest value.
func ValueAxis(metric *results.Metric, highest float64) chart.Axis {
	return chart.Linear(highest).Labeled(axisTitle(metric), phrase.Formatter(metric))
}
