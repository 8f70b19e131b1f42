package doc

import (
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
		assert.Equal(t, want, Markdown(Paragraph{Text: text}))
	}
}

func TestMarkdownCodeCannotBeEnded(t *testing.T) {
	assert.Equal(t, "````\na\n```\n<b>\n````", Markdown(Code("a\n```\n<b>")))
	assert.Equal(t, "- Run: `` a` <b> ``", Markdown(Commands{Items: []Command{{Purpose: "Run", Line: "a`\n<b>"}}}))
}

func TestMarkdownSeparatesUntitledSections(t *testing.T) {
	d := Document{Sections: []Section{{Title: "A", Blocks: Paragraphs("a")}, {}, {Blocks: Paragraphs("b")}}}
	assert.Equal(t, "\n## A\n\na\n\n---\n\nb\n", render(t, d.WriteMarkdown))
}

func TestMarkdownOmitsEmptyColumns(t *testing.T) {
	table := Table{Columns: append(TextColumns("a", "b"), NumberColumns("c")...), Rows: [][]string{{"x", Missing, "1"}}}
	assert.Equal(t, "| a | c |\n| --- | --: |\n| x | 1 |", Markdown(table))
}
