// Package page arranges the sections of a report into a [doc.Document].
//
// A report has two forms. [Digest] is the brief one, for the terminal and Markdown.
// [Full] is the HTML page. Both come from the same list of sections, in layout.go: the result, the charts,
// the tables, the profiles, and finally the checks and the commands to run next.
//
// Each section is one function that returns a [doc.Section], which is empty if it has nothing to say. To add a
// section, write its function and add it to that list. It then appears in both forms, unless its Detail restricts
// it to one.
package page
