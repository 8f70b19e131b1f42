package report

import (
	"slices"
	"strings"
	"unicode/utf8"

	"raftlab/bench/internal/analysis"
)

// missing is shown in place of a value that does not exist.
const missing = "–"

// columnGap is the number of spaces before each column of a table in the terminal.
const columnGap = 2

// maxReservedWidth is the most that a last column of text takes from the columns before it.
const maxReservedWidth = 42

// table is a table of plain strings, which is rendered both in the terminal and on the page.
type table struct {
	Title   string
	Rows    [][]string // a row with a single cell is a subheading for the rows below it
	Notes   []string   // each is shown on its own line below the table
	columns []tableColumn
	groups  []columnGroup // shown only in the terminal
}

// columnGroup is a heading above several columns. It extends to the next group.
type columnGroup struct {
	first   int // index of its first column
	heading string
}

type tableColumn struct {
	heading    string
	alignRight bool
	// stacked, if not nil, has the parts of the heading, which the terminal shows one below the other.
	stacked []string
}

// textColumns returns left-aligned columns.
func textColumns(headings ...string) []tableColumn {
	var columns []tableColumn
	for _, heading := range headings {
		columns = append(columns, tableColumn{heading: heading})
	}
	return columns
}

// numberColumns returns right-aligned columns.
func numberColumns(headings ...string) []tableColumn {
	columns := textColumns(headings...)
	for i := range columns {
		columns[i].alignRight = true
	}
	return columns
}

// resultTables returns the tables that suit the experiment: one change under several loads, a
// ranking of settings, or a comparison of stores. For any other experiment, and for rankings and
// stores while the run is in progress, it returns a table of up to maxVariants variants.
func (r *Report) resultTables(maxVariants int) []table {
	if r.Summary.Loads != nil {
		return []table{r.loadsTable()}
	}
	if r.Run.Tuning != nil {
		return []table{r.tuningTable()}
	}
	inProgress := r.Progress != nil
	var tables []table
	for i := range r.Summary.Results {
		result := &r.Summary.Results[i]
		canRank := result.Kind == analysis.Ranking || result.Kind == analysis.Inconclusive
		if canRank && r.Run.Experiment.OneAtATime && !inProgress {
			tables = append(tables, r.rankingTable(result))
		}
	}
	if r.Summary.Kind == analysis.StoresExperiment && !inProgress {
		tables = append(tables, r.storesTable())
	}
	if len(tables) == 0 && len(r.Summary.Results) > 0 {
		tables = append(tables, r.variantsTable(maxVariants))
	}
	return tables
}

// Headings returns the heading of each column.
func (t table) Headings() []string {
	var headings []string
	for _, c := range t.columns {
		headings = append(headings, c.heading)
	}
	return headings
}

// headingRows returns the headings as the terminal shows them, aligned at the bottom.
func (t *table) headingRows() [][]string {
	height := 1
	for _, c := range t.columns {
		height = max(height, len(c.stacked))
	}
	rows := make([][]string, height)
	for _, c := range t.columns {
		parts := c.stacked
		if len(parts) == 0 {
			parts = []string{c.heading}
		}
		for i, part := range append(make([]string, height-len(parts)), parts...) {
			rows[i] = append(rows[i], part)
		}
	}
	return rows
}

// IsNumber reports whether the column with the given index holds numbers, which are aligned right.
func (t table) IsNumber(column int) bool { return t.columns[column].alignRight }

func (t *table) addRow(cells ...string) { t.Rows = append(t.Rows, cells) }

func isSubheading(row []string) bool { return len(row) == 1 }

// widths returns the width of each column in characters. A subheading may span several columns.
func (t *table) widths() []int {
	widths := make([]int, len(t.columns))
	for _, row := range append(t.headingRows(), t.Rows...) {
		if isSubheading(row) {
			continue
		}
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(sanitize(cell)))
		}
	}
	return widths
}

