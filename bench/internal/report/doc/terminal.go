package doc

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"raftlab/internal/printable"
)

// TextWidth is the number of characters at which the terminal's text wraps.
const TextWidth = 100

const (
	// indent is one level of indentation.
	indent = "  "
	// columnGap is the number of spaces before each column of a table.
	columnGap = 2
	// minCompactLabelWidth keeps the commands of a compact document in the same column.
	minCompactLabelWidth = 7
	// alignedNameWidth keeps the values of all Aligned properties in the same column.
	alignedNameWidth = 11
)

// conclusionMark and terminalMarks precede the text of conclusions and notes.
const conclusionMark = "=>"

var terminalMarks = map[Severity]string{Passed: "✓", Warning: "!", Alert: "!!"}

// WriteText writes the brief form of the document for a terminal. It replaces control characters,
// and fails only if w does.
func (d Document) WriteText(w io.Writer) error {
	_, err := io.WriteString(w, d.Text())
	return err
}

// Text returns what [Document.WriteText] writes.
func (d Document) Text() string {
	t := terminal{compact: d.Compact, margin: indent}
	if d.Compact {
		t.margin = ""
	}
	for _, b := range shown(d.Preface, Brief) {
		if p, ok := b.(Paragraph); ok {
			t.line(printable.Line(p.Text))
		} else {
			t.block(b)
		}
	}
	if d.Title != "" {
		t.line(printable.Line(d.Title))
	}
	t.blocks(d.Intro)
	for _, s := range d.Sections {
		if !s.isEmpty(Brief) {
			t.topSection(s)
		}
	}
	return t.out.String()
}

// terminal renders blocks as text.
type terminal struct {
	out     strings.Builder
	compact bool
	margin  string // precedes marks and commands; all other text is indented once more
}

func (t *terminal) line(text string) { t.out.WriteString(text + "\n") }

// separate writes the blank line before a section.
func (t *terminal) separate(s Section) {
	if !s.Attached && t.out.Len() > 0 {
		t.line("")
	}
}

// topSection writes a section of the document, whose title is not indented.
func (t *terminal) topSection(s Section) {
	t.separate(s)
	blocks := shown(s.Blocks, Brief)
	if table, ok := blocks[0].(Table); ok && t.compact && s.Subtitle == "" {
		s.Subtitle = table.Title
		table.Title = ""
		blocks[0] = table
	}
	switch title := printable.Line(s.visibleTitle()); {
	case title != "" && s.Subtitle != "":
		t.wrap(title+"   ", s.Subtitle)
	case title != "":
		t.line(title)
	}
	t.blocks(blocks)
}

func (t *terminal) blocks(blocks []Block) {
	for _, b := range shown(blocks, Brief) {
		t.block(b)
	}
}

func (t *terminal) block(b Block) {
	switch b := b.(type) {
	case Section:
		t.separate(b)
		t.paragraph("", join(": ", b.visibleTitle(), b.Subtitle))
		t.blocks(b.Blocks)
	case Paragraph:
		t.paragraph("", b.Text)
	case Conclusions:
		for _, c := range b {
			if heading := c.heading(); heading != "" {
				t.wrap(t.margin, heading+":")
			}
			t.paragraph(conclusionMark, c.Text)
		}
	case Note:
		t.paragraph(terminalMarks[b.Severity], join(" ", b.Label, b.Text))
		for _, item := range b.Items {
			t.paragraph(terminalMarks[b.Severity], item)
		}
	case Properties:
		t.paragraph("", b.Title)
		for _, p := range b.Items {
			value := join(" ", cmp.Or(p.Value, unavailable), p.Range)
			if b.Layout == Aligned {
				t.wrap(fmt.Sprintf("%s%-*s  ", t.margin, alignedNameWidth, printable.Line(p.Name)), value)
			} else {
				t.paragraph("", p.Name+": "+value)
			}
		}
	case Commands:
		t.commands(b)
	case Code:
		for line := range strings.Lines(string(b)) {
			t.line(t.margin + indent + indent + printable.Line(strings.TrimSuffix(line, "\n")))
		}
	case Table:
		t.table(b)
	case ExpandableTable:
		t.table(b.plain())
	case Charts:
		for _, figure := range b {
			title, takeaway := figure.Summary()
			t.paragraph("", join(": ", title, takeaway))
		}
	case Columns:
		t.blocks(b.Blocks)
	case Fold:
		t.paragraph("", b.Title)
		t.blocks(b.Blocks)
	}
}

