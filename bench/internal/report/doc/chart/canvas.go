package chart

import (
	"embed"
	"fmt"
	"html/template"
	"slices"
	"strings"
)

//go:embed *.gohtml
var templateFiles embed.FS

var templates = template.Must(template.ParseFS(templateFiles, "*.gohtml"))

// canvas holds the elements of an SVG image in the order in which they are painted. It has no
// element IDs, so a page can hold any number of charts.
type canvas struct {
	Paths   []path
	Markers []marker
	Texts   []text
}

// path is a path element. Title is its tooltip.
type path struct {
	Class, D, Title string
	Width           float64 // of the stroke, for the bars of a Sequence
	Dashes          string  // likewise
}

// marker is a symbol at a data point. Shape is one of markerShapes, and Title is its tooltip.
type marker struct{ Class, Shape, X, Y, Title string }

// text is a text element, which its Class aligns.
type text struct{ Class, X, Y, Text string }

func (c *canvas) addText(class string, x, y float64, content string) {
	c.Texts = append(c.Texts, text{Class: class, X: formatPixel(x), Y: formatPixel(y), Text: content})
}

func (c *canvas) addHorizontal(class string, left, right, y float64) {
	line := fmt.Sprintf("M%s %sH%s", formatPixel(left), formatPixel(y), formatPixel(right))
	c.Paths = append(c.Paths, path{Class: class, D: line})
}

func newMarker(style Style, isHollow bool, x, y float64) marker {
	m := marker{Class: string(style), Shape: markerShapes[style], X: formatPixel(x), Y: formatPixel(y)}
	if isHollow {
		m.Class += " hollow"
	}
	return m
}

// addSeries draws lines with their bands, error bars and markers.
func (c *canvas) addSeries(all []Series, x, y ruler) {
	for i := range all {
		if all[i].Band {
			c.addBand(&all[i], x, y)
		}
		c.addLine(&all[i], x, y)
	}
	for _, s := range all {
		for _, p := range s.Points {
			if p.XHi > p.XLo {
				c.addHorizontal("whisker "+string(s.Style), x.pixel(p.XLo), x.pixel(p.XHi), y.pixel(p.Y.Center))
			}
		}
	}
}

func (c *canvas) addLine(s *Series, x, y ruler) {
	var line strings.Builder
	for i, p := range s.Points {
		vertex := x.coordinate(p.X) + " " + y.coordinate(p.Y.Center)
		switch {
		case p.Y.Scattered: // it has no mean for the line to pass through
		case i == 0, p.AfterGap, s.Points[i-1].Y.Scattered:
			line.WriteString("M" + vertex)
		default:
			line.WriteString("L" + vertex)
		}
		if p.Y.Hi > p.Y.Lo || p.Y.Scattered {
			errorBar := fmt.Sprintf("M%s %sV%s", x.coordinate(p.X), y.coordinate(p.Y.Hi), y.coordinate(p.Y.Lo))
			c.Paths = append(c.Paths, path{Class: "whisker " + string(s.Style), D: errorBar})
		}
		if p.Y.Scattered { // the error bar is all that is known
			c.Paths[len(c.Paths)-1].Title = p.Tooltip
		} else if p.Tooltip != "" {
			m := newMarker(s.Style, p.Hollow, x.pixel(p.X), y.pixel(p.Y.Center))
			m.Title = p.Tooltip
			c.Markers = append(c.Markers, m)
		}
	}
	c.Paths = append(c.Paths, path{Class: "line " + string(s.Style), D: line.String(), Title: s.Name})
}

func (c *canvas) addBand(s *Series, x, y ruler) {
	var outline []string
	for _, p := range s.Points {
		lo, hi := Extent(p.Y)
		outline = slices.Insert(outline, 0, x.coordinate(p.X)+" "+y.coordinate(lo))
		outline = append(outline, x.coordinate(p.X)+" "+y.coordinate(hi))
	}
	c.Paths = append(c.Paths, path{Class: "band " + string(s.Style), D: "M" + strings.Join(outline, "L") + "Z"})
}
