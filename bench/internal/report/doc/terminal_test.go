package doc

import (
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
		return text(Commands{Items: []Command{{Purpose: "Open", Line: "go tool " + path, BreakAfter: "go tool"}}})
	}
	path := strings.Repeat("x", TextWidth-len("  Open  go tool "))
	assert.Equal(t, "  Open  go tool "+path+"\n", command(path))
	assert.Equal(t, "  Open  go tool \\\n    "+path+"x\n", command(path+"x"))
}

func TestStackedHeadings(t *testing.T) {
	table := Table{
		Columns: []Column{{Heading: "store"}, {Stacked: []string{"op=put", "clients=1"}, Numeric: true}},
		Rows:    [][]string{{"etcd", "2k"}},
	}
	assert.Equal(t, "              op=put\n    store  clients=1\n    etcd          2k\n", text(table))
}

func TestCompactLayout(t *testing.T) {
	table := Table{Title: "256 B", Columns: NumberColumns("a", "b"), Rows: [][]string{{"1", "2"}}, Notes: []string{"note"}}
	d := Document{Compact: true, Sections: []Section{
		{Title: "Throughput", Blocks: []Block{table}},
		{Blocks: []Block{Note{Severity: Passed, Text: "fine"}, Commands{Items: []Command{{Purpose: "Report", Line: "x"}}}}},
	}}
	assert.Equal(t, "Throughput   256 B\n  a  b\n  1  2\n  note\n\n✓ fine\nReport   x\n", d.Text())
}

func TestFit(t *testing.T) {
	wide := strings.Repeat("x", TextWidth/2)
	fit := func(required int, last Column) []string {
		table := Table{
			Columns: append(NumberColumns("first", "empty", "second", "narrow"), last),
			Rows:    [][]string{{wide + wide}, {wide, Missing, wide, "1", wide}},
		}
		table.Fit(required)
		assert.Len(t, table.Rows[1], len(table.Columns))
		return table.Headings()
	}
	number := Column{Heading: "number", Numeric: true}
	assert.Equal(t, []string{"first", "narrow"}, fit(1, number))
	assert.Equal(t, []string{"first", "second"}, fit(3, number))
	assert.Equal(t, []string{"first", "text"}, fit(1, Column{Heading: "text"}), "text wraps, and has priority")
}

func TestBar(t *testing.T) {
	assert.Equal(t, []string{"", "▏", "█▌", "████"}, []string{Bar(0, 8, 4), Bar(0.01, 8, 4), Bar(3, 8, 4), Bar(8, 8, 4)})
}
