package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// curveSections returns the curves that have something to draw, and that are side curves or not.
func curveSections(r *Report, side bool) []doc.Section {
	var sections []doc.Section
	hasLoadChart := r.Findings.Chart != nil
	for i := range r.Summary.Curves {
		c := &r.Summary.Curves[i]
		isInLoadChart := hasLoadChart && c.Setting == analysis.LoadAxis(r.Run)
		if isSide := isSideCurve(&r.Summary, c) || isInLoadChart; isSide != side {
			continue
		}
		var charts []*chart.Chart
		for _, metric := range c.Metrics {
			if plot := curveChart(c, columnOf(metric)); plot != nil {
				charts = append(charts, plot)
			}
		}
		if len(charts) > 0 {
			sections = append(sections, doc.Section{
				ID:     fmt.Sprint("curve-", i+1),
				Detail: doc.Full,
				Title:  phrase.Join(" with ", "By "+c.Setting, r.sharedLabel(r.variantsOf(c)...)),
				Blocks: append(doc.Paragraphs(explainCurve(r, c)...), curveCharts(r.Run, charts)...),
			})
		}
	}
	return sections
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

// PrimaryCurveChart plots the primary metric of a curve. It returns nil if fewer than two points have a
// value.
func PrimaryCurveChart(c *analysis.Curve) *chart.Chart { return curveChart(c, columnOf(c.Metrics[0])) }

// curveChart plots one metric of a curve with its confidence band, on a y axis that starts at zero.
// It returns nil if fewer than two points have a value.
func curveChart(c *analysis.Curve, metric *column) *chart.Chart {
	line := chart.Series{Name: metric.Title, Style: chart.Color(0), Band: true}
	hasGood := slices.ContainsFunc(c.Points, func(p analysis.CurvePoint) bool { return p.IsGood })
	for _, p := range c.Points {
		if PlottedValue(&p, metric.Key) <= 0 {
			continue
		}
		e := p.Metrics[metric.Key]
		if analysis.IsFailedLatency(metric.Key, e.Hi) { // a band cannot reach up to a failure
			e.Lo = 0
			e.Hi = 0
		}
		value := phrase.Join(" ", phrase.Estimate(&metric.Metric, e), phrase.Range(e, metric.format))
		line.Points = append(line.Points, chart.Point{
			X:       p.X,
			Y:       e,
			Tooltip: phrase.Setting(c.Setting, p.Value) + ": " + value,
			Hollow:  hasGood && !p.IsGood,
		})
	}
	if len(line.Points) < 2 {
		return nil
	}

	y := chart.Linear(chart.Highest(line))
	if metric.Unit == results.UnitBytes {
		y = chart.Binary(chart.Highest(line))
	}
	out := &chart.Chart{
		Title:    phrase.Capitalize(metric.Title),
		Takeaway: describeExtremes(c, metric),
		X:        CurveAxis(c),
		Y:        y.Labeled(axisTitle(metric), metric.format),
		Series:   []chart.Series{line},
	}
	if hasGood {
		out.Legend = []chart.Key{
			{Text: "recommended", Style: line.Style},
			{Text: "other values", Sample: chart.HollowLine, Style: line.Style},
		}
	}
	if ErrorBarCaption(out.Series) != "" {
		out.Legend = append(out.Legend, chart.Key{Text: bandHeading(c, metric.Key), Sample: chart.Band, Style: line.Style})
	}
	return out
}

// describeExtremes says where one metric of a curve is lowest and highest.
func describeExtremes(c *analysis.Curve, metric *column) string {
	points := slices.DeleteFunc(slices.Clone(c.Points), func(p analysis.CurvePoint) bool {
		return PlottedValue(&p, metric.Key) <= 0
	})
	slices.SortStableFunc(points, func(a, b analysis.CurvePoint) int {
		return cmp.Compare(a.Metrics[metric.Key].Center, b.Metrics[metric.Key].Center)
	})
	lowest := points[0]
	highest := points[len(points)-1]
	value := phrase.WithUnit(&metric.Metric, lowest.Metrics[metric.Key])
	if value == phrase.WithUnit(&metric.Metric, highest.Metrics[metric.Key]) {
		return fmt.Sprintf("%s is %s at every value of %s.", phrase.Capitalize(metric.Quantity), value, c.Setting)
	}
	describe := func(p analysis.CurvePoint) string {
		return phrase.WithUnit(&metric.Metric, p.Metrics[metric.Key]) + " at " + phrase.Setting(c.Setting, p.Value)
	}
	text := fmt.Sprintf("%s ranges from %s to %s", phrase.Capitalize(metric.Quantity), describe(lowest), describe(highest))
	if low := lowest.Metrics[metric.Key]; low.Hi > low.Lo && low.Hi >= highest.Metrics[metric.Key].Lo {
		text += ", but their intervals overlap"
	}
	return text + "."
}

// CurveAxis returns the x axis of a curve. It is logarithmic if the values grow by
// factors, that is, if the middle one is closer to the geometric mean of the ends than to their
// arithmetic mean.
func CurveAxis(c *analysis.Curve) chart.Axis {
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
