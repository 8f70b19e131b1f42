package chart

import (
	"cmp"
	"fmt"
	"html/template"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// The layout of a chart on a page, in the pixels of its view box. html.gohtml uses the same plot
// area.
const (
	plotLeft    = 84.0
	plotRight   = 446.0
	plotTop     = 22.0
	plotBottom  = 240.0
	plotInset   = 12.0
	lineHeight  = 16.0
	charWidth   = 8.5
	minYTickGap = 20.0
)

// HTML draws the chart as a figure element. The page's stylesheet must define its classes.
func (c *Chart) HTML() template.HTML {
	f := &figure{Chart: c, Keys: newLegendKeys(c.Legend)}
	if len(c.Bars) > 0 {
		f.Stacks = newStacks(c)
	} else {
		f.Plot = newPlot(c)
	}
	return execute("figure", f)
}

// execute runs a template. It panics if the template does not fit its data, which is a bug.
func execute(name string, data any) template.HTML {
	var b strings.Builder
	if err := templates.ExecuteTemplate(&b, name, data); err != nil {
		panic(err)
	}
	return template.HTML(b.String()) //nolint:gosec // html/template has escaped it
}

// figure is the data of the template "figure". It has either a Plot or Stacks.
type figure struct {
	*Chart
	Plot   *plot
	Stacks *stacks
	Keys   []legendKey
}

// legendKey is a Key with its sample, which is an area or a line of the given Class.
type legendKey struct {
	Key
	Class  string
	IsArea bool
	Marker *marker
}

func newLegendKeys(legend []Key) []legendKey {
	var keys []legendKey
	for _, key := range legend {
		keys = append(keys, newLegendKey(key))
	}
	return keys
}

func newLegendKey(key Key) legendKey {
	k := legendKey{Key: key, Class: "line " + string(key.Style), IsArea: key.Sample == Band || key.Sample == Solid}
	switch key.Sample {
	case MarkedLine, HollowLine:
		k.Marker = new(newMarker(key.Style, key.Sample == HollowLine, 0, 0))
	case Band:
		k.Class = "band " + string(key.Style)
	case Solid:
		k.Class = "band solid " + string(key.Style)
	case PlainLine:
	}
	return k
}

// placedTick is a Tick with its coordinate.
type placedTick struct{ At, Label string }

func (r ruler) placeTicks(ticks []Tick) []placedTick {
	var placed []placedTick
	for _, t := range ticks {
		placed = append(placed, placedTick{At: r.coordinate(t.Value), Label: t.Label})
	}
	return placed
}

// labelWidth estimates the width of a label in pixels, at the larger font size of a phone.
func labelWidth(label string) float64 { return charWidth * float64(utf8.RuneCountInString(label)) }

// fullTitle returns the title of the axis, which says if the axis is logarithmic.
func (a Axis) fullTitle() string {
	if a.IsLog() {
		return a.Title + ", log scale"
	}
	return a.Title
}

// plot is the geometry of a chart with two axes. Its texts are centered on their positions.
type plot struct {
	canvas
	XTitle, YTitle string
	XTicks, YTicks []placedTick
	Lanes          []placedLane
	LanesHeight    float64 // by which the x axis is lower than the plot area
}

func newPlot(c *Chart) *plot {
	x := c.X.place(plotLeft, plotRight, plotInset)
	y := c.Y.place(plotBottom, plotTop, 0)
	p := &plot{
		XTitle: x.fullTitle(),
		YTitle: y.fullTitle(),
		XTicks: x.placeTicks(x.horizontalTicks(labelWidth)),
		YTicks: y.placeTicks(y.ticks(minYTickGap)),

		LanesHeight: lanePitch * float64(len(c.Lanes)),
	}
	p.addLanes(c.Lanes, x)
	for _, bin := range c.Bins {
		p.addColumn("solid "+Color(0), x.pixel(bin.From)+0.5, x.pixel(bin.To)-0.5, y.pixel(bin.Height), bin.Tooltip)
	}
	for _, outage := range c.Outages {
		left := x.pixel(outage.From)
		p.addColumn("band "+Outage, left, max(x.pixel(outage.To), left+1), plotTop, outage.Tooltip)
	}
	p.addCallouts(c.Callouts, x)
	p.addSeries(c.Series, x, y)
	for _, rule := range c.Rules {
		line := fmt.Sprintf("M%s %vV%v", x.coordinate(rule.X), plotTop, plotBottom)
		p.Paths = append(p.Paths, path{Class: "rule", D: line, Title: rule.Tooltip})
	}
	p.addPointLabels(c.Series, x, y)
	return p
}

// Below returns a y coordinate of the x axis or its labels, moved down to make room for the lanes.
func (p *plot) Below(y float64) string { return formatPixel(y + p.LanesHeight) }

// Description lists the values of the markers for screen readers.
func (p *plot) Description() string {
	var tooltips []string
	for _, m := range p.Markers {
		tooltips = append(tooltips, m.Title)
	}
	return strings.Join(tooltips, "; ")
}

// addColumn fills a rectangle that stands on the x axis. Its edges are in pixels.
func (p *plot) addColumn(style Style, left, right, top float64, tooltip string) {
	outline := fmt.Sprintf("M%s %vV%sH%sV%vZ",
		formatPixel(left), plotBottom, formatPixel(top), formatPixel(right), plotBottom)
	p.Paths = append(p.Paths, path{Class: string(style), D: outline, Title: tooltip})
}

// addCallouts draws rules with their labels, which it moves apart if necessary.
func (p *plot) addCallouts(callouts []Rule, x ruler) {
	const (
		gap  = 8 // between two labels
		rise = 4 // of a line above the plot area
	)
	centers := make([]float64, len(callouts))
	free := 0.0
	for i, c := range callouts {
		centers[i] = max(x.pixel(c.X), free+labelWidth(c.Label)/2)
		free = centers[i] + labelWidth(c.Label)/2 + gap
	}
	free = plotRight + 2*lineHeight
	for i, c := range slices.Backward(callouts) {
		center := min(centers[i], free-labelWidth(c.Label)/2)
		free = center - labelWidth(c.Label)/2 - gap
		line := fmt.Sprintf("M%s %vV%vL%s %v",
			x.coordinate(c.X), plotBottom+p.LanesHeight, plotTop, formatPixel(center), plotTop-rise)
		p.Paths = append(p.Paths, path{Class: "rule", D: line, Title: c.Tooltip})
		p.addText("", center, plotTop-3*rise, c.Label)
	}
}

// box is a rectangle around a center, in pixels.
type box struct{ x, y, halfWidth, halfHeight float64 }

// covered returns the area in which the box covers the axes or other boxes.
func (b box) covered(others []box) float64 {
	area := lineHeight * max(0, plotLeft-(b.x-b.halfWidth))       // the labels of the y axis
	area += 2 * b.halfWidth * max(0, b.y+b.halfHeight-plotBottom) // the x axis
	for _, other := range others {
		area += max(0, b.halfWidth+other.halfWidth-math.Abs(b.x-other.x)) *
			max(0, b.halfHeight+other.halfHeight-math.Abs(b.y-other.y))
	}
	return area
}

// addPointLabels puts each label at the corner of its marker where it covers the least of the other
// markers and labels.
func (p *plot) addPointLabels(all []Series, x, y ruler) {
	const markerRadius = 5
	var taken []box
	for _, point := range Points(all) {
		taken = append(taken, box{x.pixel(point.X), y.pixel(point.Y.Center), markerRadius, markerRadius})
	}
	byCoveredArea := func(a, b box) int { return cmp.Compare(a.covered(taken), b.covered(taken)) }
	for _, s := range all {
		for _, point := range s.Points {
			if point.Label == "" {
				continue
			}
			var corners []box
			for _, direction := range [][2]float64{{-1, -1}, {1, 1}, {1, -1}, {-1, 1}} {
				b := box{halfWidth: labelWidth(point.Label) / 2, halfHeight: lineHeight/2 - 1}
				b.x = x.pixel(point.X) + direction[0]*(b.halfWidth+markerRadius/2)
				b.y = y.pixel(point.Y.Center) + direction[1]*(b.halfHeight+markerRadius-1)
				corners = append(corners, b)
			}
			best := slices.MinFunc(corners, byCoveredArea)
			taken = append(taken, best)
			p.addText(string(s.Style), best.x, best.y, point.Label)
		}
	}
}

// stacks is the geometry of a chart with stacked bars. Its positions are percentages of its width.
type stacks struct {
	Bars  []stack
	Ticks []placedTick
}

type stack struct {
	Name, Total string
	Segments    []placedSegment
}

// placedSegment is a Segment with its position. Whether its name fits depends on the screen.
type placedSegment struct {
	Segment
	Left, Center, Width string
	FitsWide, FitsPhone bool
}

// The percentage of a bar's axis that one character of a name takes, on a phone and otherwise.
const (
	phoneCharPercent = 2.3
	wideCharPercent  = 1.8
)

func newStacks(c *Chart) *stacks {
	x := c.X.place(0, 100, 0)
	s := &stacks{Ticks: x.placeTicks(x.ticks(0))}
	for _, bar := range c.Bars {
		placed := stack{Name: bar.Label, Total: bar.Text}
		left := 0.0
		for _, segment := range bar.Segments {
			width := x.pixel(segment.Length)
			placed.Segments = append(placed.Segments, placedSegment{
				Segment:   segment,
				Left:      formatPixel(left),
				Center:    formatPixel(left + width/2),
				Width:     formatPixel(width),
				FitsWide:  width >= wideCharPercent*float64(len(segment.Name)),
				FitsPhone: width >= phoneCharPercent*float64(len(segment.Name)),
			})
			left += width
		}
		s.Bars = append(s.Bars, placed)
	}
	return s
}
