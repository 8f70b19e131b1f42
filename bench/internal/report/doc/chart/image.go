package chart

import (
	"fmt"
	"io"
	"math"
	"strings"
	"unicode/utf8"
)

// Image is a standalone SVG file with some charts, one below the other, or a sequence diagram.
type Image struct {
	Title, Subtitle, Footer string
	// Charts are drawn with their wording and their legends. A title that is the image's is not repeated.
	Charts []*Chart
	// Sequence is a diagram with at least one panel, or nil.
	Sequence *Sequence
}

// The layout of an image, in pixels.
const (
	imageWidth     = 860.0 // that of a page on GitHub
	plotImageWidth = 660.0 // of an image with a plot, which would be too tall otherwise
	imageMargin    = 20.0
	imageRowHeight = 19.0 // of a line of text
	imageCharWidth = 7.2  // the average in the widest of the usual fonts
	titleCharWidth = 11.0
	imageGap       = 6.0 // between a mark and its text
	keyGap         = 20.0
	maxLabelWidth  = 360.0 // of a bar
)

// sheet is the geometry of an Image, and the data of the template "image". Its Height grows with what is added.
type sheet struct {
	canvas
	Title         string
	Width, Height float64
	Plots         []placedPlot
	Sequence      *drawnSequence
}

// placedPlot is the plot of a page, scaled to a rectangle of a sheet.
type placedPlot struct {
	Figure              *figure
	X, Y, Width, Height float64
}

// WriteSVG draws the image. It fails only if w does.
func (img *Image) WriteSVG(w io.Writer) error {
	s := &sheet{Title: img.Title, Width: imageWidth, Height: 2 * imageGap}
	if len(img.Charts) > 0 && len(img.Charts[0].Bars) == 0 {
		s.Width = plotImageWidth
	}
	for _, line := range wrap(img.Title, (s.Width-2*imageMargin)/titleCharWidth) {
		s.Height += imageRowHeight + 2
		s.addText("title", imageMargin, s.Height, line)
	}
	s.addParagraph("", img.Subtitle)
	s.Height += imageGap
	for _, c := range img.Charts {
		s.addChart(c)
	}
	if img.Sequence != nil {
		s.addSequence(img.Sequence)
	}
	s.Height += imageGap
	s.addParagraph("footer", img.Footer)
	s.Height += 2 * imageGap
	return templates.ExecuteTemplate(w, "image", s)
}

// wrap breaks a text at spaces into lines of at most width characters, unless a word is longer.
func wrap(text string, width float64) []string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		if last := len(lines) - 1; last >= 0 && float64(utf8.RuneCountInString(lines[last]+word)) < width {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}

// imageTextWidth estimates the width of a label.
func imageTextWidth(label string) float64 {
	return imageCharWidth * float64(utf8.RuneCountInString(label))
}

// addLines adds a row for each line of a text that is wrapped to a width.
func (s *sheet) addLines(class, text string, left, width float64) {
	for _, line := range wrap(text, width/imageCharWidth) {
		s.Height += imageRowHeight
		s.addText(class, left, s.Height, line)
	}
}

func (s *sheet) addParagraph(class, text string) {
	s.addLines(class, text, imageMargin, s.Width-2*imageMargin)
}

func (s *sheet) addChart(c *Chart) {
	if c.Title != "" && c.Title != s.Title {
		const boldness = 1.2 // by which the letters of a heading are wider
		s.Height += imageGap
		s.addLines("heading", c.Title, imageMargin, (s.Width-2*imageMargin)/boldness)
	}
	s.addParagraph("label", c.Takeaway)
	s.Height += imageGap
	if len(c.Bars) > 0 {
		s.addBars(c)
	} else {
		s.addPlot(c)
	}
	s.addLegend(c.Legend)
	s.addParagraph("footer", c.Caption)
}

