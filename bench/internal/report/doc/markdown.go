package doc

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"

	"raftlab/internal/printable"
)

// markdownMarks precede the items of notes.
var markdownMarks = map[Severity]string{Passed: "✓", Warning: "⚠️", Alert: "❌"}

// Images are charts as SVG files, which only Markdown with a [Gallery] shows.
type Images []Image

func (i Images) isEmpty(form Detail) bool { return form == Full || len(i) == 0 }

// Image is a chart as a file.
type Image struct {
	// Name says what kind of chart it is. It must be fit for a file name and a URL.
	Name  string
	Title string
	// Draw writes the SVG. It may fail only if the writer does.
	Draw func(io.Writer) error
}

// Gallery collects the images of a Markdown text.
type Gallery struct {
	// Path returns where the image with a name goes, relative to the text and without an extension. Further images
	// with the same path get the suffixes -2, -3 and so on.
	Path func(name string) string
	// Files has the content of each image that was embedded so far, by its path.
	Files map[string]string
}

// WriteMarkdown writes the brief form of the document as GitHub Flavored Markdown, for example for
// the summary of a pull request. The output has no links, images or HTML, whatever the text of the
// document; see [EscapeMarkdown]. It has no absolute paths either. It fails only if w does.
func (d Document) WriteMarkdown(w io.Writer) error {
	_, err := io.WriteString(w, d.Markdown(nil))
	return err
}

// Markdown returns the text of [Document.WriteMarkdown]. If g is not nil, it also embeds the [Images], and adds
// their files to g.
func (d Document) Markdown(g *Gallery) string {
	m := markdown{gallery: g}
	m.blocks(d.Preface, 2)
	m.heading(1, d.Title)
	m.blocks(d.Intro, 2)
	for i, s := range shown(Blocks(d.Sections), Brief) {
		if i > 0 && s.(Section).visibleTitle() == "" { // it would seem to continue the one before it
			m.add("---")
		}
		m.block(s, 2)
		m.dropIfLast("---")
	}
	// The output is often appended to a file, whose last paragraph must not continue.
	return "\n" + m.finish() + "\n"
}

// Markdown is like [Document.Markdown] for blocks within another Markdown document. Their headings are of the third
// level, and the result does not end with a newline.
func Markdown(g *Gallery, blocks ...Block) string {
	m := markdown{gallery: g}
	m.blocks(blocks, 3)
	return m.finish()
}

// markdown renders blocks as a list of Markdown blocks.
type markdown struct {
	parts   []string
	gallery *Gallery // nil to omit the images
}

// finish returns the text. It shortens the absolute paths in it, and to the same names those in the images.
func (m *markdown) finish() string {
	text := strings.Join(m.parts, "\n\n")
	shorten := pathShortener(text)
	if m.gallery != nil {
		for file, svg := range m.gallery.Files {
			m.gallery.Files[file] = shorten(svg)
		}
	}
	return shorten(text)
}

// add appends a Markdown block that consists of the given lines, if there are any.
func (m *markdown) add(lines ...string) {
	if text := strings.Join(lines, "\n"); text != "" {
		m.parts = append(m.parts, text)
	}
}

// dropIfLast removes a heading or a rule that nothing has followed, because Markdown omits some blocks.
func (m *markdown) dropIfLast(part string) {
	if last := len(m.parts) - 1; last >= 0 && m.parts[last] == part {
		m.parts = m.parts[:last]
	}
}

func (m *markdown) images(images Images) {
	g := m.gallery
	if g == nil {
		return
	}
	if g.Files == nil {
		g.Files = map[string]string{}
	}
	for _, image := range images {
		file := g.Path(image.Name) + ".svg"
		for n := 2; g.Files[file] != ""; n++ {
			file = fmt.Sprintf("%s-%d.svg", g.Path(image.Name), n)
		}
		var svg strings.Builder
		_ = image.Draw(&svg) // a builder cannot fail
		g.Files[file] = printable.Text(svg.String())
		m.add("![" + EscapeMarkdown(withoutBrackets.Replace(image.Title)) + "](" + file + ")")
	}
}

// withoutBrackets keeps a title from ending the description of its image.
var withoutBrackets = strings.NewReplacer("[", "(", "]", ")")

func (m *markdown) heading(level int, title string) {
	const maxLevel = 6
	if title != "" {
		m.add(strings.Repeat("#", min(level, maxLevel)) + " " + EscapeMarkdown(title))
	}
}

// blocks appends blocks whose titles become headings of the given level.
func (m *markdown) blocks(blocks []Block, level int) {
	for _, b := range shown(blocks, Brief) {
		m.block(b, level)
	}
}

func (m *markdown) block(b Block, level int) {
	switch b := b.(type) {
	case Section:
		m.section(b.visibleTitle(), append(Paragraphs(b.Subtitle), b.Blocks...), level)
	case Paragraph:
		m.add(escapeLine(b.Text))
	case Conclusions:
		for _, c := range b {
			statement := join(" ", c.Text, join(" ", c.Remarks...), join(" ", c.Exceptions...))
			m.add("> " + escapeLine(join(": ", join("; ", c.Conditions...), statement)))
			if c.Command != "" {
				m.code(printable.Line(c.Command))
			}
		}
	case Note:
		var items []string
		for _, item := range append([]string{join(" ", b.Label, b.Text)}, b.Items...) {
			if item != "" {
				items = append(items, "- "+escapeLine(join(" ", markdownMarks[b.Severity], item)))
			}
		}
		m.list(items)
	case Properties:
		m.heading(level, b.Title)
		var items []string
		for _, p := range b.Items {
			items = append(items, "- "+escapeLine(p.Name+": "+join(" ", cmp.Or(p.Value, unavailable), p.Range)))
		}
		m.list(items)
	case Commands:
		m.heading(level, b.Title)
		var items []string
		for _, c := range b.Items {
			if !c.Local {
				label := strings.TrimSuffix(c.Purpose, ":") + ":"
				items = append(items, "- "+escapeLine(label)+" "+codeSpan(printable.Line(c.Line)))
			}
		}
		m.list(items)
	case Table:
		m.table(b, level)
	case Images:
		m.images(b)
	}
}

