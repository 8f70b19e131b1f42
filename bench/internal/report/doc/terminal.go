package doc

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"raftlab/internal/printable"
	"raftlab/internal/wrap"
)

// Widths of the terminal's text, in characters.
const (
	// TextWidth is the most that prose takes. Tables keep to it if the output is not a terminal.
	TextWidth = 100
	// MinTextWidth is the width of the narrowest terminal that the layout follows.
	MinTextWidth = 80
)

const (
	// indent is one level of indentation.
	indent = "  "
	// subtitleGap separates a title from a subtitle on the same line.
	subtitleGap = "   "
	// columnGap is the number of spaces before each column of a table.
	columnGap = 2
	// maxHeadingWidth is the width at which a heading wraps, unless the cells of its column are wider.
	maxHeadingWidth = 34
	// minCompactLabelWidth keeps the commands of a compact document in the same column.
	minCompactLabelWidth = 7
	// alignedNameWidth keeps the values of all Aligned properties in the same column.
	alignedNameWidth = 11
)

// conclusionMark and terminalMarks precede the text of conclusions and notes.
const conclusionMark = "=>"

var terminalMarks = map[Severity]string{Passed: "✓", Warning: "!", Alert: "!!"}

// WriteText writes the brief form of the document as text, which fits w if that is a terminal. It
// replaces control characters, and fails only if w does.
func (d Document) WriteText(w io.Writer) error { return NewPrinter(w).Print(d) }

// Printer writes the text of a document that may grow at its end. It is not safe for concurrent use.
type Printer struct {
	out     io.Writer
	hasBold bool
	width   int // fixed, so that resizing the terminal does not change what has been printed
	printed string
}

// NewPrinter returns a Printer for w. On a terminal, conclusions are bold, unless NO_COLOR is set.
func NewPrinter(w io.Writer) *Printer {
	p := &Printer{out: w, width: wrap.Width(w)}
	if file := printable.Terminal(w); file != nil && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" {
		p.out = file
		p.hasBold = true
	}
	return p
}

// Print writes what d has gained since the last call. It fails only if the output does.
func (p *Printer) Print(d Document) error {
	text := d.text(p.width, p.hasBold)
	_, err := io.WriteString(p.out, strings.TrimPrefix(text, p.printed))
	p.printed = text
	return err
}

// Text returns what [Document.WriteText] writes to a file or a pipe, where each command and each
// heading stays on one line.
func (d Document) Text() string { return d.TextFor(0) }

// TextFor returns what [Document.WriteText] writes to an output of the given [wrap.Width], without bold text.
func (d Document) TextFor(width int) string { return d.text(width, false) }

