package report

import (
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
)

// figure is a standalone SVG image for a document. The template "figure" only draws it.
type figure struct {
	Title         string
	Width, Height float64
	Texts         []figureText
	Paths         []svgPath
	Markers       []marker
}

// figureText is a text whose baseline starts at X and Y, unless its Class aligns it otherwise. Note
// follows it in a lighter style.
type figureText struct{ Class, X, Y, Text, Note string }

// The layout of a figure, in pixels. Its width is that of a page on GitHub.
const (
	figureWidth     = 860.0
	figureMargin    = 20.0
	figureHeader    = 58.0 // title and subtitle
	figureFooter    = 32.0
	figureCharWidth = 6.6 // the average at the font size of labels
	panelsPerRow    = 2
	panelWidth      = (figureWidth - (panelsPerRow+1)*figureMargin) / panelsPerRow
)

// errNoResults is returned for a run that lacks the results for a table or a figure.
var errNoResults = errors.New("the run has no such results")

// newFigure returns a figure that consists of its header. Its Height grows as parts are added.
func newFigure(title, subtitle string) *figure {
	f := &figure{Title: title, Width: figureWidth, Height: figureHeader}
	f.addText("title", figureMargin, 31, title)
	f.addText("subtitle", figureMargin, 51, subtitle)
	return f
}

func (f *figure) addText(class string, x, y float64, text string) {
	f.Texts = append(f.Texts, figureText{Class: class, X: formatPixel(x), Y: formatPixel(y), Text: text})
}

// addRule draws a horizontal line.
func (f *figure) addRule(class string, left, right, y float64) {
	line := fmt.Sprintf("M%s %sH%s", formatPixel(left), formatPixel(y), formatPixel(right))
	f.Paths = append(f.Paths, svgPath{Class: class, D: line})
}

// panelLeft returns the left edge of the panel with the given index within its row.
func panelLeft(i int) float64 { return figureMargin + float64(i)*(panelWidth+figureMargin) }

// figureTextWidth estimates the width of a label.
func figureTextWidth(text string) float64 {
	return figureCharWidth * float64(utf8.RuneCountInString(text))
}

// writeFigure adds a footer that describes the machine and ends with notes, and writes the figure.
func (r *Report) writeFigure(w io.Writer, f *figure, notes ...string) error {
	machine := "Nodes and load generator share " + humanize.Plural(r.Run.Environment.Cores, "core") + "."
	f.Height += figureFooter
	f.addText("footer", figureMargin, f.Height-13,
		phrase.Join(" ", machine, storageNote([]*Report{r}), phrase.Join(" ", notes...)))
	return templates.ExecuteTemplate(w, "figure", f)
}
