// Package doc is a document model with renderers for the terminal, Markdown and HTML.
//
// A [Document] is a list of sections, and a [Section] is a list of blocks: paragraphs, notes,
// tables, properties, charts, commands and so on. Every renderer can show the text, the tables
// and the commands, so a section appears in all formats unless its [Detail] restricts it.
// Empty blocks are omitted, and so are sections that have nothing else.
//
//	d := doc.Document{Title: "Latency", Sections: []doc.Section{{
//		ID:     "result",
//		Title:  "Result",
//		Blocks: []doc.Block{doc.Paragraph{Text: "p99 is 2.1 ms."}, doc.InFull(charts)},
//	}}}
//	err := d.WriteText(os.Stdout)
//
// All strings are plain text, and may come from an untrusted source. Each renderer escapes them, so
// they can neither control a terminal nor inject markup. Only values of the type template.HTML are
// trusted. Rendering does not modify a document, so several goroutines may render it concurrently.
package doc

import (
	"slices"
	"strings"

	"raftlab/internal/xslices"
)

// Document is a titled list of sections.
type Document struct {
	// Name is the title of the browser window.
	Name string
	// Parents lead to the pages that list this one, from the outermost. Only a page shows them.
	Parents []Link
	// Preface precedes the title, and Intro follows it.
	Preface, Intro []Block
	Title          string
	Sections       []Section
	// Compact selects a denser layout for the terminal. It indents less.
	Compact bool
}

// Link is a URL with its text.
type Link struct{ Text, URL string }

// Detail says in which forms of a document a section appears.
type Detail int

const (
	// Always is for sections that appear in every format.
	Always Detail = iota
	// Brief is the form for a screen or two of text, which the terminal and Markdown show. A brief
	// section is usually an abridged version of a full one.
	Brief
	// Full is the form that has everything, which the HTML page shows.
	Full
)

// Section is a list of blocks under a heading. It is a [Block] itself, so sections can be nested.
type Section struct {
	// ID identifies the section, and is the anchor of its heading on a page.
	ID    string
	Title string
	// Subtitle follows the title, with less emphasis.
	Subtitle string
	// Link is the URL to which the title leads on a page.
	Link   string
	Detail Detail
	// HideTitle keeps the title for screen readers only.
	HideTitle bool
	// Attached omits the blank line that precedes the section in the terminal.
	Attached bool
	Blocks   []Block
}

// InBrief restricts some blocks of a section to the brief form.
func InBrief(blocks ...Block) Section { return Section{Detail: Brief, Attached: true, Blocks: blocks} }

// InFull restricts some blocks of a section to the full form.
func InFull(blocks ...Block) Section { return Section{Detail: Full, Attached: true, Blocks: blocks} }

// First returns the first block of type B in some sections or their subsections that has something
// to show. It reports whether there is one.
func First[B Block](sections ...Section) (B, bool) {
	for _, s := range sections {
		for _, b := range s.Blocks {
			if nested, ok := b.(Section); ok {
				if found, ok := First[B](nested); ok {
					return found, true
				}
			} else if found, ok := b.(B); ok && !found.isEmpty(Full) {
				return found, true
			}
		}
	}
	var none B
	return none, false
}

// Blocks converts a list of one type of block, such as sections or tables.
func Blocks[B Block](list []B) []Block {
	blocks := make([]Block, len(list))
	for i, b := range list {
		blocks[i] = b
	}
	return blocks
}

// shown returns the blocks that have something to show in a form.
func shown(blocks []Block, form Detail) []Block {
	return slices.DeleteFunc(slices.Clone(blocks), func(b Block) bool { return b == nil || b.isEmpty(form) })
}

func (s Section) isEmpty(form Detail) bool {
	return s.Detail != Always && s.Detail != form || len(shown(s.Blocks, form)) == 0
}

// visibleTitle returns the title for the formats that have no screen readers to consider.
func (s Section) visibleTitle() string {
	if s.HideTitle {
		return ""
	}
	return s.Title
}

// join joins the texts that are not empty.
func join(separator string, texts ...string) string {
	return strings.Join(xslices.Without(texts, ""), separator)
}
