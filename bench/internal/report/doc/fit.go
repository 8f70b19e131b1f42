package doc

import (
	"slices"

	"raftlab/internal/wrap"
)

const (
	// minBarWidth is the length below which bars no longer show a shape.
	minBarWidth = 8
	// minWrappedWidth is the width that a column of text needs to stay readable when it wraps.
	minWrappedWidth = 20
	// proseWidth is the width that a last column of text may claim at the expense of other columns.
	proseWidth = 32
)

// FitsTerminal reports whether [TextWidth] has room for all columns.
func (t Table) FitsTerminal() bool { return t.need() <= TextWidth-len(indent) }

// fit returns the table as it is shown in room characters. It goes only as far as necessary: it
// drops columns by their priority, shortens or drops the bars, counts on text to wrap, and at last
// moves columns to further tables, which repeat the names of the rows.
func (t Table) fit(room int) []Table {
	drop := func(priority Priority) {
		for i := len(t.Columns) - 1; i >= 0 && t.need() > room; i-- {
			if t.Columns[i].Priority == priority {
				t = t.Without(i)
			}
		}
	}
	drop(Minor)
	for i := len(t.Columns) - 1; i >= 0 && t.need() > room; i-- {
		if t.hasBars(i) {
			t = t.shortenBars(i, t.need()-room)
		}
	}
	drop(Useful)
	return t.split(room)
}

// shortenBars makes a column of bars narrower by excess characters, or drops it.
func (t Table) shortenBars(column, excess int) Table {
	full := t.widths()[column]
	if full-excess < minBarWidth {
		return t.Without(column)
	}
	t = t.keep(func(int) bool { return true })
	for _, row := range t.Rows {
		if column < len(row) && !IsSubheading(row) {
			row[column] = Bar(barLength(row[column]), float64(full), full-excess)
		}
	}
	return t
}

// split divides the columns among as many tables as they need.
func (t Table) split(room int) []Table {
	// The rows are named by the text before the first number, or else by the first and any last text.
	first := slices.IndexFunc(t.Columns, func(c Column) bool { return c.Numeric })
	end := len(t.Columns)
	if first == 0 && !t.Columns[end-1].Numeric {
		end--
	}
	first = max(first, 1)
	part := func(from, to int) Table {
		return t.keep(func(i int) bool { return i < first || from <= i && i < to || i >= end })
	}
	var parts []Table
	from := first
	for i := first + 1; i < end; i++ {
		if span(part(from, i+1).wrappedWidths(room)) > room {
			parts = append(parts, part(from, i))
			from = i
		}
	}
	return append(parts, part(from, end))
}

// need returns the width that the table takes if only a last column of text wraps.
func (t Table) need() int {
	widths := t.widths()
	if last := len(widths) - 1; last >= 0 && !t.Columns[last].Numeric {
		widths[last] = min(widths[last], max(proseWidth, t.longestWord(last)))
	}
	return span(widths)
}

// wrappedWidths returns the widths of the columns, with those of text narrowed towards a total of
// room: a last one down to proseWidth, and then whichever is the widest.
func (t Table) wrappedWidths(room int) []int {
	widths := t.widths()
	if excess := span(widths) - max(room, t.need()); excess > 0 {
		widths[len(widths)-1] -= excess
	}
	least := slices.Clone(widths)
	for i, c := range t.Columns {
		if !c.Numeric {
			least[i] = max(minWrappedWidth, len(indent)+t.longestWord(i))
		}
	}
	for span(widths) > room {
		widest := -1
		for i, w := range widths {
			if w > least[i] && (widest < 0 || w >= widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			break
		}
		widths[widest]--
	}
	return widths
}

// longestWord returns the width below which a column cannot wrap. It makes no room for a word that
// would take most of a line.
func (t Table) longestWord(column int) int {
	longest := 0
	for _, row := range t.withHeadings() {
		if column < len(row) && !IsSubheading(row) {
			for _, word := range wrap.Words(row[column]) {
				longest = max(longest, width(word))
			}
		}
	}
	return min(longest, MinTextWidth/2)
}

// span returns the width of some columns with the gap before each.
func span(widths []int) int {
	total := 0
	for _, w := range widths {
		total += columnGap + w
	}
	return total
}

// keep returns a copy of the table with the columns whose index is wanted.
func (t Table) keep(isWanted func(column int) bool) Table {
	kept := t
	kept.Columns = pick(t.Columns, isWanted)
	kept.Rows = slices.Clone(t.Rows)
	for i, row := range t.Rows {
		if !IsSubheading(row) {
			kept.Rows[i] = pick(row, isWanted)
		}
	}
	return kept
}

// pick returns the elements whose index is wanted.
func pick[T any](elements []T, isWanted func(int) bool) []T {
	var picked []T
	for i, e := range elements {
		if isWanted(i) {
			picked = append(picked, e)
		}
	}
	return picked
}
