// Package chart describes charts by their data, and draws them as SVG.
//
// A [Chart] holds values and wording, but no pixels. [Chart.HTML] draws it as a figure for a page,
// and an [Image] draws one or several as a standalone file. A [FlameGraph]
// consists of nested HTML elements. A [Sequence] is a
// sequence diagram, for a page or an image.
//
// Drawing escapes all text and does not modify a chart, so it is safe for concurrent use.
package chart

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/stats"
)

// Chart is a plot with its wording. It has either Bars along its X axis, or any of the other marks
// on both axes. All positions are in the units of the axes.
type Chart struct {
	Title    string
	Takeaway string // one sentence on what the picture does not show by itself, if anything
	Caption  string // says what was measured
	X, Y     Axis

	Series   []Series
	Bins     []Span // the columns of a histogram
	Outages  []Span // shaded over the full height
	Callouts []Rule // in ascending order, with their labels above the plot
	Rules    []Rule // without labels
	Lanes    []Lane // below the plot; the Callouts cross them

	Bars []Bar

	Legend []Key
}

// Series is a line through its points, with an error bar for each one that has an interval.
type Series struct {
	Name   string
	Style  Style
	Points []Point
	Band   bool // whether the area between the ends of the error bars is filled
}

// Point is a data point. It gets a marker if it has a Tooltip.
type Point struct {
	X        float64
	XLo, XHi float64 // the ends of a horizontal error bar, or both 0
	Y        stats.Estimate
	Tooltip  string
	Label    string // shown next to the marker
	Hollow   bool
	AfterGap bool // the line does not connect it with the previous point
}

// Span is a range of the x axis. Only a bin has a Height.
type Span struct {
	From, To, Height float64
	Tooltip          string
}

// Rule is a vertical line.
type Rule struct {
	X              float64
	Label, Tooltip string
}

// Bar is a horizontal bar that starts at zero.
type Bar struct {
	Label    string // what it stands for
	Text     string // its formatted value
	Segments []Segment
	Lo, Hi   float64 // the ends of an error bar, or both 0; only an [Image] shows it
}

// Segment is a part of a stacked bar. Its Name is shown inside it if it fits.
type Segment struct {
	Name, Tooltip string
	Style         Style
	Length        float64
}

// Style is the look of a mark. Its value is a list of CSS classes.
type Style string

// The styles with a fixed meaning. See [Color] for the others.
const (
	Faint  Style = "c1 faint" // a line that does not count
	Rest   Style = "rest"     // a segment for whatever the others leave
	Outage Style = "outage"   // the shade of [Chart.Outages]
)

// Strong returns the style with a more opaque shade, for a small area.
func (s Style) Strong() Style { return s + " strong" }

// Dashed returns the style for a dashed [Arrow].
func (s Style) Dashed() Style { return s + " dashed" }

// MaxSeries is the number of styles that [Color] returns before it repeats them.
const MaxSeries = 6

// Color returns the style of the series with the given index. Styles differ in their dashes and
// markers too, so that readers need not tell their colors apart.
func Color(i int) Style { return Style(fmt.Sprint("c", i%MaxSeries+1)) }

// maxFills is the number of styles that [Fill] returns before it repeats them.
const maxFills = 12

// Fill is like [Color] for the segments of a bar. They need no dashes or markers, and have more colors.
func Fill(i int) Style { return Style(fmt.Sprint("c", i%maxFills+1)) }

// markerShapes are paths relative to a data point.
var markerShapes = map[Style]string{
	Color(0): "m-3.5 0a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0-7 0z", // circle
	Color(1): "m-3-3h6v6h-6z",                                // square
	Color(2): "m0-4l4 7h-8z",                                 // triangle
	Color(3): "m0-4.5l4.5 4.5-4.5 4.5-4.5-4.5z",              // diamond
	Color(4): "m0 4l4-7h-8z",                                 // inverted triangle
	Color(5): "m-1-4h2v3h3v2h-3v3h-2v-3h-3v-2h3z",            // plus sign
}

// Key is an entry of a legend. It explains a Sample in a Style, or else the Symbol.
type Key struct {
	Text   string
	Sample Sample
	Style  Style
	Symbol string // the label of a callout
}

// Sample is the kind of mark that a [Key] shows.
type Sample int

// The kinds of samples.
const (
	MarkedLine Sample = iota
	HollowLine        // a line with a hollow marker
	PlainLine
	Band
	Solid
)

// AddSeries adds lines. One that has no style gets the next color, and a key if it has a name.
func (c *Chart) AddSeries(all ...Series) {
	for _, s := range all {
		if s.Style == "" {
			s.Style = Color(len(c.Series))
			if s.Name != "" {
				c.Legend = append(c.Legend, Key{Text: s.Name, Style: s.Style})
			}
		}
		c.Series = append(c.Series, s)
	}
}

// AddCaption appends a sentence to the caption, unless it is empty.
func (c *Chart) AddCaption(sentence string) {
	if c.Caption != "" && sentence != "" {
		c.Caption += " "
	}
	c.Caption += sentence
}

// AddPoint adds a point to the series with the given name, which it creates if necessary.
func AddPoint(all []Series, name string, p Point) []Series {
	i := slices.IndexFunc(all, func(s Series) bool { return s.Name == name })
	if i < 0 {
		return append(all, Series{Name: name, Points: []Point{p}})
	}
	all[i].Points = append(all[i].Points, p)
	return all
}

// Points returns the points of all series.
func Points(all []Series) []Point {
	var points []Point
	for _, s := range all {
		points = append(points, s.Points...)
	}
	return points
}

// Extent returns the range that an axis must cover to show an estimate with its whole error bar.
func Extent(e stats.Estimate) (lo, hi float64) {
	if e.Hi <= e.Lo {
		return e.Center, e.Center
	}
	return min(e.Lo, e.Center), max(e.Hi, e.Center)
}

// Highest returns the upper end of the highest error bar or point, or 0 if there is none above it.
func Highest(all ...Series) float64 {
	highest := 0.0
	for _, p := range Points(all) {
		_, hi := Extent(p.Y)
		highest = max(highest, hi)
	}
	return highest
}
