package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// chart is the geometry of an SVG chart, in the pixels of its view box, with its wording. The
// template "chart" only draws it. It has no element IDs, so a page can hold the charts of many runs.
type chart struct {
	Title          string
	Takeaway       string // one sentence that says what to see
	Caption        string // says what was measured
	XTitle, YTitle string
	XTicks, YTicks []tick
	Paths          []svgPath
	Markers        []marker
	Labels         []label
	Legend         []legendEntry
}

// svgPath is a path element. Title is its tooltip.
type svgPath struct{ Class, D, Title string }

// marker is a symbol at a data point. Shape is one of markerShapes, and Title is its tooltip.
type marker struct{ Class, Shape, X, Y, Title string }

// label is a text within the plot area, centered on its position.
type label struct{ Class, X, Y, Text string }

// legendEntry explains a style. Its sample is the Symbol, if any, or else a path of the given Class
// with a Marker on it.
type legendEntry struct {
	Text   string
	Symbol string
	Class  string
	Marker *marker
}

// IsArea reports whether the sample is a filled area and not a line.
func (e legendEntry) IsArea() bool { return strings.HasPrefix(e.Class, "band") }

// The layout of a chart, in pixels. charts.gohtml uses the same plot area.
const (
	plotLeft    = 84.0
	plotRight   = 446.0
	plotTop     = 22.0
	plotBottom  = 240.0
	lineHeight  = 16.0
	charWidth   = 8.5
	minYTickGap = 20.0
)

// maxSeries is the number of series styles that style.css defines.
const maxSeries = 6

// markerShapes are paths relative to a data point: a circle, a square, a triangle, a diamond, an
// inverted triangle and a plus sign.
var markerShapes = [maxSeries]string{
	"m-3.5 0a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0-7 0z",
	"m-3-3h6v6h-6z",
	"m0-4l4 7h-8z",
	"m0-4.5l4.5 4.5-4.5 4.5-4.5-4.5z",
	"m0 4l4-7h-8z",
	"m-1-4h2v3h3v2h-3v3h-2v-3h-3v-2h3z",
}

// style is the look of a series.
type style struct{ class, shape string }

// seriesStyle returns the style of the series with the given index. Styles differ in their dashes
// and markers too, so that readers need not tell their colors apart.
func seriesStyle(i int) style {
	return style{class: fmt.Sprint("c", i%maxSeries+1), shape: markerShapes[i%maxSeries]}
}

// legendEntry returns the entry for a line with markers.
func (s style) legendEntry(text string) legendEntry {
	return legendEntry{Text: text, Class: "line " + s.class, Marker: &marker{Class: s.class, Shape: s.shape}}
}

// extent returns the range that an axis must cover to show an estimate with its whole error bar.
func extent(e stats.Estimate) (lo, hi float64) {
	if e.Hi <= e.Lo {
		return e.Center, e.Center
	}
	return min(e.Lo, e.Center), max(e.Hi, e.Center)
}

// series is one line of a chart. A series with a CSS class is drawn in that style and gets no
// legend entry. The others get the next style.
type series struct {
	name   string
	class  string
	points []point
}

// point is a data point. It gets a marker if it has a tooltip.
type point struct {
	x       float64
	y       stats.Estimate
	tooltip string
	hollow  bool
}

func (s *series) last() point { return s.points[len(s.points)-1] }

// addPoint adds a point to the series with the given name, which it creates if necessary.
func addPoint(all []series, name string, p point) []series {
	i := slices.IndexFunc(all, func(s series) bool { return s.name == name })
	if i < 0 {
		return append(all, series{name: name, points: []point{p}})
	}
	all[i].points = append(all[i].points, p)
	return all
}

// newChart plots the series that have points, on a y axis that it fits to them.
func newChart(x axis, all []series, yTitle string, formatY func(float64) string) *chart {
	c := &chart{}
	all = slices.DeleteFunc(all, func(s series) bool { return len(s.points) == 0 })
	for _, s := range all {
		slices.SortStableFunc(s.points, func(a, b point) int { return cmp.Compare(a.x, b.x) })
	}
	y := c.fitYAxis(all)
	c.setYAxis(y, yTitle, formatY)
	c.addSeries(all, x, y)
	return c
}

func (c *chart) setXAxis(x axis, title string, format func(float64) string) {
	c.XTitle = x.title(title)
	c.XTicks = x.ticks(format)
}

