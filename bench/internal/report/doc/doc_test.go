package doc

import (
	"html/template"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/testsupport/golden"
)

// fakeFigure is a chart that consists of its title.
type fakeFigure string

func (f fakeFigure) HTML() template.HTML {
	return template.HTML("<figure>" + template.HTMLEscapeString(string(f)) + "</figure>")
}

// everyBlock returns a document with every type of block. All of its strings pass through s.
func everyBlock(s func(string) string) Document {
	table := Table{
		Title:   s("Throughput"),
		Columns: []Column{{Heading: s("variant")}, {Heading: s("ops/s"), Numeric: true}, {Heading: s("verdict")}},
		Rows: [][]string{
			{s("small values")},
			{s("tls=off"), s("31k"), s("baseline")},
			{s("tls=on"), Missing, s("failed")},
		},
		Notes: []string{s("A note below the table.")},
	}
	variants := Table{
		Columns: []Column{
			{Heading: s("variant")},
			{Heading: s("p99"), Hint: s("99th percentile"), Numeric: true},
			{Heading: s("advice"), IsVerdict: true},
		},
		Rows: [][]string{{s("tls=off"), s("2 ms"), s("use")}, {s("tls=on"), s("3 ms"), ""}},
		Extras: map[int]RowExtras{
			0: {ID: s("v01"), Tone: Better, Details: Paragraphs(s("The details of a row."))},
		},
	}
	return Document{
		Name:    s("name"),
		Parents: []Link{{Text: s("All runs"), URL: s("index.html")}},
		Preface: Paragraphs(s("A preface.")),
		Title:   s("The title"),
		Intro: []Block{
			Paragraph{Text: s("An introduction with a link."), Link: s("a.html"), LinkText: "link"},
		},
		Sections: []Section{
			{ID: s("result"), Title: s("Result"), HideTitle: true, Blocks: []Block{
				Stats{{Name: s("Throughput"), Value: s("31k"), Unit: s("ops/s"), Subject: s("1 client"), Detail: s("30k–32k")}, {}},
				Conclusions{{Conditions: []string{s("clients=1")}, Text: s("Use tls=off."), Reasons: []string{s("It is why.")}}},
				Note{Severity: Alert, Label: s("Lost writes."), Text: s("Beware."), Items: []string{s("key 1")}},
				Note{Severity: Warning, Items: []string{s("noisy"), s("short")}},
				Note{Severity: Passed, Text: s("All keys were read back.")},
			}},
			{ID: s("tables"), Title: s("Tables"), Subtitle: s("of all kinds"), Link: s("b.html"), Blocks: []Block{
				table,
				Section{Title: s("Nested"), Blocks: []Block{variants}},
			}},
			{Title: s("Others"), Blocks: []Block{
				Charts{fakeFigure(s("Latency"))},
				Columns{Blocks: Paragraphs(s("A column."))},
				Properties{Title: s("Machine"), Items: []Property{
					{Name: s("cores"), Value: s("2"), Hint: s("logical"), Range: s("1–2"), Link: s("c.html")},
					{Name: s("governor")},
				}},
				Fold{Title: s("Definition"), Blocks: []Block{Code(s("name: quick") + "\n  " + s("clients: 1"))}},
				Commands{Title: s("Next"), Items: []Command{{Purpose: s("List"), Line: s("raftbench list")}}},
			}},
		},
	}
}

func render(t *testing.T, write func(io.Writer) error) string {
	t.Helper()
	var b strings.Builder
	require.NoError(t, write(&b))
	return b.String()
}

// renderAll returns a document in each format, by the usual extension of its files.
func renderAll(t *testing.T, d Document) map[string]string {
	t.Helper()
	page := regexp.MustCompile(`(?s)<style>.*</style>`).ReplaceAllString(render(t, d.WriteHTML), "<style></style>")
	return map[string]string{"txt": render(t, d.WriteText), "md": render(t, d.WriteMarkdown), "html": page}
}

func TestEveryBlockInEveryFormat(t *testing.T) {
	for format, got := range renderAll(t, everyBlock(func(s string) string { return s })) {
		golden.Check(t, filepath.Join("testdata", "blocks."+format+".golden"), got)
	}
}

func TestDetail(t *testing.T) {
	d := Document{Sections: []Section{
		{Title: "Both", Blocks: []Block{InBrief(Paragraph{Text: "abridged"}), InFull(Paragraph{Text: "unabridged"})}},
		{Title: "Page", Blocks: []Block{Fold{Title: "Fold", Blocks: []Block{InFull(Code("code"))}}}},
		{Title: "Terminal", Detail: Brief, Blocks: Paragraphs("text")},
		{Title: "Nothing", Blocks: []Block{nil, Paragraph{}, Note{Label: "label"}, Table{}, Columns{}, Section{}}},
	}}
	words := regexp.MustCompile(`Both|\w*abridged|Page|Fold|Terminal|Nothing`)
	for format, output := range renderAll(t, d) {
		want := []string{"Both", "abridged", "Terminal"}
		if format == "html" {
			want = []string{"Both", "unabridged", "Page", "Fold"}
		}
		assert.Equal(t, want, words.FindAllString(output, -1), format)
	}
}

func TestNoFormatPassesOnMarkup(t *testing.T) {
	d := everyBlock(func(s string) string { return "javascript:\"><i>\x1b[2J\u009b\r" + s })
	outputs := renderAll(t, d)
	assert.NotRegexp(t, `<i>|href="javascript`, outputs["html"])
	assert.NotRegexp(t, "[\x1b\u009b\r]", outputs["txt"])
	code := regexp.MustCompile("(?s)```.*?```|`[^`]*`")
	assert.NotRegexp(t, "[<\x1b\u009b\r]", code.ReplaceAllString(outputs["md"], ""))
}

func TestFirstSkipsEmptyBlocks(t *testing.T) {
	section := Section{Blocks: []Block{Paragraph{}, Code("a"), InBrief(Paragraph{Text: "b"}), Paragraph{Text: "c"}}}
	paragraph, ok := First[Paragraph](Section{}, section)
	assert.True(t, ok)
	assert.Equal(t, "b", paragraph.Text)

	_, ok = First[Table](section)
	assert.False(t, ok)
}

func TestPageMarksFlags(t *testing.T) {
	const open, end = `<span class="flag">`, "</span>"
	for text, want := range map[string]string{
		"run --link-delay 5ms --explain --to <b> x": "run " + open + "--link-delay 5ms" + end + " " +
			open + "--explain" + end + " " + open + "--to &lt;b&gt;" + end + " x",
		"read-back -13% a--b": "read-back -13% a--b",
	} {
		assert.EqualValues(t, want, wholeFlags(text))
	}
}

func TestPageDrawsBars(t *testing.T) {
	table := Table{Columns: TextColumns("name", "", "remark")}
	table.AddRow("a", Bar(3, 8, 4), "█ is text here")
	page, err := blocksHTML(table)
	require.NoError(t, err)
	assert.Contains(t, string(page), `<span class="bar" style="--length: 1.5"></span></td><td>█ is text here</td>`)
}
