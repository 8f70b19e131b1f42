package chart

import (
	"cmp"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// Image is a standalone SVG file with one chart of lines, several of bars, or a sequence diagram. It shows
// no captions, and a legend only for the diagram.
type Image struct {
	Title, Subtitle, Footer string
	// Lines is a chart with Series, or nil. Annotations label it.
	Lines       *Chart
	Annotations []Annotation
	// Panels all have Bars with the same number of labels. They need no axes, because the longest bar
	// fills its panel. A row has two panels, unless long labels would leave them no room for their bars.
	Panels []*Chart
	// Sequence is a diagram with at least one panel, or nil.
	Sequence *Sequence
}

// Annotation is a text at a point, in the color of a Style. It is above the point and to its left, or else
// below it and to its right, so that it stays clear of a line that rises.
type Annotation struct {
	At    Point
	Text  string // may have several lines if it is Below
	Style Style
	Below bool
}

// Dashed returns the style for a dashed line in an [Image], or for a dashed [Arrow].
func (s Style) Dashed() Style { return s + " dashed" }

// The layout of an image, in pixels. Its width is that of a page on GitHub.
const (
	imageWidth     = 860.0
	imageMargin    = 20.0
	imageHeader    = 58.0 // title and subtitle
	imageFooter    = 32.0
	imageCharWidth = 6.6 // the average at the font size of labels
	panelsPerRow   = 2
	panelWidth     = (imageWidth - (panelsPerRow+1)*imageMargin) / panelsPerRow
)

// The layout of a chart with lines, in pixels from the top left corner of the image.
const (
	lineLeft   = 84.0
	lineTop    = 76.0
	lineBottom = 306.0
	lineInset  = 24.0
)

// The layout of a panel with bars, in pixels.
const (
	barRowHeight = 21.0
	barPanelGap  = 8.0  // above a panel
	barTextGap   = 6.0  // between a bar and its value
	barLabelGap  = 20.0 // after a column of labels
	minBarLength = 80.0 // of the longest bar of a panel that shares its row
)

// sheet is the geometry of an Image, and the data of the template "image".
type sheet struct {
	canvas
	Title         string
	Width, Height float64
	Sequence      *drawnSequence
}

// WriteSVG draws the image. It fails only if w does.
func (img *Image) WriteSVG(w io.Writer) error {
	s := &sheet{Title: img.Title, Width: imageWidth, Height: imageHeader}
	s.addText("title", imageMargin, 31, img.Title)
	s.addSubtitle(img.Subtitle)
	if img.Lines != nil {
		s.Height = s.addLines(img.Lines, img.Annotations)
	}
	if img.Sequence != nil {
		s.Height = s.addSequence(img.Sequence)
	}
	bars := newBarLayout(img.Panels)
	for row := range slices.Chunk(img.Panels, bars.panelsPerRow) {
		top := s.Height
		for i, c := range row {
			left := imageMargin + float64(i)*(panelWidth+imageMargin)
			s.Height = max(s.Height, s.addBarPanel(c, bars, left, top))
		}
	}
	s.Height += imageFooter
	s.addText("footer", imageMargin, s.Height-13, img.Footer)
	return templates.ExecuteTemplate(w, "image", s)
}

// addSubtitle breaks a long subtitle after its commas, and makes room for the further lines.
func (s *sheet) addSubtitle(text string) {
	const lineHeight, descent = 17.0, 7.0
	line := ""
	for part := range strings.SplitAfterSeq(text, ", ") {
		if line != "" && imageTextWidth(line+part) > imageWidth-2*imageMargin {
			s.addText("subtitle", imageMargin, s.Height-descent, line)
			s.Height += lineHeight
			line = ""
		}
		line += part
	}
	s.addText("subtitle", imageMargin, s.Height-descent, line)
}

// imageTextWidth estimates the width of a label.
func imageTextWidth(label string) float64 {
	return imageCharWidth * float64(utf8.RuneCountInString(label))
}

// addLines draws a chart with series, and returns its bottom edge.
func (s *sheet) addLines(c *Chart, annotations []Annotation) float64 {
	const right = imageWidth - imageMargin
	x := c.X.place(lineLeft, right, lineInset)
	y := c.Y.place(lineBottom, lineTop+s.Height-imageHeader, 0)
	for _, t := range y.ticks(minYTickGap) {
		class := "grid"
		if t.Value == 0 {
			class = "baseline"
		}
		s.addHorizontal(class, lineLeft, right, y.pixel(t.Value))
		s.addText("end", lineLeft-6, y.pixel(t.Value)+4, t.Label)
	}
	for _, t := range x.horizontalTicks(imageTextWidth) {
		s.addText("middle", x.pixel(t.Value), lineBottom+19, t.Label)
	}
	s.addText("middle", (x.from+x.to)/2, lineBottom+37, x.Title)
	s.addSeries(c.Series, x, y)
	for i := range annotations {
		s.annotate(&annotations[i], x, y)
	}
	return lineBottom + 44
}

func (s *sheet) annotate(a *Annotation, x, y ruler) {
	const lineHeight = 18.0
	class := "annotation " + string(a.Style)
	lo, hi := Extent(a.At.Y)
	if !a.Below {
		s.addText(class+" end", x.pixel(a.At.X), y.pixel(hi)-lineHeight/2, a.Text)
		return
	}
	for i, line := range strings.Split(a.Text, "\n") {
		s.addText(class, x.pixel(a.At.X), y.pixel(lo)+float64(i+1)*lineHeight, line)
	}
}

// barLayout holds what the panels with bars have in common.
type barLayout struct {
	panelsPerRow int
	labelWidths  []float64
	barLength    float64 // of the longest bar of a panel, with its error bar
}

// newBarLayout gives the bars the part of a panel's width that the labels and the values leave.
func newBarLayout(panels []*Chart) barLayout {
	layout := barLayout{panelsPerRow: panelsPerRow}
	widen := func(labels []string) {
		for i, label := range labels {
			if i == len(layout.labelWidths) {
				layout.labelWidths = append(layout.labelWidths, 0)
			}
			layout.labelWidths[i] = max(layout.labelWidths[i], imageTextWidth(label)+barLabelGap)
		}
	}
	valueWidth := 0.0
	for _, c := range panels {
		widen(c.BarHeadings)
		for _, bar := range c.Bars {
			widen(bar.Labels)
			valueWidth = max(valueWidth, imageTextWidth(bar.Text))
		}
	}
	layout.barLength = panelWidth - barTextGap - valueWidth
	for _, labelWidth := range layout.labelWidths {
		layout.barLength -= labelWidth
	}
	if len(panels) == 1 || layout.barLength < minBarLength {
		layout.panelsPerRow = 1
		layout.barLength += imageWidth - 2*imageMargin - panelWidth
	}
	return layout
}

// addBarPanel draws a chart with bars, and returns its bottom edge.
func (s *sheet) addBarPanel(c *Chart, layout barLayout, left, top float64) float64 {
	y := top + barPanelGap - barRowHeight/2 // the middle of the current row
	if c.Title != "" {
		y += barRowHeight
		s.addText("heading", left, y+4, c.Title)
	}
	// addLabels starts a new row, and returns the position after its labels.
	addLabels := func(class string, labels []string) float64 {
		y += barRowHeight
		x := left
		for i, label := range labels {
			s.addText(class, x, y+4, label)
			x += layout.labelWidths[i]
		}
		return x
	}
	if len(c.BarHeadings) > 1 {
		addLabels("column", c.BarHeadings)
	}

	highest := 0.0
	for _, bar := range c.Bars {
		if bar.Value != nil {
			_, hi := Extent(*bar.Value)
			highest = max(highest, hi)
		}
	}
	pixelsPerUnit := layout.barLength / cmp.Or(highest, 1)
	for _, bar := range c.Bars {
		zero := addLabels("label", bar.Labels)
		end := zero
		if bar.Value != nil {
			lo, hi := Extent(*bar.Value)
			class := "bar"
			if bar.Baseline {
				class = "bar baseline"
			}
			end += hi * pixelsPerUnit
			s.addHorizontal(class, zero, zero+bar.Value.Center*pixelsPerUnit, y)
			s.addHorizontal("range", zero+max(0, lo)*pixelsPerUnit, end, y)
		}
		s.addText("label", end+barTextGap, y+4, bar.Text)
	}
	return y + barRowHeight/2
}
