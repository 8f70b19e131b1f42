package printable

import (
	"regexp"
	"strings"
)

var shellSafe = regexp.MustCompile(`^[\w./=:,@%+-]+$`)

// ShellPath is like [ShellQuote], but lets the shell expand a leading "~/".
func ShellPath(path string) string {
	if rest, ok := strings.CutPrefix(path, "~/"); ok {
		return "~/" + ShellQuote(rest)
	}
	return ShellQuote(path)
}

// ShellQuote quotes s, if necessary, so that a POSIX shell reads it as one word.
func ShellQuote(s string) string {
	if shellSafe.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