// paragraph writes text after a mark of up to two characters. It writes nothing if the text is
// empty. Unmarked text lines up with the tables.
func (t *terminal) paragraph(mark, text string) {
	switch {
	case text == "":
	case mark != "" && t.compact:
		t.wrap(mark+" ", text)
	default:
		t.wrap(fmt.Sprintf("%s%-*s", t.margin, len(indent)+min(len(mark), 1), mark), text)
	}
}

// wrap writes text after a prefix, and wraps it at TextWidth. Continuation lines are indented by the
// width of the prefix.
func (t *terminal) wrap(prefix, text string) {
	line := prefix
	for i, word := range unbreakable.FindAllString(printable.Line(text), -1) {
		switch {
		case i == 0:
			line += word
		case width(line)+1+width(word) <= TextWidth:
			line += " " + word
		default:
			t.line(line)
			line = spaces(width(prefix)) + word
		}
	}
	t.line(strings.TrimRight(line, " "))
}

// unbreakable matches the units that line wrapping keeps together: an interval such as
// [-88%, -85%], a number with its unit, or else a word.
var unbreakable = regexp.MustCompile(`\[[^\[\]]{1,24}\]\S*|\S*\d (?:[nµm]?s|ops/s|MB/s|[KMG]iB)\b\S*|\S+`)

func (t *terminal) commands(list Commands) {
	t.paragraph("", list.Title)
	labelWidth := 0
	if t.compact {
		labelWidth = minCompactLabelWidth
	}
	for _, c := range list.Items {
		labelWidth = max(labelWidth, width(c.Purpose))
	}
	for _, c := range list.Items {
		label := fmt.Sprintf("%s%-*s  ", t.margin, labelWidth, printable.Line(c.Purpose))
		rest, canBreak := strings.CutPrefix(c.Line, c.BreakAfter+" ")
		if c.BreakAfter != "" && canBreak && width(label+c.Line) > TextWidth {
			t.line(label + printable.Line(c.BreakAfter) + ` \`)
			t.line(t.margin + indent + printable.Line(rest))
		} else {
			t.line(label + printable.Line(c.Line))
		}
	}
}

func (t *terminal) table(table Table) {
	t.paragraph("", table.Title)
	if len(table.Rows) > 0 {
		widths := table.widths()
		t.columnGroups(table.Groups, widths)
		for _, row := range append(table.headingRows(), table.Rows...) {
			t.row(row, table.Columns, widths)
		}
	}
	for _, note := range table.Notes {
		t.paragraph("", note)
	}
}

func (t *terminal) columnGroups(groups []ColumnGroup, widths []int) {
	if len(groups) == 0 {
		return
	}
	var line strings.Builder
	line.WriteString(t.margin)
	for _, group := range groups {
		start := len(t.margin) + columnGap
		for _, w := range widths[:group.First] {
			start += w + columnGap
		}
		line.WriteString(spaces(max(columnGap, start-width(line.String()))) + printable.Line(group.Heading))
	}
	t.line(line.String())
}

// row writes one aligned row. If the last column holds text, it wraps within that column.
func (t *terminal) row(cells []string, columns []Column, widths []int) {
	gap := spaces(columnGap)
	if IsSubheading(cells) {
		t.line(t.margin + gap + printable.Line(cells[0]))
		return
	}
	var line strings.Builder
	line.WriteString(t.margin)
	for i, cell := range cells {
		padding := spaces(widths[i] - width(cell))
		switch {
		case columns[i].Numeric:
			line.WriteString(gap + padding + printable.Line(cell))
		case i < len(cells)-1:
			line.WriteString(gap + printable.Line(cell) + padding)
		default:
			t.wrap(line.String()+gap, cell)
			return
		}
	}
	t.line(strings.TrimRight(line.String(), " "))
}

// headingRows returns the headings as the terminal shows them, aligned at the bottom.
func (t Table) headingRows() [][]string {
	height := 1
	for _, c := range t.Columns {
		height = max(height, len(c.Stacked))
	}
	rows := make([][]string, height)
	for _, c := range t.Columns {
		parts := c.Stacked
		if len(parts) == 0 {
			parts = []string{c.Heading}
		}
		for i, part := range append(make([]string, height-len(parts)), parts...) {
			rows[i] = append(rows[i], part)
		}
	}
	return rows
}

// widths returns the width of each column in characters. A subheading may span several columns.
func (t Table) widths() []int {
	widths := make([]int, len(t.Columns))
	for _, row := range append(t.headingRows(), t.Rows...) {
		if IsSubheading(row) {
			continue
		}
		for i, cell := range row {
			widths[i] = max(widths[i], width(cell))
		}
	}
	return widths
}

// width returns the number of characters of a text, which printable.Line does not change.
func width(text string) int { return utf8.RuneCountInString(text) }

func spaces(n int) string { return strings.Repeat(" ", n) }
