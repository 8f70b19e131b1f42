package printable

import (
	"strings"
	"unicode"
)

// maxLineLength limits the result of LogLine, in characters.
const maxLineLength = 400

// LogLine prepares a line of a log for being quoted. It removes control characters, and the middle if the line is too
// long. The level is at the start of a line, and the cause usually at its end.
func LogLine(line string) string {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }
	text := []rune(strings.Join(strings.FieldsFunc(line, isSeparator), " "))
	if len(text) <= maxLineLength {
		return string(text)
	}
	return string(text[:maxLineLength/3]) + " ... " + string(text[len(text)-2*maxLineLength/3:])
}
