package doc

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func text(blocks ...Block) string { return Document{Intro: blocks}.Text() }

// A line never breaks inside an interval, between a number and its unit, or right after the mark.
func TestWrapping(t *testing.T) {
	warning := func(s string) string { return text(Note{Severity: Warning, Text: s}) }
	long := strings.Repeat("x", TextWidth-12)
	assert.Equal(t, "  !  "+long+"\n     [-88%, -85%]\n", warning(long+" [-88%, -85%]"))
	assert.Equal(t, "  !  "+long+"\n     1.25 ms.\n", warning(long+" 1.25 ms."))
	assert.Equal(t, "  !  "+long+long+"\n", warning(long+long))
}

func TestLongCommandContinues(t *testing.T) {
	command := func(path string) string {
		open := Commands{Items: []Command{{Purpose: "Open", Line: "go tool " + path}}}
		return Document{Intro: []Block{open}}.TextFor(TextWidth)
	}
	path := strings.Repeat("x", TextWidth-len("  Open  go tool "))
	assert.Equal(t, "  Open  go tool "+path+"\n", command(path))
	assert.Equal(t, "  Open  go tool \\\n    "+path+"x\n", command(path+"x"))
}

func TestCompactLayout(t *testing.T) {
	table := Table{Title: "256 B", Columns: NumberColumns("a", "b"), Rows: [][]string{{"1", "2"}}, Notes: []string{"note"}}
	d := Document{Compact: true, Sections: []Section{
		{Title: "Throughput", Blocks: []Block{table}},
		{Blocks: []Block{Note{Severity: Passed, Text: "fine"}, Commands{Items: []Command{{Purpose: "Report", Line: "x"}}}}},
	}}
	assert.Equal(t, "Throughput\n  256 B\n  a  b\n  1  2\n  note\n\n✓ fine\nReport   x\n", d.Text())
}

func TestBlankLineSeparatesTables(t *testing.T) {
	table := Table{Columns: NumberColumns("a"), Rows: [][]string{{"1"}}}
	assert.Equal(t, "    a\n    1\n\n    a\n    1\n    text\n", text(table, table, Paragraph{Text: "text"}))
}

func TestFit(t *testing.T) {
	table := Table{
		Columns: slices.Concat(TextColumns("name"), NumberColumns("rate", "bar", "p50", "CPU", "p99")),
		Rows: [][]string{
			{"heading"},
			{"a name that is long enough to wrap", "1000", Bar(1, 1, 12), "1 ms", "2 ms", "3 ms"},
		},
	}
	table.SetPriority(Minor, "p50")
	table.SetPriority(Useful, "CPU")
	for room, want := range map[int]string{
		74: "name rate bar p50 CPU p99",
		73: "name rate bar CPU p99",
		64: "name rate bar CPU p99",
		63: "name rate CPU p99",
		53: "name rate p99",
		34: "name rate p99",
		33: "name rate; name p99",
	} {
		var headings []string
		for _, part := range table.fit(room) {
			headings = append(headings, strings.Join(part.Headings(), " "))
			assert.LessOrEqual(t, span(part.wrappedWidths(room)), room)
		}
		assert.Equal(t, want, strings.Join(headings, "; "), "in %d characters", room)
	}
	assert.Equal(t, Bar(1, 1, 12), table.Rows[1][2], "the table itself is unchanged")
}

func TestNamesWrapInNarrowTerminal(t *testing.T) {
	word := strings.Repeat("x", 36)
	table := Table{Columns: append(TextColumns(""), NumberColumns("p99")...)}
	table.AddRow(word+" "+word, "1 ms")
	want := spaces(77) + "p99\n    " + word + spaces(36) + "1 ms\n      " + word + "\n"
	assert.Equal(t, want, Document{Intro: []Block{table}}.TextFor(80))
}

func TestBar(t *testing.T) {
	assert.Equal(t, []string{"", "▏", "█▌", "████"}, []string{Bar(0, 8, 4), Bar(0.01, 8, 4), Bar(3, 8, 4), Bar(8, 8, 4)})
}

func TestSubtitleThatDoesNotFitGetsItsOwnLine(t *testing.T) {
	subtitle := strings.Repeat("word ", 15) + "end"
	d := Document{Compact: true, Sections: []Section{{Title: "Title", Subtitle: subtitle, Blocks: Paragraphs("text")}}}
	assert.Equal(t, "Title   "+subtitle+"\n  text\n", d.TextFor(TextWidth))
	assert.Equal(t, "Title\n  "+subtitle+"\n  text\n", d.TextFor(MinTextWidth))
}
