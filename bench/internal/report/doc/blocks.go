package doc

import (
	"html/template"

	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// Block is a part of a section. The types of this package that implement it are used as values, not
// as pointers.
type Block interface {
	// isEmpty reports whether the block has nothing to show in the brief or the full form.
	isEmpty(form Detail) bool
}

// Tone says how a text stands out on a page. The other formats ignore it.
type Tone string

// The tones, whose values are CSS classes. The zero Tone is that of normal text.
const (
	Soft     Tone = "soft"        // secondary information
	OnScreen Tone = "soft screen" // like Soft, but not printed
	Bad      Tone = "bad"         // a failure
	Better   Tone = "better"      // a change for the better
	Worse    Tone = "worse"       // a change for the worse
)

// Paragraph is running text.
type Paragraph struct {
	Text string
	Tone Tone
	// Link is a URL. On a page, the first occurrence of LinkText in Text leads to it.
	Link, LinkText string
}

func (p Paragraph) isEmpty(Detail) bool { return p.Text == "" }

// Paragraphs returns a plain paragraph for each text.
func Paragraphs(texts ...string) []Block {
	var blocks []Block
	for _, text := range texts {
		blocks = append(blocks, Paragraph{Text: text})
	}
	return blocks
}

// Stats are the large numbers that a page leads with. The other formats omit them.
type Stats []Stat

func (s Stats) isEmpty(form Detail) bool { return form != Full || len(s.Shown()) == 0 }

// Shown returns those that have a value, in a new slice.
func (s Stats) Shown() Stats {
	return xslices.Filter(s, func(stat Stat) bool { return stat.Value != "" })
}

// Stat is a large number.
type Stat struct {
	Name    string // what was measured
	Value   string
	Unit    string // follows the value in smaller type
	Subject string // what the value applies to
	Detail  string // such as an interval
	Tone    Tone
}

// Conclusions are the statements that a document leads with.
type Conclusions []Conclusion

func (c Conclusions) isEmpty(Detail) bool { return len(c) == 0 }

// Conclusion is a statement with the conditions under which it holds.
type Conclusion struct {
	Conditions []string // empty if it always holds
	Text       string
	Remarks    []string // qualify Text, each in a paragraph of its own
	Exceptions []string // follow the remarks, and say when another statement takes the place of Text
	Command    string   // follows the remarks, in a form that can be pasted
	Reasons    []string // shown only on a page, on demand
}

// String returns the conclusion as a single line, without its reasons.
func (c Conclusion) String() string { return join(": ", c.heading(), c.Statement()) }

// Statement returns the text, followed by the remarks, the exceptions and the command.
func (c Conclusion) Statement() string {
	return join(" ", c.Text, join(" ", c.Remarks...), join(" ", c.Exceptions...), c.Command)
}

// heading lists the first few conditions, each of which may contain commas.
func (c Conclusion) heading() string {
	const maxListed = 2
	if omitted := len(c.Conditions) - maxListed; omitted > 0 {
		return join("; ", c.Conditions[:maxListed]...) + "; and " + humanize.Plural(omitted, "more group")
	}
	return join("; ", c.Conditions...)
}

// Severity is the kind of a [Note].
type Severity int

// The severities. A page highlights warnings and alerts.
const (
	Info    Severity = iota
	Passed           // a check that found nothing wrong
	Warning          // something that limits the results
	Alert            // something that invalidates them
)

// Note is a remark or a list of remarks, marked by their severity.
type Note struct {
	Severity Severity
	Label    string // emphasized, before Text
	Text     string
	Items    []string
}

func (n Note) isEmpty(Detail) bool { return n.Text == "" && len(n.Items) == 0 }

// Property is a labeled value.
type Property struct {
	Name  string
	Value string
	// The other fields have an effect only on a page.
	Hint  string // explains the name in a tooltip
	Range string // the interval of the value
	Tone  Tone
	Link  string // the URL to which the value leads
}

// PropertyLayout is the arrangement of [Properties] on a page.
type PropertyLayout string

// The layouts, whose values are CSS classes. The zero PropertyLayout is a column of numbers.
const (
	Inline      PropertyLayout = "properties"          // side by side
	Prominent   PropertyLayout = "properties progress" // side by side, in large type
	Definitions PropertyLayout = "glossary"            // terms with their explanations
	Legend      PropertyLayout = "glossary soft"       // the same, as secondary information
	Aligned     PropertyLayout = "glossary aligned"    // like Definitions, and in two columns in the terminal too
)

// Properties is a list of labeled values. An empty value is shown as "unavailable".
type Properties struct {
	Title  string
	Layout PropertyLayout
	Items  []Property
}

func (p Properties) isEmpty(Detail) bool { return len(p.Items) == 0 }

// Command is a shell command with its purpose.
type Command struct {
	Purpose string
	Line    string
	// Local marks a command that opens a file of this machine. Markdown omits it, because it is read elsewhere.
	Local bool
}

// Commands is a list of commands that work when pasted.
type Commands struct {
	Title string
	Items []Command
}

func (c Commands) isEmpty(Detail) bool { return len(c.Items) == 0 }

// Code is text that a page shows as it is. The other formats omit it.
type Code string

func (c Code) isEmpty(form Detail) bool { return form != Full || c == "" }

// Figure is a chart. Package chart has the implementations.
type Figure interface {
	// HTML returns the chart as a figure element. It must escape all text.
	HTML() template.HTML
}

// Charts are figures that a page arranges in a grid. The other formats omit them.
type Charts []Figure

func (c Charts) isEmpty(form Detail) bool { return form != Full || len(c) == 0 }

// Columns are blocks that a page shows side by side if it has the room. The other formats omit them.
type Columns struct {
	// Wide makes the columns as wide as charts.
	Wide   bool
	Blocks []Block
}

func (c Columns) isEmpty(form Detail) bool { return form != Full || len(shown(c.Blocks, form)) == 0 }

// Fold holds blocks that a page shows on demand. The other formats omit them.
type Fold struct {
	Title string
	// Open shows the blocks from the start, and Highlight sets them off like a warning.
	Open, Highlight bool
	Blocks          []Block
}

func (f Fold) isEmpty(form Detail) bool { return form != Full || len(shown(f.Blocks, form)) == 0 }
