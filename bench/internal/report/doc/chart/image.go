package chart

import (
	"cmp"
	"io"
	"slices"
	"unicode/utf8"
)

// Image is a standalone SVG file with two charts in each row, or one if long labels would leave two no
// room for their bars. A panel has less wording than a chart on a page: its Takeaway is a short note
// after its Title, and it has no caption and no legend.
type Image struct {
	Title, Subtitle, Footer string
	// Panels all have Series, or all have Bars with the same number of labels. Bars need no axes,
	// because the longest one fills its panel.
	Panels []*Chart
	// Legend explains the lines of all panels.
	Legend []Key
}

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

// The layout of a panel with lines, in pixels from its top left corner.
const (
	linePanelHeight = 240.0
	lineHeadingY    = 22.0
	lineLeft        = 64.0
	lineTop         = 38.0
	lineBottom      = 196.0
	lineInset       = 16.0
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
}

// WriteSVG draws the image. It fails only if w does.
func (img *Image) WriteSVG(w io.Writer) error {
	s := &sheet{Title: img.Title, Width: imageWidth, Height: imageHeader}
	s.addText("title", imageMargin, 31, img.Title)
	s.addText("subtitle", imageMargin, 51, img.Subtitle)
	s.addLegend(img.Legend)
	bars := newBarLayout(img.Panels)
	for row := range slices.Chunk(img.Panels, bars.panelsPerRow) {
		top := s.Height
		for i, c := range row {
			left := imageMargin + float64(i)*(panelWidth+imageMargin)
			if len(c.Bars) > 0 {
				s.Height = max(s.Height, s.addBarPanel(c, bars, left, top))
			} else {
				s.Height = max(s.Height, s.addLinePanel(c, left, top))
			}
		}
	}
	s.Height += imageFooter
	s.addText("footer", imageMargin, s.Height-13, img.Footer)
	return templates.ExecuteTemplate(w, "image", s)
}

// imageTextWidth estimates the width of a label.
func imageTextWidth(label string) float64 {
	return imageCharWidth * float64(utf8.RuneCountInString(label))
}

// addLegend explains the styles of the lines, to the right of the title or, if there is no room, in a
// row below the subtitle.
func (s *sheet) addLegend(keys []Key) {
	const (
		sample     = 26.0 // length of the line
		gap        = 7.0
		rowHeight  = 24.0
		titleScale = 1.5 // the width of the title's font, relative to that of labels
	)
	right := imageWidth - imageMargin
	room := right - imageMargin - titleScale*imageTextWidth(s.Title)
	for _, key := range keys {
		room -= 4*gap + sample + imageTextWidth(key.Text)
	}
	y := 26.0
	if room < 0 && len(keys) > 0 {
		y = s.Height + rowHeight/2
		s.Height += rowHeight
	}
	for _, key := range slices.Backward(keys) {
		textLeft := right - imageTextWidth(key.Text)
		left := textLeft - gap - sample
		s.addText("label", textLeft, y+4, key.Text)
		s.addHorizontal("line "+string(key.Style), left, left+sample, y)
		s.Markers = append(s.Markers, newMarker(key.Style, false, left+sample/2, y))
		right = left - 3*gap
	}
}

// addLinePanel draws a chart with series, and returns its bottom edge.
func (s *sheet) addLinePanel(c *Chart, left, top float64) float64 {
	if c.Title != "" {
		s.addText("heading", left, top+lineHeadingY, c.Title)
		s.Texts[len(s.Texts)-1].Note = c.Takeaway
	}
	right := left + panelWidth
	bottom := top + lineBottom
	x := c.X.place(left+lineLeft, right, lineInset)
	y := c.Y.place(bottom, top+lineTop, 0)
	for _, t := range y.ticks(minYTickGap) {
		class := "grid"
		if t.Value == 0 {
			class = "baseline"
		}
		s.addHorizontal(class, left+lineLeft, right, y.pixel(t.Value))
		s.addText("end", left+lineLeft-6, y.pixel(t.Value)+4, t.Label)
	}
	for _, t := range x.horizontalTicks(imageTextWidth) {
		s.addText("middle", x.pixel(t.Value), bottom+19, t.Label)
	}
	s.addText("middle", (x.from+x.to)/2, bottom+37, x.Title)
	s.addSeries(c.Series, x, y)
	return top + linePanelHeight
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