func (d Document) text(width int, hasBold bool) string {
	t := terminal{compact: d.Compact, hasBold: hasBold, margin: indent}
	if width > 0 {
		t.width = max(width, MinTextWidth)
	}
	if d.Compact {
		t.margin = ""
	}
	for _, b := range shown(d.Preface, Brief) {
		if p, ok := b.(Paragraph); ok {
			t.heading(p.Text)
		} else {
			t.block(b)
		}
	}
	if d.Title != "" {
		t.heading(d.Title)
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
	hasBold bool   // the output takes escape codes
	isBold  bool   // the current paragraph stands out
	width   int    // 0 if the output is not a terminal
	margin  string // precedes marks and commands; all other text is indented once more
}

func (t *terminal) line(text string) {
	if t.isBold {
		text = "\x1b[1m" + text + "\x1b[0m"
	}
	t.out.WriteString(text + "\n")
}

func (t *terminal) heading(text string) { t.line(wrap.Lines(printable.Line(text), t.width)) }

// separate writes the blank line before a section.
func (t *terminal) separate(s Section) {
	if !s.Attached && t.out.Len() > 0 {
		t.line("")
	}
}

// topSection writes a section of the document, whose title is not indented.
func (t *terminal) topSection(s Section) {
	t.separate(s)
	switch title := printable.Line(s.visibleTitle()); {
	case title == "":
	case s.Subtitle != "" && width(title+subtitleGap+s.Subtitle) <= t.textWidth():
		t.line(title + subtitleGap + printable.Line(s.Subtitle))
	default:
		t.heading(title)
		t.paragraph("", s.Subtitle)
	}
	t.blocks(s.Blocks)
}

func (t *terminal) blocks(blocks []Block) {
	var followsTable bool
	for _, b := range shown(blocks, Brief) {
		_, isTable := b.(Table)
		if isTable && followsTable { // or its headings would look like a row
			t.line("")
		}
		t.block(b)
		followsTable = isTable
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
			t.isBold = t.hasBold
			t.paragraph(conclusionMark, c.Text)
			t.isBold = false
			for _, remark := range slices.Concat(c.Remarks, c.Exceptions) {
				t.paragraph(strings.Repeat(" ", len(conclusionMark)), remark)
			}
			if c.Command != "" {
				margin := t.margin + strings.Repeat(" ", len(conclusionMark))
				t.line(wrap.Command(margin, margin+indent, printable.Line(c.Command), t.width))
			}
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
	case Table:
		t.table(b)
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

// wrap writes prose after a prefix. Continuation lines are indented by the width of the prefix.
func (t *terminal) wrap(prefix, text string) {
	t.line(wrap.Text(prefix, printable.Line(text), t.textWidth()))
}

// textWidth returns the width at which prose wraps.
func (t *terminal) textWidth() int { return min(cmp.Or(t.width, TextWidth), TextWidth) }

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
		t.line(wrap.Command(label, t.margin+indent, printable.Line(c.Line), t.width))
	}
}

func (t *terminal) table(table Table) {
	t.paragraph("", table.Title)
	if len(table.Rows) > 0 {
		room := cmp.Or(t.width, TextWidth) - len(t.margin)
		for i, part := range table.fit(room) {
			if i > 0 {
				t.line("")
			}
			widths := part.wrappedWidths(room)
			for _, row := range part.withHeadings() {
				t.row(row, part.Columns, widths)
			}
		}
	}
	for _, note := range table.Notes {
		t.paragraph("", note)
	}
}

// row writes one aligned row. Text wraps within its column. After a word that is too long for that,
// the row continues on the next line.
func (t *terminal) row(cells []string, columns []Column, widths []int) {
	gap := spaces(columnGap)
	if IsSubheading(cells) {
		t.heading(t.margin + gap + cells[0])
		return
	}
	var lines []string
	top := 0 // the line on which the next cell starts
	for i, cell := range cells {
		cell = printable.Line(cell)
		if i < len(cells)-1 { // the indentation tells the rest of a name from the next row
			cell = wrap.Lines(cell, widths[i])
		} else if width(cell) > widths[i] {
			cell = wrap.Text("", cell, widths[i])
		}
		j := top
		for part := range strings.SplitSeq(cell, "\n") {
			if j == len(lines) {
				lines = append(lines, "")
			}
			start := span(widths[:i]) + columnGap
			if columns[i].Numeric {
				start += widths[i] - width(part)
			}
			lines[j] += spaces(max(0, start-width(lines[j]))) + part
			j++
			if width(part) > widths[i] {
				top = j
			}
		}
	}
	for _, line := range lines {
		t.line(strings.TrimRight(t.margin+line, " "))
	}
}

// withHeadings returns the rows, after one with the headings.
func (t Table) withHeadings() [][]string { return append([][]string{t.Headings()}, t.Rows...) }

// widths returns the width of each column in characters. A subheading may span several columns.
func (t Table) widths() []int {
	widths := make([]int, len(t.Columns))
	for i, c := range t.Columns {
		widths[i] = min(width(c.Heading), max(maxHeadingWidth, t.longestWord(i)))
	}
	for _, row := range t.Rows {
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
