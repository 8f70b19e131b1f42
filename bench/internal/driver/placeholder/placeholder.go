// Package placeholder defines the grammar of the placeholders in target files and in the calls of
// --put and --get. A placeholder has one of two forms:
//
//	${name}
//	${name:-default}
//
// A name consists of letters, digits, underscores, dots and dashes. What it stands for is up to the
// caller: package service resolves the names in calls, and package targetfile those under the key
// start. The texts under that key share their syntax with the shell; see [ReplaceForShell].
package placeholder

import (
	"regexp"
	"strings"
)

// Pattern is a regular expression that matches a placeholder.
const Pattern = `\$\{[\w.-]+(?::-[^}]*)?\}`

var (
	pattern         = regexp.MustCompile(Pattern)
	variablePattern = regexp.MustCompile(`^[A-Z_][A-Z0-9_.-]*$`)
)

// Placeholder is one occurrence of a placeholder in a text.
type Placeholder struct {
	// Text is the placeholder as it is written.
	Text string
	// Name is the part before the default.
	Name string
	// Default stands in for a value that is empty or missing, if HasDefault is set.
	Default    string
	HasDefault bool
}

// Of returns the placeholder with the given name, as it is written.
func Of(name string) string { return "${" + name + "}" }

// IsVariable reports whether a name is in uppercase, and so refers to an environment variable.
func IsVariable(name string) bool { return variablePattern.MatchString(name) }

// Cut splits text around its first placeholder. If there is none, before is the whole text.
func Cut(text string) (before string, p Placeholder, after string, found bool) {
	match := pattern.FindStringIndex(text)
	if match == nil {
		return text, Placeholder{}, "", false
	}
	p.Text = text[match[0]:match[1]]
	p.Name, p.Default, p.HasDefault = strings.Cut(p.Text[len("${"):len(p.Text)-len("}")], ":-")
	return text[:match[0]], p, text[match[1]:], true
}

// Replace replaces each placeholder in text with its value, in which it does not look for more.
func Replace(text string, value func(Placeholder) string) string {
	var b strings.Builder
	for {
		before, p, after, found := Cut(text)
		b.WriteString(before)
		if !found {
			return b.String()
		}
		b.WriteString(value(p))
		text = after
	}
}

// Names returns the names of the placeholders that [Replace] replaces, in order.
func Names(text string) []string {
	var names []string
	Replace(text, func(p Placeholder) string {
		names = append(names, p.Name)
		return ""
	})
	return names
}

// ReplaceForShell is like [Replace] for a text that a shell may read afterward. It leaves two forms
// to the shell: $${name}, which becomes ${name}, and ${name:-default}, except for the placeholders
// within the default.
func ReplaceForShell(text string, value func(name string) string) string {
	var b strings.Builder
	for {
		before, p, after, found := Cut(text)
		b.WriteString(before)
		switch {
		case !found:
			return b.String()
		case p.HasDefault:
			b.WriteString("$")
			after = p.Text[len("$"):] + after
		case strings.HasSuffix(before, "$"):
			b.WriteString(p.Text[len("$"):])
		default:
			b.WriteString(value(p.Name))
		}
		text = after
	}
}

// NamesForShell returns the names of the placeholders that [ReplaceForShell] replaces, in order.
func NamesForShell(text string) []string {
	var names []string
	ReplaceForShell(text, func(name string) string {
		names = append(names, name)
		return ""
	})
	return names
}
