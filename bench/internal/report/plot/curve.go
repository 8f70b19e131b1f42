package plot

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// curveLine is a curve with the name that sets it apart from the others in its chart.
type curveLine struct {
	*answer.Curve
	name string
	good []string // the IDs of the variants to use
}

func newCurveLine(r *report.Report, c *answer.Curve, name string) curveLine {
	line := curveLine{Curve: c, name: name}
	for _, p := range c.Points {
		if c.IsTuned && r.Answer.Row(p.Variant).Advice == answer.Use {
			line.good = append(line.good, p.Variant)
		}
	}
	return line
}

// CurveSections returns a section for each family of curves that has something to draw, and that the
// page collapses or not.
func CurveSections(r *report.Report, collapsed bool) []doc.Section {
	var sections []doc.Section
	for _, family := range curveFamilies(r, collapsed) {
		lines, variants := familyLines(r, family)
		var charts []*chart.Chart
		for _, metric := range lines[0].Metrics {
			if plot := curveChart(results.MetricByKey(metric), lines...); plot != nil {
				charts = append(charts, plot)
			}
		}
		if len(charts) > 0 {
			sections = append(sections, doc.Section{
				ID:     fmt.Sprint("curve-", family[0]+1),
				Detail: doc.Full,
				Title:  phrase.Join(" with ", "By "+lines[0].Setting, r.SharedLabel(variants...)),
				Blocks: curveCharts(r.Run, charts),
			})
		}
	}
	return sections
}

// familyLines returns the lines of a family of curves, and the variants on them.
func familyLines(r *report.Report, family []int) (lines []curveLine, variants []*answer.VariantSummary) {
	var firsts []*answer.VariantSummary
	for _, i := range family {
		onCurve := r.Summary.VariantsOn(&r.Summary.Curves[i])
		variants = append(variants, onCurve...)
		firsts = append(firsts, onCurve[0])
	}
	setting := r.Summary.Curves[family[0]].Setting
	for i, name := range r.Labels(firsts, setting) {
		lines = append(lines, newCurveLine(r, &r.Summary.Curves[family[i]], name))
	}
	return lines, variants
}

// curveFamilies groups the indexes of the curves that can share their charts: those with the same setting
// and metrics, as long as each can have a style of its own.
func curveFamilies(r *report.Report, collapsed bool) [][]int {
	isUncovered := func(result answer.Result) bool {
		ids := result.Variants()
		return !slices.ContainsFunc(r.Summary.Curves, func(c answer.Curve) bool { return c.Covers(ids) })
	}
	comparesOffCurves := slices.ContainsFunc(r.Answer.Results, isUncovered)

	var families [][]int
	for i, c := range r.Summary.Curves {
		// Such a curve runs over a condition, such as the load, in a run that compares something else.
		isSideCurve := !c.IsTuned && comparesOffCurves
		if isCollapsed := isSideCurve || isRepeated(r, &c); isCollapsed != collapsed {
			continue
		}
		j := slices.IndexFunc(families, func(family []int) bool {
			first := &r.Summary.Curves[family[0]]
			return first.Setting == c.Setting && slices.Equal(first.Metrics, c.Metrics) && len(family) < chart.MaxSeries
		})
		if j < 0 {
			j = len(families)
			families = append(families, nil)
		}
		families[j] = append(families[j], i)
	}
	return families
}

// isRepeated reports whether a curve only repeats the points of the load chart or of the curves along which
// variants are compared.
func isRepeated(r *report.Report, c *answer.Curve) bool {
	compares := func(c *answer.Curve) bool {
		covers := func(result answer.Result) bool { return c.Covers(result.Variants()) }
		return c.IsTuned || slices.ContainsFunc(r.Answer.Results, covers)
	}
	isNew := func(p answer.CurvePoint) bool {
		return !slices.ContainsFunc(r.Summary.Curves, func(other answer.Curve) bool {
			return other.Point(p.Variant) != nil && compares(&other)
		})
	}
	isInLoadChart := r.Findings.Chart != nil && c.Setting == r.Run.Design.SweepAxis()
	return isInLoadChart || !compares(c) && !slices.ContainsFunc(c.Points, isNew)
}

// curveCharts shows the charts of a curve's most important metrics, and the others on demand.
func curveCharts(run *results.Run, charts []*chart.Chart) []doc.Block {
	const numMainCharts = 2
	main := charts[:min(len(charts), numMainCharts)]
	more := charts[len(main):]
	var titles []string
	for _, c := range more {
		titles = append(titles, c.Title)
	}
	return []doc.Block{
		Figures(run, main),
		doc.Fold{Title: "More charts: " + strings.Join(titles, "; "), Blocks: []doc.Block{Figures(run, more)}},
	}
}

