package report

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/aclements/go-moremath/scale"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// curveSection is a curve on the page, with one chart per metric.
type curveSection struct {
	ID     string
	Title  string
	Notes  []string
	Charts []*chart
}

// curveSections returns the curves that have something to draw, and that are side curves or not.
func (r *Report) curveSections(side bool) []curveSection {
	var sections []curveSection
	for i := range r.Summary.Curves {
		c := &r.Summary.Curves[i]
		if r.isSideCurve(c) != side {
			continue
		}
		section := curveSection{ID: fmt.Sprint("curve-", i+1), Title: r.curveTitle(c), Notes: r.explainCurve(c)}
		if text := concludeCurve(c); text != "" {
			section.Notes = slices.Insert(section.Notes, 0, text)
		}
		for j, metric := range c.Metrics {
			if chart := curveChart(c, columnOf(metric)); chart != nil {
				chart.ID = fmt.Sprintf("%s-%d", section.ID, j+1)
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
		value := joinNonEmpty(" ", formatEstimate(&metric.Metric, e), formatRange(e, metric.format))
		line.points = append(line.points, point{
			x:       p.X,
			y:       e,
			tooltip: formatSetting(c.Setting, p.Value) + ": " + value,
			hollow:  c.Plateau != nil && !slices.Contains(c.Plateau.Values, p.Value),
		})
		_, hi := extent(e)
		top = max(top, hi)
	}
	if len(line.points) < 2 {
		return nil
	}

	x, xTitle := curveAxis(c)
	y := zeroBasedAxis(top, metric.Unit)
	out := &chart{
		Title:  strings.ToUpper(metric.Title[:1]) + metric.Title[1:],
		Left:   -labelSpacing,
		Width:  plotRight + 3*labelSpacing,
		Height: plotBottom + xAxisHeight + labelSpacing,
		XTitle: xTitle,
		YTitle: metric.Name,
		XTicks: curveTicks(c, x),
		YTicks: y.ticks(metric.format),
	}
	out.addBand(&line, "c1", x, y)
	out.addLine(&line, "c1", x, y)
	out.describeMarkers()
	if heading := bandHeading(c, metric.Key); heading != ciLabel {
		out.addCaption("Band: " + heading + ".")
	}
	return out
}

// curveAxis returns the x axis of a curve with its title. It is logarithmic if the values grow by
// factors, that is, if the middle one is closer to the geometric mean of the ends than to their
// arithmetic mean.
func curveAxis(c *analysis.Curve) (x axis, title string) {
	lo := c.Points[0].X
	hi := c.Points[len(c.Points)-1].X
	middle := (c.Points[(len(c.Points)-1)/2].X + c.Points[len(c.Points)/2].X) / 2
	const inset = 12 // keeps the first marker off the labels of the y axis
	x = axis{Quantitative: &scale.Linear{Min: lo, Max: hi}, from: plotLeft + inset, to: plotRight - inset}
	if lo > 0 && middle-math.Sqrt(lo*hi) < (lo+hi)/2-middle {
		x.Quantitative = &scale.Log{Min: lo, Max: hi, Base: 2}
		return x, c.Setting + " (logarithmic)"
	}
	return x, c.Setting
}

// curveTicks labels the values of a curve, except for those that would overlap their predecessor.
func curveTicks(c *analysis.Curve, x axis) []tick {
	var ticks []tick
	free := 0.0
	for _, p := range c.Points {
		halfWidth := float64(charWidth*utf8.RuneCountInString(p.Value)) / 2
		if x.pixel(p.X)-halfWidth >= free {
			ticks = append(ticks, tick{At: x.coordinate(p.X), Label: p.Value})
			free = x.pixel(p.X) + halfWidth
		}
	}
	return ticks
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
