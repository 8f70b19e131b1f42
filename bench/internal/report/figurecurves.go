package report

import (
	"cmp"
	"io"
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report/phrase"
)

// The layout of a panel with curves, in pixels from its top left corner.
const (
	curvePanelHeight = 240.0
	curveHeadingY    = 22.0
	curveLeft        = 64.0
	curveTop         = 38.0
	curveBottom      = 196.0
	curveInset       = 16.0 // between the ends of the x axis and the outermost points
)

// WriteCurvesSVG draws the primary metric of the run's curves as a standalone image. Curves that differ
// only in their link share a panel. It fails if the run has no curve.
func (r *Report) WriteCurvesSVG(w io.Writer, title, subtitle string) error {
	var panels [][]analysis.Curve
	var links []string // in the order of their styles
	for _, c := range r.terminalCurves() {
		sharesPanel := func(panel []analysis.Curve) bool {
			return panel[0].Setting == c.Setting && maps.Equal(withoutLink(panel[0].Conditions), withoutLink(c.Conditions))
		}
		if i := slices.IndexFunc(panels, sharesPanel); i >= 0 {
			panels[i] = append(panels[i], c)
		} else {
			panels = append(panels, []analysis.Curve{c})
		}
		if link := describeLink(c.Conditions); !slices.Contains(links, link) {
			links = append(links, link)
		}
	}
	if len(panels) == 0 {
		return errNoResults
	}

	f := newFigure(title, subtitle)
	var notes []string
	if len(links) > 1 {
		f.addLegend(links)
		notes = append(notes, "The link is simulated.")
	}
	if len(panels) > 1 {
		notes = append(notes, "Scales differ.")
	}
	var lines []series
	for row := range slices.Chunk(panels, panelsPerRow) {
		for i, curves := range row {
			lines = append(lines, f.addCurves(curves, links, panelLeft(i))...)
		}
		f.Height += curvePanelHeight
	}
	return r.writeFigure(w, f, append(notes, errorBarCaption(lines))...)
}

func withoutLink(conditions map[string]string) map[string]string {
	others := maps.Clone(conditions)
	maps.DeleteFunc(others, func(name, _ string) bool { return slices.Contains(linkSettings, name) })
	return others
}

// addLegend explains the styles of the lines, to the right of the title.
func (f *figure) addLegend(names []string) {
	const (
		y      = 26.0
		sample = 26.0 // length of the line
		gap    = 7.0
	)
	right := figureWidth - figureMargin
	for i, name := range slices.Backward(names) {
		look := seriesStyle(i)
		textLeft := right - figureTextWidth(name)
		left := textLeft - gap - sample
		f.addText("label", textLeft, y+4, phrase.Capitalize(name))
		f.addRule("line "+look.class, left, left+sample, y)
		f.Markers = append(f.Markers, marker{
			Class: look.class,
			Shape: look.shape,
			X:     formatPixel(left + sample/2),
			Y:     formatPixel(y),
		})
		right = left - 3*gap
	}
}

// addCurves draws a panel below the figure's current height, and returns its lines.
func (f *figure) addCurves(curves []analysis.Curve, links []string, left float64) []series {
	metric := columnOf(curves[0].Metrics[0])
	var lines []series
	highest := 0.0
	for _, c := range curves {
		for _, p := range c.Points {
			if plottedValue(&p, metric.Key) > 0 {
				e := p.Metrics[metric.Key]
				tooltip := p.Value + ": " + formatWithUnit(metric, e)
				lines = addPoint(lines, describeLink(c.Conditions), point{x: p.X, y: e, tooltip: tooltip})
				_, hi := extent(e)
				highest = max(highest, hi)
			}
		}
	}

	top := f.Height
	if phrases := inWords(withoutLink(curves[0].Conditions)); len(phrases) > 0 {
		f.addText("heading", left, top+curveHeadingY, phrase.Capitalize(phrases[0]))
		f.Texts[len(f.Texts)-1].Note = strings.Join(phrases[1:], ", ")
	}

	right := left + panelWidth
	bottom := top + curveBottom
	y := newAxis(0, highest, bottom, top+curveTop)
	for _, value := range y.tickValues() {
		class := "baseline"
		text := "0"
		if value != 0 {
			class = "grid"
			text = metric.format(value)
		}
		if value != 0 && phrase.IsRate(&metric.Metric) {
			text += " " + metric.Name
		}
		f.addRule(class, left+curveLeft, right, y.pixel(value))
		f.addText("end", left+curveLeft-6, y.pixel(value)+4, text)
	}

	longest := slices.MaxFunc(curves, func(a, b analysis.Curve) int { return cmp.Compare(len(a.Points), len(b.Points)) })
	x := curveAxis(&longest)
	x.from = left + curveLeft + curveInset
	x.to = right - curveInset
	for _, p := range longest.Points {
		f.addText("middle", x.pixel(p.X), bottom+19, spaceUnit(p.Value))
	}
	f.addText("middle", (x.from+x.to)/2, bottom+37, phrase.Capitalize(strings.ReplaceAll(longest.Setting, "-", " ")))

	var plot chart
	for i := range lines {
		plot.addLine(&lines[i], seriesStyle(slices.Index(links, lines[i].name)), x, y)
	}
	f.Paths = append(f.Paths, plot.Paths...)
	f.Markers = append(f.Markers, plot.Markers...)
	return lines
}