// series returns the points that have a value of a metric, with their confidence band.
func (c curveLine) series(metric *results.Metric, style chart.Style) chart.Series {
	line := chart.Series{Name: cmp.Or(c.name, metric.Title), Style: style, Band: true}
	for _, p := range c.Points {
		e := plottedEstimate(p.Metrics, metric.Key)
		if e.Center <= 0 || results.IsFailedLatency(metric.Key, e.Center) {
			continue
		}
		value := phrase.Join(" ", phrase.Estimate(metric, e), phrase.Range(e, phrase.Formatter(metric)))
		line.Points = append(line.Points, chart.Point{
			X:       p.X,
			Y:       e,
			Tooltip: phrase.Join(", ", c.name, c.Field(&p).Flag()) + ": " + value,
			Hollow:  len(c.good) > 0 && !slices.Contains(c.good, p.Variant),
		})
	}
	return line
}

// curveChart plots one metric of some curves over the same setting. It returns nil if none of them has
// two points with a value.
func curveChart(metric *results.Metric, lines ...curveLine) *chart.Chart {
	out := &chart.Chart{Title: phrase.Capitalize(metric.Title)}
	all := &answer.Curve{Setting: lines[0].Setting}
	hasLine := false
	for i, l := range lines {
		s := l.series(metric, chart.Color(i))
		if len(s.Points) == 0 {
			continue
		}
		out.Series = append(out.Series, s)
		all.Points = append(all.Points, l.Points...)
		if l.name != "" {
			out.Legend = append(out.Legend, chart.Key{Text: l.name, Style: s.Style})
		}
		hasLine = hasLine || len(s.Points) > 1
	}
	if !hasLine {
		return nil
	}

	style := out.Series[0].Style
	switch {
	case len(lines) == 1 && len(lines[0].good) > 0:
		out.Legend = []chart.Key{
			{Text: "recommended", Style: style},
			{Text: "other values", Sample: chart.HollowLine, Style: style},
		}
	case slices.ContainsFunc(chart.Points(out.Series), func(p chart.Point) bool { return p.Hollow }):
		out.AddCaption("On a line with hollow markers, the filled ones are recommended.")
	}
	if errorBarCaption(out.Series) != "" {
		band := chart.Key{Text: phrase.BandHeading(all, metric.Key), Sample: chart.Band, Style: style}
		out.Legend = append(out.Legend, band)
	}

	slices.SortStableFunc(all.Points, func(a, b answer.CurvePoint) int { return cmp.Compare(a.X, b.X) })
	all.Points = slices.CompactFunc(all.Points, func(a, b answer.CurvePoint) bool { return a.X == b.X })
	out.X = curveAxis(all)
	out.Y = curveYAxis(out.Series, metric).Labeled(axisTitle(metric), phrase.Formatter(metric))
	return out
}

// curveYAxis starts at zero, unless that would squeeze a whole line against the x axis.
func curveYAxis(all []chart.Series, metric *results.Metric) chart.Axis {
	hi := chart.Highest(all...)
	lo := hi
	for _, p := range chart.Points(all) {
		lower, _ := chart.Extent(p.Y)
		lo = min(lo, lower)
	}
	isSqueezed := func(s chart.Series) bool { return hi > maxLinearTail*chart.Highest(s) }
	switch {
	case lo > 0 && slices.ContainsFunc(all, isSqueezed):
		return chart.Log(lo, hi)
	case metric.Unit == results.UnitBytes:
		return chart.Binary(hi)
	}
	return chart.Linear(hi)
}

// curveAxis returns the x axis of a curve. It is logarithmic if the values grow by
// factors, that is, if the middle one is closer to the geometric mean of the ends than to their
// arithmetic mean.
func curveAxis(c *answer.Curve) chart.Axis {
	lo := c.Points[0].X
	hi := c.Points[len(c.Points)-1].X
	middle := (c.Points[(len(c.Points)-1)/2].X + c.Points[len(c.Points)/2].X) / 2
	var ticks []chart.Tick
	for _, p := range c.Points {
		ticks = append(ticks, chart.Tick{Value: p.X, Label: p.Value})
	}
	x := chart.Exact(lo, hi, lo > 0 && middle-math.Sqrt(lo*hi) < (lo+hi)/2-middle, ticks)
	x.Title = c.Setting
	return x
}