// dropColumns removes the columns that have no values, and those that don't fit into the terminal.
// The columns with an index below required are never dropped for their width. Nor is a last column
// of text, which can wrap.
func (t *table) dropColumns(required int) {
	var keep []int
	total := len(indent)
	widths := t.widths()
	last := len(widths) - 1
	endsWithText := last >= required && !t.columns[last].alignRight
	if endsWithText {
		total += columnGap + min(widths[last], maxReservedWidth)
	}
	for i, width := range widths {
		hasValue := func(row []string) bool { return len(row) > i && row[i] != "" && row[i] != missing }
		fits := i < required || i == last && endsWithText || total+columnGap+width <= textWidth
		if fits && slices.ContainsFunc(t.Rows, hasValue) {
			keep = append(keep, i)
			total += columnGap + width
		}
	}
	t.columns = pick(t.columns, keep)
	for i, row := range t.Rows {
		if !isSubheading(row) {
			t.Rows[i] = pick(row, keep)
		}
	}
}

// moveSettingToHeading shortens a column whose cells all give a value of the same setting, such as
// "chunking=none": the setting becomes the heading, and the cells keep the values.
func (t *table) moveSettingToHeading(column int) {
	rows := slices.DeleteFunc(slices.Clone(t.Rows), isSubheading)
	if len(rows) == 0 {
		return
	}
	name, _, _ := strings.Cut(rows[0][column], "=")
	isOther := func(row []string) bool {
		return !strings.HasPrefix(row[column], name+"=") || strings.Count(row[column], "=") > 1
	}
	if slices.ContainsFunc(rows, isOther) {
		return
	}
	t.columns[column].heading = name
	for _, row := range rows {
		row[column] = strings.TrimPrefix(row[column], name+"=")
	}
}

// pick returns the elements at the given indexes.
func pick[T any](elements []T, indexes []int) []T {
	var picked []T
	for _, i := range indexes {
		picked = append(picked, elements[i])
	}
	return picked
}

// writeText writes the table with its title and notes for the terminal.
func (t *table) writeText(b *strings.Builder) {
	writeParagraph(b, "", t.Title)
	if len(t.Rows) > 0 {
		t.writeRows(b, indent)
	}
	for _, note := range t.Notes {
		writeParagraph(b, "", note)
	}
}

// writeRows writes the headings and the rows. Each line starts with margin and a column gap.
func (t *table) writeRows(b *strings.Builder, margin string) {
	widths := t.widths()
	if len(t.groups) > 0 {
		var line strings.Builder
		line.WriteString(margin)
		for _, group := range t.groups {
			start := len(margin) + columnGap
			for _, width := range widths[:group.first] {
				start += width + columnGap
			}
			padding := max(columnGap, start-utf8.RuneCountInString(line.String()))
			line.WriteString(strings.Repeat(" ", padding) + sanitize(group.heading))
		}
		b.WriteString(line.String() + "\n")
	}
	for _, row := range append(t.headingRows(), t.Rows...) {
		t.writeRow(b, margin, row, widths)
	}
}

// writeRow writes one aligned row. If the last column holds text, it wraps within that column.
func (t *table) writeRow(b *strings.Builder, margin string, row []string, widths []int) {
	gap := strings.Repeat(" ", columnGap)
	if isSubheading(row) {
		b.WriteString(margin + gap + sanitize(row[0]) + "\n")
		return
	}
	var line strings.Builder
	line.WriteString(margin)
	for i, cell := range row {
		cell = sanitize(cell)
		padding := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell))
		switch {
		case t.columns[i].alignRight:
			line.WriteString(gap + padding + cell)
		case i < len(row)-1:
			line.WriteString(gap + cell + padding)
		default:
			writeWrapped(b, line.String()+gap, cell)
			return
		}
	}
	b.WriteString(strings.TrimRight(line.String(), " ") + "\n")
}
