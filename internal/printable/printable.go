// Package printable keeps text from files and servers from controlling the user's terminal or shell.
//
// It treats the characters for bidirectional text as control characters too, because they could
// reorder the figures that follow them.
package printable

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

func isControl(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Bidi_Control) }

// Line makes a string safe to print as one line. It replaces line breaks and tabs with spaces, and
// other control characters and invalid UTF-8 with question marks.
func Line(s string) string {
	return strings.Map(func(r rune) rune {
		if r == utf8.RuneError {
			return '?'
		}
		return replaceControl(r)
	}, s)
}

func replaceControl(r rune) rune {
	switch {
	case r == '\n' || r == '\t' || r == '\r' || unicode.In(r, unicode.Zl, unicode.Zp):
		return ' '
	case isControl(r):
		return '?'
	}
	return r
}

// Text is like [Line], but keeps newlines.
func Text(s string) string {
	lines := strings.Split(s, "\n")
	for i, line := range lines {
		lines[i] = Line(line)
	}
	return strings.Join(lines, "\n")
}

// JSON escapes the control characters that encoding/json leaves in its output. The result decodes to
// the same value.
func JSON(encoded string) string {
	var out strings.Builder
	for _, r := range encoded {
		if r >= ' ' && isControl(r) {
			_, _ = fmt.Fprintf(&out, `\u%04x`, r)
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}
