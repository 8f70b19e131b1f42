package reporttest

import (
	"bytes"
	"encoding/csv"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/texttest"
)

// ReadCSV returns the cells of each row by their headings.
func ReadCSV(t *testing.T, runs ...*results.Run) []map[string]string {
	t.Helper()
	var reports []*report.Report
	for _, run := range runs {
		reports = append(reports, NewReport(run))
	}
	var out strings.Builder
	require.NoError(t, export.WriteCSV(&out, reports))
	records, err := csv.NewReader(strings.NewReader(out.String())).ReadAll()
	require.NoError(t, err)
	var rows []map[string]string
	for _, record := range records[1:] {
		row := map[string]string{}
		for i, heading := range records[0] {
			row[heading] = record[i]
		}
		rows = append(rows, row)
	}
	return rows
}

// ChartsOf returns the charts among some blocks, including those that are folded away.
func ChartsOf(blocks []doc.Block) []*chart.Chart {
	var charts []*chart.Chart
	for _, b := range blocks {
		switch b := b.(type) {
		case doc.Fold:
			charts = append(charts, ChartsOf(b.Blocks)...)
		case doc.Charts:
			for _, figure := range b {
				charts = append(charts, figure.(*chart.Chart))
			}
		}
	}
	return charts
}

// markedFlag matches the element in which a page keeps a flag on one line.
var markedFlag = regexp.MustCompile(`<span class="flag">([^<]*)</span>`)

// printedCopy matches the copy of a table that only paper shows.
var printedCopy = regexp.MustCompile(`(?s)<div class="paper">.*?(<div class="expandable">)`)

// Render returns what a function writes. It unmarks the flags of a page, so that a test can search for a command, and
// leaves out the printed copies of tables, so that it can count rows.
func Render(t *testing.T, write func(io.Writer) error) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, write(&b))
	return markedFlag.ReplaceAllString(printedCopy.ReplaceAllString(b.String(), "$1"), "$1")
}

// RenderText returns the brief report, after checking that it suits a narrow terminal.
func RenderText(t *testing.T, r *report.Report) string {
	t.Helper()
	texttest.CheckNarrow(t, page.Digest(r))
	return Render(t, page.Digest(r).WriteText)
}

// RenderHTML returns the page of a report.
func RenderHTML(t *testing.T, r *report.Report) string {
	t.Helper()
	return Render(t, page.Full(r).WriteHTML)
}

// RenderJSON returns the results.json of a report.
func RenderJSON(t *testing.T, r *report.Report) string {
	t.Helper()
	return Render(t, func(w io.Writer) error { return export.WriteJSON(w, []*report.Report{r}) })
}

// Unwrap replaces all whitespace with single spaces, which undoes line wrapping and alignment.
func Unwrap(text string) string { return strings.Join(strings.Fields(text), " ") }

// RenderBoth returns the unwrapped text and the unescaped page, by the name of the format.
func RenderBoth(t *testing.T, r *report.Report) map[string]string {
	t.Helper()
	return map[string]string{"text": Unwrap(RenderText(t, r)), "HTML": html.UnescapeString(RenderHTML(t, r))}
}

// Elements parses a page and returns all its elements.
func Elements(t *testing.T, page string) []*html.Node {
	t.Helper()
	root, err := html.Parse(strings.NewReader(page))
	require.NoError(t, err)
	var all []*html.Node
	for n := range root.Descendants() {
		if n.Type == html.ElementNode {
			all = append(all, n)
		}
	}
	return all
}

// Attribute returns the value of an element's attribute, or "".
func Attribute(n *html.Node, name string) string {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val
		}
	}
	return ""
}

// Elements and attributes that cannot make a browser fetch or run anything.
var (
	inertElements = strings.Fields(`html head meta title style body header main section figure figcaption
		details summary h1 h2 h3 p br b em small span code pre ul li dl dt dd div
		table caption thead tbody tr th td svg desc g path text circle rect line form label input a`)
	inertAttributes = strings.Fields(`lang charset name content class id role tabindex title scope colspan open
		width height viewbox viewBox d x y x1 x2 y1 y2 dy cx cy r stroke-width text-anchor type`)
	inertStyle = regexp.MustCompile(`^(width:[\d.]+%|--(rows|length): [\d.]+)$`)
)

// ActiveContent lists everything in a page that could make a browser fetch or run something.
func ActiveContent(t *testing.T, document string) []string {
	t.Helper()
	var found []string
	for _, n := range Elements(t, document) {
		if !slices.Contains(inertElements, n.Data) {
			found = append(found, "<"+n.Data+">")
		}
		for _, a := range n.Attr {
			isWidth := a.Key == "style" && inertStyle.MatchString(a.Val)
			isAnchor := a.Key == "href" && a.Val == "#"+page.ChecksID
			if !isWidth && !isAnchor && !slices.Contains(inertAttributes, a.Key) && !strings.HasPrefix(a.Key, "aria-") {
				found = append(found, n.Data+" "+a.Key+"="+a.Val)
			}
		}
		if n.Data == "style" && regexp.MustCompile(`@import|url\(`).MatchString(n.FirstChild.Data) {
			found = append(found, "a stylesheet that loads a resource")
		}
	}
	return found
}

// LegendTexts returns the text of each key of a legend.
func LegendTexts(legend []chart.Key) []string {
	var texts []string
	for _, entry := range legend {
		texts = append(texts, entry.Text)
	}
	return texts
}

var (
	hiddenElement = regexp.MustCompile(`(?s)<(style|svg|details|head)\b.*?</(style|svg|details|head)>`)
	variantsOrEnd = regexp.MustCompile(`(?s)<h2 id="variants".*Expand a row[^<]*|<h2 id="(details|profiles|checks)".*`)
	anyTag        = regexp.MustCompile(`<[^>]*>`)
	blockEnd      = regexp.MustCompile(`</(p|tr|h[1-3]|li|div)>`)
)

// VisibleText returns the text that a page shows above its profiles and checks, one block per line. It omits the table
// of variants.
func VisibleText(page string) string {
	page = variantsOrEnd.ReplaceAllString(page, "")
	var text strings.Builder
	for _, block := range blockEnd.Split(hiddenElement.ReplaceAllString(page, " "), -1) {
		if line := Unwrap(html.UnescapeString(anyTag.ReplaceAllString(block, " "))); line != "" {
			text.WriteString(line + "\n")
		}
	}
	return text.String()
}