func (s *sheet) addPlot(c *Chart) {
	const viewWidth, viewHeight = 480, 288 // of the template "plot"
	p := newPlot(c)
	width := s.Width - 2*imageMargin
	height := math.Round((viewHeight + p.LanesHeight) * width / viewWidth)
	s.Plots = append(s.Plots,
		placedPlot{Figure: &figure{Chart: c, Plot: p}, X: imageMargin, Y: s.Height, Width: width, Height: height})
	s.Height += height
}

// addBars gives the axis the width that the labels and the values leave.
func (s *sheet) addBars(c *Chart) {
	var labelWidth, textWidth float64
	for _, bar := range c.Bars {
		labelWidth = max(labelWidth, min(maxLabelWidth, imageTextWidth(bar.Label)))
		textWidth = max(textWidth, imageTextWidth(bar.Text))
	}
	x := c.X.place(imageMargin+labelWidth+2*imageGap, s.Width-imageMargin-textWidth-2*imageGap, 0)
	top := s.Height
	for _, bar := range c.Bars {
		from := s.Height
		s.addLines("label", bar.Label, imageMargin, maxLabelWidth)
		s.Height = max(s.Height, from+imageRowHeight)
		baseline := (from + imageRowHeight + s.Height) / 2
		y := baseline - 4
		end := 0.0
		for _, segment := range bar.Segments {
			s.addHorizontal("bar "+string(segment.Style), x.pixel(end), x.pixel(end+segment.Length), y)
			end += segment.Length
		}
		if bar.Hi > bar.Lo {
			s.addHorizontal("range", x.pixel(bar.Lo), x.pixel(bar.Hi), y)
		}
		s.addText("label", x.pixel(max(end, bar.Hi))+imageGap, baseline, bar.Text)
		s.Height += 3
	}

	s.Height += imageGap
	axes := fmt.Sprintf("M%s %vV%vH%s", formatPixel(x.from), top+imageGap, s.Height, formatPixel(x.to))
	s.Paths = append(s.Paths, path{Class: "axis", D: axes})
	for _, t := range x.ticks(0) {
		s.Paths = append(s.Paths, path{Class: "axis", D: fmt.Sprintf("M%s %vv4", x.coordinate(t.Value), s.Height)})
		s.addText("middle", x.pixel(t.Value), s.Height+lineHeight, t.Label)
	}
	s.Height += 2 * lineHeight
	s.addText("middle", (x.from+x.to)/2, s.Height, x.Title)
}

func (s *sheet) addLegend(legend []Key) {
	const sampleWidth = 28.0
	next := s.Width
	for _, key := range newLegendKeys(legend) {
		if key.Symbol != "" { // the events form a list
			next = s.Width
		}
		var x, y float64
		x, y, next = s.addKeyText(next, sampleWidth, key.Text)
		switch {
		case key.Symbol != "":
			s.addText("heading middle", x+sampleWidth/2, y+4, key.Symbol)
		case key.IsArea:
			s.Paths = append(s.Paths, path{Class: key.Class, D: fmt.Sprintf("M%v %vh%vv12H%[1]vz", x, y-6, sampleWidth)})
		default:
			s.addHorizontal(key.Class, x, x+sampleWidth, y)
		}
		if key.Marker != nil {
			s.Markers = append(s.Markers, newMarker(key.Style, key.Sample == HollowLine, x+sampleWidth/2, y))
		}
	}
}

// addKeyText adds the text of a key of a legend, whose sample begins at left if the current row has room for both. It
// returns the left end of the sample's center line, and where the next key begins.
func (s *sheet) addKeyText(left, sampleWidth float64, text string) (x, y, next float64) {
	right := s.Width - imageMargin
	indent := sampleWidth + imageGap
	if left+indent+imageTextWidth(text) > right {
		left = imageMargin
	} else {
		s.Height -= imageRowHeight
	}
	y = s.Height + imageRowHeight - 4
	s.addLines("", text, left+indent, right-imageMargin-indent)
	return snap(left), y, left + indent + imageTextWidth(text) + keyGap
}
