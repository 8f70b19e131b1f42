package printable

import (
	"regexp"
	"strings"
)

var shellSafe = regexp.MustCompile(`^[\w./=:,@%+-]+$`)

// ShellQuote quotes s, if necessary, so that a POSIX shell reads it as one word.
func ShellQuote(s string) string {
	if shellSafe.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
