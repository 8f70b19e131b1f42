package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/aclements/go-moremath/scale"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// chart is the geometry of an SVG line chart, in the pixels of its view box. The template only
// draws it.
type chart struct {
	ID             string
	Title          string
	Description    string // for screen readers
	Caption        string
	Left           int // negative to make room for YTitle
	Width, Height  int
	XLabel, YLabel string // for the heading of the chart
	XTitle, YTitle string // drawn along the axes
	XTicks, YTicks []tick
	Paths          []svgPath
	Markers        []marker
	Labels         []seriesLabel
}

// tick is a labeled position on an axis.
type tick struct{ At, Label string }

// svgPath is a path element. Title is its tooltip.
type svgPath struct{ Class, D, Title string }

// marker is a circle at a data point. Title is its tooltip.
type marker struct{ Class, X, Y, Title string }

// seriesLabel names a series, to the right of the plot area.
type seriesLabel struct{ X, Y, Text string }

// The layout of a chart, in pixels. page.gohtml uses the same plot area.
const (
	plotLeft     = 66.0
	plotRight    = 400.0
	plotTop      = 12.0
	plotBottom   = 250.0
	xAxisHeight  = 26
	labelSpacing = 17.0
	charWidth    = 8
)

// numColors is the number of series colors that style.css defines.
const numColors = 6

// axis maps values to pixels.
type axis struct {
	scale.Quantitative
	from, to float64 // pixels
}

var tickOptions = scale.TickOptions{Max: 6}

// needsLogScale reports whether values from lo to hi span more than a factor of ten.
func needsLogScale(lo, hi float64) bool { return lo > 0 && hi > 10*lo }

// newAxis returns an axis that covers the values from lo to hi, extended to round numbers.
func newAxis(lo, hi, from, to float64) axis {
	lo = min(lo, hi) // lo is +Inf if there are no values
	var s scale.Quantitative = &scale.Linear{Min: lo, Max: hi, Clamp: true}
	if needsLogScale(lo, hi) {
		s = &scale.Log{Min: lo, Max: hi, Base: 10, Clamp: true}
	}
	s.Nice(tickOptions)
	return axis{Quantitative: s, from: from, to: to}
}

func (a axis) pixel(value float64) float64 { return a.from + a.Map(value)*(a.to-a.from) }

// coordinate returns the position of a value, formatted for an SVG attribute.
func (a axis) coordinate(value float64) string { return formatPixel(a.pixel(value)) }

// ticks returns round values with their positions.
func (a axis) ticks(format func(float64) string) []tick {
	var ticks []tick
	values, _ := a.Ticks(tickOptions)
	for _, value := range values {
		ticks = append(ticks, tick{At: a.coordinate(value), Label: format(value)})
	}
	return ticks
}

// formatPixel formats a coordinate with at most two decimals, to keep the page small.
func formatPixel(pixel float64) string {
	return strconv.FormatFloat(math.Round(100*pixel)/100, 'f', -1, 64)
}

// extent returns the range that an axis must cover to show an estimate with its whole error bar.
func extent(e stats.Estimate) (lo, hi float64) {
	if e.Hi <= e.Lo {
		return e.Center, e.Center
	}
	return min(e.Lo, e.Center), max(e.Hi, e.Center)
}

// series is one line of a chart. A series with a CSS class is drawn in that style and gets no
// label. The others get the next color.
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
func newChart(x axis, all []series, formatY func(float64) string) *chart {
	c := &chart{ID: "chart", Width: plotRight + labelSpacing, Height: plotBottom + xAxisHeight}
	all = slices.DeleteFunc(all, func(s series) bool { return len(s.points) == 0 })
	for _, s := range all {
		slices.SortStableFunc(s.points, func(a, b point) int { return cmp.Compare(a.x, b.x) })
	}
	y := c.fitYAxis(all)
	c.YTicks = y.ticks(formatY)

	// Go from the highest line to the lowest, so that each label only has to avoid the previous one.
	slices.SortStableFunc(all, func(a, b series) int { return cmp.Compare(b.last().y.Center, a.last().y.Center) })
	labelY := 0.0
	for _, s := range all {
		if s.class != "" {
			c.addLine(&s, s.class, x, y)
			continue
		}
		color := fmt.Sprintf("c%d", len(c.Labels)%numColors+1)
		c.addLine(&s, color, x, y)
		labelY = max(y.pixel(s.last().y.Center), labelY+labelSpacing)
		c.addLabel(&s, color, x, y, labelY)
	}
	c.describeMarkers()
	return c
}

// describeMarkers sets the description to the tooltips of all markers.
func (c *chart) describeMarkers() {
	var tooltips []string
	for _, m := range c.Markers {
		tooltips = append(tooltips, m.Title)
	}
	c.Description = strings.Join(tooltips, "; ")
}

// fitYAxis returns an axis that covers all points and their error bars. It starts at zero, or else
// is logarithmic, which the caption then says.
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
	if !needsLogScale(lo, hi) {
		return newAxis(0, hi, plotBottom, plotTop)
	}
	c.addCaption("The y axis is logarithmic.")
	return newAxis(lo, hi, plotBottom, plotTop)
}

func (c *chart) addCaption(sentence string) { c.Caption = joinNonEmpty(" ", c.Caption, sentence) }

// addLine draws a series with its error bars and markers.
func (c *chart) addLine(s *series, class string, x, y axis) {
	var vertices []string
	for _, p := range s.points {
		px := x.coordinate(p.x)
		py := y.coordinate(p.y.Center)
		vertices = append(vertices, px+" "+py)
		if p.y.Hi > p.y.Lo {
			errorBar := fmt.Sprintf("M%s %sV%s", px, y.coordinate(p.y.Hi), y.coordinate(p.y.Lo))
			c.Paths = append(c.Paths, svgPath{Class: "whisker " + class, D: errorBar})
		}
		if p.tooltip != "" {
			m := marker{Class: class, X: px, Y: py, Title: p.tooltip}
			if p.hollow {
				m.Class += " hollow"
			}
			c.Markers = append(c.Markers, m)
		}
	}
	c.Paths = append(c.Paths, svgPath{Class: "line " + class, D: "M" + strings.Join(vertices, "L"), Title: s.name})
}

// addLabel names a series at the height labelY, and connects the name to the end of the line.
func (c *chart) addLabel(s *series, class string, x, y axis, labelY float64) {
	const (
		connectorEnd = plotRight + 14
		labelX       = plotRight + 17
	)
	end := s.last()
	connector := fmt.Sprintf("M%s %sL%v %s",
		x.coordinate(end.x), y.coordinate(end.y.Center), connectorEnd, formatPixel(labelY))
	c.Paths = append(c.Paths, svgPath{Class: "whisker dash " + class, D: connector})
	c.Labels = append(c.Labels, seriesLabel{X: formatPixel(labelX), Y: formatPixel(labelY), Text: s.name})
	c.Width = max(c.Width, labelX+charWidth*(len(s.name)+1))
	c.Height = max(c.Height, int(labelY+labelSpacing))
}
