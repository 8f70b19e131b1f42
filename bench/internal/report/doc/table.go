package doc

import (
	"math"
	"slices"
)

// Missing is the content of a cell that has no value.
const Missing = "–"

// Table is a table of plain strings.
type Table struct {
	Title   string
	Columns []Column
	// Rows have a cell for each column. A row with a single cell is a subheading for those below it.
	Rows  [][]string
	Notes []string // each is shown on its own line below the table
	// Extras has what only a page shows of some rows, by their index.
	Extras map[int]RowExtras
	// Wrap lets a page break the headings and the first column anywhere, as long identifiers need.
	Wrap bool
}

func (t Table) isEmpty(Detail) bool { return t.Title == "" && len(t.Rows) == 0 && len(t.Notes) == 0 }

// Column is a column of a table.
type Column struct {
	Heading string
	// Numeric columns are aligned right.
	Numeric bool
	// Hint explains the heading in a tooltip.
	Hint string
	// Priority says whether a terminal may drop the column.
	Priority Priority
	// IsVerdict marks the column that judges each row of a [Table]. A phone shows its cells below the names of the
	// rows, so that they are visible without scrolling.
	IsVerdict bool
}

// Priority orders the columns that a terminal drops if a table is too wide. Those of the lowest priority go
// first, from the right, and bars go before the useful ones. The other formats show all columns.
type Priority int

// The priorities. The zero Priority is Essential.
const (
	Minor     Priority = iota - 2 // background
	Useful                        // helps to explain the result
	Essential                     // never dropped
)

// RowExtras is what a page adds to a row of a [Table].
type RowExtras struct {
	// Tone is that of the row's verdict. A row with [Better] is highlighted.
	Tone Tone
	// Details are shown when the reader expands the row. A link to ID does that too.
	Details []Block
	ID      string
}

// TextColumns returns left-aligned columns.
func TextColumns(headings ...string) []Column {
	var columns []Column
	for _, heading := range headings {
		columns = append(columns, Column{Heading: heading})
	}
	return columns
}

// NumberColumns returns right-aligned columns.
func NumberColumns(headings ...string) []Column {
	columns := TextColumns(headings...)
	for i := range columns {
		columns[i].Numeric = true
	}
	return columns
}

// VerdictColumn returns a left-aligned column with IsVerdict, as a list like those of [TextColumns].
func VerdictColumn(heading string) []Column { return []Column{{Heading: heading, IsVerdict: true}} }

// verdictOf returns a row's cell in the column with IsVerdict, or "" if there is none.
func (t Table) verdictOf(row []string) string {
	if i := slices.IndexFunc(t.Columns, func(c Column) bool { return c.IsVerdict }); i >= 0 && i < len(row) {
		return row[i]
	}
	return ""
}

// withoutDetails returns a copy of the table whose rows do not expand, or nil if none does.
func (t Table) withoutDetails() *Table {
	plain, expands := map[int]RowExtras{}, false
	for i, extras := range t.Extras {
		plain[i] = RowExtras{Tone: extras.Tone}
		expands = expands || extras.Details != nil
	}
	if !expands {
		return nil
	}
	t.Extras = plain
	return &t
}

// AddRow appends a row or, given a single cell, a subheading.
func (t *Table) AddRow(cells ...string) { t.Rows = append(t.Rows, cells) }

// Headings returns the heading of each column.
func (t Table) Headings() []string {
	var headings []string
	for _, c := range t.Columns {
		headings = append(headings, c.Heading)
	}
	return headings
}

// IsSubheading reports whether a row of a [Table] is a subheading.
func IsSubheading(row []string) bool { return len(row) == 1 }

// hasValues reports whether any cell of a column has a value.
func (t Table) hasValues(column int) bool {
	return slices.ContainsFunc(t.Rows, func(row []string) bool {
		return len(row) > column && row[column] != "" && row[column] != Missing
	})
}

// DropEmptyColumns removes the columns that have no values.
func (t *Table) DropEmptyColumns() { *t = t.keep(t.hasValues) }

// Without returns a copy of the table that lacks the column with the given index, if it has one.
func (t Table) Without(column int) Table { return t.keep(func(i int) bool { return i != column }) }

// SetPriority sets the priority of the columns that have one of the headings.
func (t *Table) SetPriority(p Priority, headings ...string) {
	for i, c := range t.Columns {
		if slices.Contains(headings, c.Heading) {
			t.Columns[i].Priority = p
		}
	}
}

// barBlocks are the characters of a [Bar], from one eighth of a character's width to all of it.
var barBlocks = []rune("▏▎▍▌▋▊▉█")

// Bar returns a cell of a [Table] that shows a value as a bar, which is width characters long for the
// longest value. The terminal and Markdown print it as block characters, and a page draws it.
func Bar(value, longest float64, width int) string {
	if value <= 0 {
		return ""
	}
	var bar []rune
	for eighths := max(1, int(math.Round(8*float64(width)*value/longest))); eighths > 0; eighths -= 8 {
		bar = append(bar, barBlocks[min(eighths, 8)-1])
	}
	return string(bar)
}

// barLength returns the length of a [Bar] in characters, or 0 for any other cell.
func barLength(cell string) float64 {
	eighths := 0
	for _, c := range cell {
		i := slices.Index(barBlocks, c)
		if i < 0 {
			return 0
		}
		eighths += i + 1
	}
	return float64(eighths) / 8
}

// hasBars reports whether any cell of a column is a [Bar].
func (t Table) hasBars(column int) bool {
	return slices.ContainsFunc(t.Rows, func(row []string) bool { return column < len(row) && barLength(row[column]) > 0 })
}