func (m *markdown) section(title string, blocks []Block, level int) {
	if title == "" {
		m.blocks(blocks, level)
		return
	}
	m.heading(level, title)
	heading := m.parts[len(m.parts)-1]
	m.blocks(blocks, level+1)
	m.dropIfLast(heading)
}

// list appends list items. They continue a list that precedes them, which would otherwise be
// rendered with a paragraph for each item.
func (m *markdown) list(items []string) {
	if last := len(m.parts) - 1; last >= 0 && len(items) > 0 && strings.HasPrefix(m.parts[last], "- ") {
		m.parts[last] += "\n" + strings.Join(items, "\n")
		return
	}
	m.add(items...)
}

// code appends a code block with one line of text, whose fence is longer than any in the text.
func (m *markdown) code(line string) {
	fence := backticksAround(line, 3)
	m.add(fence, line, fence)
}

// table appends a table without the columns that have no values.
func (m *markdown) table(t Table, level int) {
	m.heading(level, t.Title)
	var alignments []string
	for i, c := range t.Columns {
		if !t.hasValues(i) {
			continue
		}
		alignment := "---"
		if c.Numeric {
			alignment = "--:"
		}
		alignments = append(alignments, alignment)
	}

	if len(alignments) > 0 {
		formatRow := func(cells []string) string { return "| " + strings.Join(cells, " | ") + " |" }
		escapeRow := func(row []string) []string {
			cells := pick(row, t.hasValues)
			for i, cell := range cells {
				cells[i] = EscapeMarkdown(cell)
			}
			return cells
		}
		lines := []string{formatRow(escapeRow(t.Headings())), formatRow(alignments)}
		for _, row := range t.Rows {
			if !IsSubheading(row) {
				lines = append(lines, formatRow(escapeRow(row)))
			} else if subheading := strings.TrimSpace(EscapeMarkdown(row[0])); subheading != "" {
				cells := make([]string, len(alignments))
				cells[0] = "**" + subheading + "**"
				lines = append(lines, formatRow(cells))
			}
		}
		m.add(lines...)
	}
	m.blocks(Paragraphs(t.Notes...), level)
}

// markupEscaper escapes the characters that would start markup. Brackets are common in intervals,
// and form a link only if a parenthesis follows them, because escapeLine prevents definitions.
var markupEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "_", `\_`, "~", `\~`, "<", "&lt;", "](", `]\(`)

// activeWord matches what GitHub turns into a link, a mention, a reference to an issue, an emoji, a
// formula or another character. It does so for some of them even if they are escaped, but never in
// code. A backtick could end such code.
var activeWord = regexp.MustCompile("(?i)[@#$&`]|://|www\\.|mailto:|xmpp:|gh-\\d|:[\\w+-]+:")

// settingPattern matches name=value or --name=value, and a list of them that is separated by slashes. A match
// has none of the characters that markupEscaper escapes.
var settingPattern = regexp.MustCompile(`(?:^--|\b)[a-z][a-z\d-]*=[\pL\d]+(?:[.,/=-]+[\pL\d]+)*`)

// wordPattern matches the text between spaces and the bars that would end a table cell.
var wordPattern = regexp.MustCompile(`[^ |]+`)

// EscapeMarkdown converts plain text to Markdown for use within a line or a table cell. Settings
// of the form name=value are formatted as code. So are words that would have an effect otherwise,
// such as URLs and @mentions.
func EscapeMarkdown(text string) string {
	escaped := wordPattern.ReplaceAllStringFunc(printable.Line(text), func(word string) string {
		if activeWord.MatchString(word) {
			return codeSpan(word)
		}
		return settingPattern.ReplaceAllString(markupEscaper.Replace(word), "`$0`")
	})
	return strings.ReplaceAll(escaped, "|", `\|`)
}

// blockStart matches the start of a line, up to a character that would make it a list item, a
// quote, a rule, the definition of a link or the like.
var blockStart = regexp.MustCompile(`^([-+=>\[])|^(\d+)([.)](?: |$))`)

// escapeLine is like EscapeMarkdown for text at the start of a line.
func escapeLine(text string) string {
	return blockStart.ReplaceAllString(strings.TrimSpace(EscapeMarkdown(text)), `$2\$1$3`)
}

// codeSpan formats one line of text as code.
func codeSpan(text string) string {
	delimiter := backticksAround(text, 1)
	if len(delimiter) > 1 {
		text = " " + text + " "
	}
	return delimiter + text + delimiter
}

// backticksAround returns a run of at least n backticks that does not occur in text.
func backticksAround(text string, n int) string {
	run := 0
	for _, c := range text {
		run++
		if c != '`' {
			run = 0
		}
		n = max(n, run+1)
	}
	return strings.Repeat("`", n)
}
