package doc

import (
	_ "embed" // for the templates and the style sheet
	"html/template"
	"io"
	"reflect"
	"regexp"
	"strings"

	"raftlab/internal/printable"
)

// unavailable stands in for the empty value of a property.
const unavailable = "unavailable"

//go:embed page.gohtml
var pageTemplates string

// stylesheet is the CSS of every page.
//
//go:embed style.css
var stylesheet string

// templates has the template "page", and one for each type of block, under the name of that type.
var templates = template.New("page")

func init() { //nolint:gochecknoinits // the templates and blocksHTML refer to each other
	template.Must(templates.Funcs(template.FuncMap{
		"one":            blocksHTML,
		"all":            func(blocks []Block) (template.HTML, error) { return blocksHTML(blocks...) },
		"shown":          func(blocks []Block) []Block { return shown(blocks, Full) },
		"stylesheet":     func() template.CSS { return template.CSS(stylesheet) }, //nolint:gosec // embedded
		"splitAtLink":    splitAtLink,
		"wholeFlags":     wholeFlags,
		"barLength":      barLength,
		"hasBars":        Table.hasBars,
		"verdictOf":      Table.verdictOf,
		"withoutDetails": Table.withoutDetails,
		"isAlert":        func(n Note) bool { return n.Severity == Alert },
		"isBanner":       func(n Note) bool { return n.Severity >= Warning },
		"unavailable":    func() string { return unavailable },
	}).Parse(pageTemplates))
}

// WriteHTML writes the full form of the document as one self-contained page without scripts. If it
// fails, part of the page may have been written.
func (d Document) WriteHTML(w io.Writer) error {
	var page strings.Builder
	if err := templates.Execute(&page, d); err != nil {
		return err
	}
	_, err := io.WriteString(w, printable.Text(page.String())) // the page may go to a terminal
	return err
}

// blocksHTML renders the full form of some blocks, for use within a page.
func blocksHTML(blocks ...Block) (template.HTML, error) {
	var out strings.Builder
	for _, b := range shown(blocks, Full) {
		if err := templates.ExecuteTemplate(&out, reflect.TypeOf(b).Name(), b); err != nil {
			return "", err
		}
		out.WriteString("\n")
	}
	return template.HTML(out.String()), nil //nolint:gosec // the output of templates
}

// splitAtLink returns the text before and after a paragraph's link, or nil if it has none.
func splitAtLink(p Paragraph) []string {
	before, after, found := strings.Cut(p.Text, p.LinkText)
	if p.Link == "" || !found {
		return nil
	}
	return []string{before, after}
}

// flagAndValue matches a flag of a command, and the word that follows it unless that is another flag.
var flagAndValue = regexp.MustCompile(`\B--[a-z]\S*(?: [^-\s]\S*)?`)

// wholeFlags escapes a text, and marks its flags so that they stay on one line. A browser would break them at any
// hyphen, and no style turns that off.
func wholeFlags(text string) template.HTML {
	marked := flagAndValue.ReplaceAllString(template.HTMLEscapeString(text), `<span class="flag">$0</span>`)
	return template.HTML(marked) //nolint:gosec // the text has been escaped
}