func (c *chart) setYAxis(y axis, title string, format func(float64) string) {
	c.YTitle = y.title(title)
	c.YTicks = y.ticks(format)
}

// fitYAxis returns an axis that covers all points and their error bars. It starts at zero, or else
// is logarithmic.
func (c *chart) fitYAxis(all []series) axis {
	lo := math.Inf(1)
	hi := 0.0
	for _, s := range all {
		for _, p := range s.points {
			if p.y.Center >= float64(results.FailedLatencyNs) {
				c.Caption = "Failed operations are drawn at the top."
				continue
			}
			from, to := extent(p.y)
			lo = min(lo, from)
			hi = max(hi, to)
		}
	}
	if needsLogScale(lo, hi) {
		return newLogAxis(lo, hi, plotBottom, plotTop, minYTickGap)
	}
	return newAxis(0, hi, plotBottom, plotTop)
}

func (c *chart) addCaption(sentence string) { c.Caption = phrase.Join(" ", c.Caption, sentence) }

// addSeries draws lines, and adds those that have a name and no class to the legend.
func (c *chart) addSeries(all []series, x, y axis) {
	for i, s := range all {
		look := seriesStyle(i)
		if s.class != "" {
			look.class = s.class
		} else if s.name != "" {
			c.Legend = append(c.Legend, look.legendEntry(s.name))
		}
		c.addLine(&s, look, x, y)
	}
}

// addLine draws a series with its error bars and markers.
func (c *chart) addLine(s *series, look style, x, y axis) {
	var vertices []string
	for _, p := range s.points {
		px := x.coordinate(p.x)
		py := y.coordinate(p.y.Center)
		vertices = append(vertices, px+" "+py)
		if p.y.Hi > p.y.Lo {
			errorBar := fmt.Sprintf("M%s %sV%s", px, y.coordinate(p.y.Hi), y.coordinate(p.y.Lo))
			c.Paths = append(c.Paths, svgPath{Class: "whisker " + look.class, D: errorBar})
		}
		if p.tooltip != "" {
			m := marker{Class: look.class, Shape: look.shape, X: px, Y: py, Title: p.tooltip}
			if p.hollow {
				m.Class += " hollow"
			}
			c.Markers = append(c.Markers, m)
		}
	}
	c.Paths = append(c.Paths, svgPath{Class: "line " + look.class, D: "M" + strings.Join(vertices, "L"), Title: s.name})
}

// addColumn fills a rectangle that stands on the x axis. All arguments are in pixels.
func (c *chart) addColumn(class string, left, right, top float64, tooltip string) {
	outline := fmt.Sprintf("M%s %vV%sH%sV%vZ",
		formatPixel(left), plotBottom, formatPixel(top), formatPixel(right), plotBottom)
	c.Paths = append(c.Paths, svgPath{Class: class, D: outline, Title: tooltip})
}

// callout is a vertical line with a short text above the plot area. x is in pixels.
type callout struct {
	x             float64
	text, tooltip string
}

// addCallouts draws callouts, which must be in ascending order. It moves their texts apart if necessary.
func (c *chart) addCallouts(callouts []callout) {
	const (
		gap  = 8 // between two texts
		rise = 4 // of a line above the plot area
	)
	centers := make([]float64, len(callouts))
	free := 0.0
	for i, f := range callouts {
		centers[i] = max(f.x, free+labelWidth(f.text)/2)
		free = centers[i] + labelWidth(f.text)/2 + gap
	}
	free = plotRight + 2*lineHeight
	for i, f := range slices.Backward(callouts) {
		center := min(centers[i], free-labelWidth(f.text)/2)
		free = center - labelWidth(f.text)/2 - gap
		line := fmt.Sprintf("M%s %vV%vL%s %v", formatPixel(f.x), plotBottom, plotTop, formatPixel(center), plotTop-rise)
		c.Paths = append(c.Paths, svgPath{Class: "rule", D: line, Title: f.tooltip})
		c.Labels = append(c.Labels, label{X: formatPixel(center), Y: formatPixel(plotTop - 3*rise), Text: f.text})
	}
}

// Description lists the values of the markers for screen readers.
func (c *chart) Description() string {
	var tooltips []string
	for _, m := range c.Markers {
		tooltips = append(tooltips, m.Title)
	}
	return strings.Join(tooltips, "; ")
}
