package doc

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A run may come from an untrusted branch, and its report ends up in a pull request.
func TestMarkdownShowsTextAsItIs(t *testing.T) {
	for text, want := range map[string]string{
		// Ordinary text stays readable.
		"Use tls=off: +14% (95% CI [+8%, +21%])": "Use `tls=off`: +14% (95% CI [+8%, +21%])",
		"Searched tls=off,on, and more.":         "Searched `tls=off,on`, and more.",
		"Try --snapshot-count=4.":                "Try `--snapshot-count=4`.",
		"1.5 ms":                                 "1.5 ms",

		// Inline markup is escaped.
		`*a* _b_ ~c~ d\ e|f`:    `\*a\* \_b\_ \~c\~ d\\ e\|f`,
		"<b>bold</b>":           "&lt;b>bold&lt;/b>",
		"a [link](x) ![i](x)":   `a [link]\(x) ![i]\(x)`,
		"two\n\nparagraphs\x1b": "two  paragraphs?",
		"a\u2028b\u202ec":       "a b?c",

		// What GitHub would link or replace becomes code.
		"ask @someone about #12 or GH-12":       "ask `@someone` about `#12` or `GH-12`",
		"https://example.com www.example.com":   "`https://example.com` `www.example.com`",
		"a@example.com &commat;a :smile: $x^2$": "`a@example.com` `&commat;a` `:smile:` `$x^2$`",
		"`` @a`|@b":                             "``` `` ``` `` @a` ``\\|`@b`",

		// The start of a line opens no block.
		"# title":      "`#` title",
		"- item":       `\- item`,
		"1. item":      `1\. item`,
		"> quote":      `\> quote`,
		"[label]: url": `\[label]: url`,
		"    code":     "code",
	} {
		assert.Equal(t, want, Markdown(nil, Paragraph{Text: text}))
	}
}

func TestMarkdownCodeCannotBeEnded(t *testing.T) {
	assert.Equal(t, "> Run\n\n````\na ``` <b>\n````", Markdown(nil, Conclusions{{Text: "Run", Command: "a\n```\n<b>"}}))
	assert.Equal(t, "- Run: `` a` <b> ``", Markdown(nil, Commands{Items: []Command{{Purpose: "Run", Line: "a`\n<b>"}}}))
}

func TestMarkdownSeparatesUntitledSections(t *testing.T) {
	d := Document{Sections: []Section{{Title: "A", Blocks: Paragraphs("a")}, {}, {Blocks: Paragraphs("b")}}}
	assert.Equal(t, "\n## A\n\na\n\n---\n\nb\n", render(t, d.WriteMarkdown))
}

func TestMarkdownOmitsEmptyColumns(t *testing.T) {
	table := Table{Columns: append(TextColumns("a", "b"), NumberColumns("c")...), Rows: [][]string{{"x", Missing, "1"}}}
	assert.Equal(t, "| a | c |\n| --- | --: |\n| x | 1 |", Markdown(nil, table))
}

func TestMarkdownShortensAbsolutePaths(t *testing.T) {
	for text, want := range map[string]string{
		"/home/ann/go/bin/raftbench run ~/lab/load.yaml": "raftbench run load.yaml",
		"open '/tmp/lab_1/node_1.log': no such file":     `open 'node\_1.log': no such file`,
		"Use /ci/bin/raftkv. Avoid /ci/bin/raftkv.old.":  "Use raftkv. Avoid raftkv.old.",
		"Use /ci/bin/raftkv. It is /ci/bin/raftkv":       "Use raftkv. It is raftkv",

		// Two builds keep different names.
		"server-bin=/ci/old/bin/raftkv,/ci/new/bin/raftkv": "server-bin=old/bin/raftkv,new/bin/raftkv",
		"/old/raftkv or /new/raftkv":                       "old/raftkv or new/raftkv",

		// Other slashes stay.
		"../base/bin/raftkv at 5 MB/s/node": "../base/bin/raftkv at 5 MB/s/node",
		"/raftlab.KV/Put and /metrics":      "/raftlab.KV/Put and /metrics",
		"http://host/debug/pprof":           "`http://host/debug/pprof`",
	} {
		assert.Equal(t, want, Markdown(nil, Paragraph{Text: text}))
	}
}

func TestMarkdownOmitsLocalCommands(t *testing.T) {
	local := []Block{Commands{Items: []Command{{Purpose: "Report", Line: "run/report.html", Local: true}}}}
	d := Document{Sections: []Section{{Blocks: Paragraphs("a")}, {Title: "Next", Blocks: local}, {Blocks: local}}}
	assert.Equal(t, "\na\n", d.Markdown(nil))
}

func TestMarkdownNamesAllConditionsOfAConclusion(t *testing.T) {
	assert.Equal(t, "> a; b; c: Yes.", Markdown(nil, Conclusions{{Conditions: []string{"a", "b", "c"}, Text: "Yes."}}))
}

func TestMarkdownEmbedsImagesOnlyWithAGallery(t *testing.T) {
	image := func(title, svg string) Image {
		return Image{Name: "curve", Title: title, Draw: func(w io.Writer) error {
			_, err := io.WriteString(w, svg)
			return err
		}}
	}
	blocks := []Block{
		Paragraph{Text: "/ci/old/raftkv /ci/new/raftkv"},
		Images{image("a](x) [b", "<text>/ci/new/raftkv</text>"), image("c", "\x1b")},
	}
	assert.Equal(t, "old/raftkv new/raftkv", Markdown(nil, blocks...))

	g := Gallery{Path: func(name string) string { return "charts/" + name }}
	assert.Equal(t, "old/raftkv new/raftkv\n\n![a)(x) (b](charts/curve.svg)\n\n![c](charts/curve-2.svg)",
		Markdown(&g, blocks...))
	assert.Equal(t, map[string]string{"charts/curve.svg": "<text>new/raftkv</text>", "charts/curve-2.svg": "?"}, g.Files)
}
