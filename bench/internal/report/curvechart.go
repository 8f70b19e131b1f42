package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/aclements/go-moremath/scale"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// curveSection is a curve on the page, with one chart per metric.
type curveSection struct {
	ID     string
	Title  string
	Notes  []string
	Charts []*chart
}

// numMainCharts is the number of a curve's charts that are visible at first.
const numMainCharts = 2

// MainCharts returns the charts of the most important metrics.
func (s curveSection) MainCharts() []*chart { return s.Charts[:min(len(s.Charts), numMainCharts)] }

// MoreCharts returns the other charts.
func (s curveSection) MoreCharts() []*chart { return s.Charts[len(s.MainCharts()):] }

// curveSections returns the curves that have something to draw, and that are side curves or not.
func (r *Report) curveSections(side bool) []curveSection {
	var sections []curveSection
	hasLoadChart := r.mainChart() != nil
	for i := range r.Summary.Curves {
		c := &r.Summary.Curves[i]
		isInLoadChart := hasLoadChart && c.Setting == analysis.LoadAxis(r.Run)
		if isSide := r.isSideCurve(c) || isInLoadChart; isSide != side {
			continue
		}
		id := r.elementID(fmt.Sprint("curve-", i+1))
		section := curveSection{ID: id, Title: r.curveTitle(c), Notes: r.explainCurve(c)}
		if text := concludeCurve(c); text != "" {
			section.Notes = slices.Insert(section.Notes, 0, text)
		}
		for _, metric := range c.Metrics {
			if chart := curveChart(c, columnOf(metric)); chart != nil {
				if r.hasFewSamplesOf(c, metric) {
					chart.addCaption("Too few samples for a reliable percentile.")
				}
				section.Charts = append(section.Charts, chart)
			}
		}
		if len(section.Charts) > 0 {
			sections = append(sections, section)
		}
	}
	return sections
}

// curveChart plots one metric of a curve with its confidence band, on a y axis that starts at zero.
// It returns nil if fewer than two points have a value.
func curveChart(c *analysis.Curve, metric *column) *chart {
	line := series{name: metric.Title}
	top := 0.0
	for _, p := range c.Points {
		if plottedValue(&p, metric.Key) <= 0 {
			continue
		}
		e := p.Metrics[metric.Key]
		if analysis.IsFailedLatency(metric.Key, e.Hi) { // a band cannot reach up to a failure
			e.Lo = 0
			e.Hi = 0
		}
		value := phrase.Join(" ", phrase.Estimate(&metric.Metric, e), phrase.Range(e, metric.format))
		line.points = append(line.points, point{
			x:       p.X,
			y:       e,
			tooltip: phrase.Setting(c.Setting, p.Value) + ": " + value,
			hollow:  c.Plateau != nil && !slices.Contains(c.Plateau.Values, p.Value),
		})
		_, hi := extent(e)
		top = max(top, hi)
	}
	if len(line.points) < 2 {
		return nil
	}

	x := curveAxis(c)
	y := zeroBasedAxis(top, metric.Unit)
	out := &chart{
		Title:    phrase.Capitalize(metric.Title),
		Takeaway: describeExtremes(c, metric),
		XTitle:   x.title(c.Setting),
		XTicks:   curveTicks(c, x),
	}
	out.setYAxis(y, axisTitle(metric), metric.format)
	look := seriesStyle(0)
	out.addBand(&line, look.class, x, y)
	out.addLine(&line, look, x, y)

	if c.Plateau != nil {
		quantity := results.MetricByKey(c.Metrics[0]).Quantity
		outside := look.legendEntry("other values")
		outside.Marker.Class += " hollow"
		out.Legend = append(out.Legend, look.legendEntry("best or near-best "+quantity), outside)
	}
	if errorBarCaption([]series{line}) != "" {
		out.Legend = append(out.Legend, legendEntry{Text: bandHeading(c, metric.Key), Class: "band " + look.class})
	}
	return out
}

// describeExtremes says where one metric of a curve is lowest and highest.
func describeExtremes(c *analysis.Curve, metric *column) string {
	points := slices.DeleteFunc(slices.Clone(c.Points), func(p analysis.CurvePoint) bool {
		return plottedValue(&p, metric.Key) <= 0
	})
	slices.SortStableFunc(points, func(a, b analysis.CurvePoint) int {
		return cmp.Compare(a.Metrics[metric.Key].Center, b.Metrics[metric.Key].Center)
	})
	lowest := points[0]
	highest := points[len(points)-1]
	value := formatWithUnit(metric, lowest.Metrics[metric.Key])
	if value == formatWithUnit(metric, highest.Metrics[metric.Key]) {
		return fmt.Sprintf("%s is %s at every value of %s.", phrase.Capitalize(metric.Quantity), value, c.Setting)
	}
	describe := func(p analysis.CurvePoint) string {
		return formatWithUnit(metric, p.Metrics[metric.Key]) + " at " + phrase.Setting(c.Setting, p.Value)
	}
	text := fmt.Sprintf("%s ranges from %s to %s", phrase.Capitalize(metric.Quantity), describe(lowest), describe(highest))
	if low := lowest.Metrics[metric.Key]; low.Hi > low.Lo && low.Hi >= highest.Metrics[metric.Key].Lo {
		text += ", but their intervals overlap"
	}
	return text + "."
}

// curveAxis returns the x axis of a curve. It is logarithmic if the values grow by
// factors, that is, if the middle one is closer to the geometric mean of the ends than to their
// arithmetic mean.
func curveAxis(c *analysis.Curve) axis {
	lo := c.Points[0].X
	hi := c.Points[len(c.Points)-1].X
	middle := (c.Points[(len(c.Points)-1)/2].X + c.Points[len(c.Points)/2].X) / 2
	x := axis{Quantitative: &scale.Linear{Min: lo, Max: hi}, from: plotLeft + markerInset, to: plotRight - markerInset}
	if lo > 0 && middle-math.Sqrt(lo*hi) < (lo+hi)/2-middle {
		x.Quantitative = &scale.Log{Min: lo, Max: hi, Base: 2}
	}
	return x
}

// curveTicks labels the values of a curve.
func curveTicks(c *analysis.Curve, x axis) []tick {
	var values []float64
	var labels []string
	for _, p := range c.Points {
		values = append(values, p.X)
		labels = append(labels, p.Value)
	}
	return x.labeledTicks(values, labels)
}

// zeroBasedAxis returns a y axis from zero to at least top, whose ticks are round in the unit in
// which they are shown.
func zeroBasedAxis(top float64, unit results.Unit) axis {
	if unit != results.UnitBytes {
		return newAxis(0, top, plotBottom, plotTop)
	}
	s := &scale.Linear{Max: top, Base: 2}
	s.Nice(tickOptions)
	return axis{Quantitative: s, from: plotBottom, to: plotTop}
}

// addBand fills the area between the lower and the upper bounds of a series.
func (c *chart) addBand(s *series, class string, x, y axis) {
	var outline []string
	for _, p := range s.points {
		lo, hi := extent(p.y)
		outline = slices.Insert(outline, 0, x.coordinate(p.x)+" "+y.coordinate(lo))
		outline = append(outline, x.coordinate(p.x)+" "+y.coordinate(hi))
	}
	c.Paths = append(c.Paths, svgPath{Class: "band " + class, D: "M" + strings.Join(outline, "L") + "Z"})
}
