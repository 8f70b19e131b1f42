package doc

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// absolutePath matches a character that can precede a path, and a path from the root or the home directory. The first
// element of a path from the root has no dot and is not the last, unlike in a gRPC method or in /metrics. A backslash
// is an escape of Markdown.
var absolutePath = regexp.MustCompile("(?m)(^|[\\s=,;('\"`>]|file://)" +
	`((?:\\?~|/[\pL\d_\\-]+)(?:/[\pL\d_.+@\\-]+)+)`)

// quotedProgram matches the start of a command whose program has a path that needs quotes, and captures its name.
var quotedProgram = regexp.MustCompile(`(?:~/'|'/)[^'\n]*/([\w.-]+)' run\b`)

// pathShortener returns a function that replaces each absolute path in a text with its last elements: as few as tell
// it from the other paths in context. Paths get into a report through settings such as server-bin, through the
// command line, and through the errors of other programs.
func pathShortener(context string) func(text string) string {
	unescape := strings.NewReplacer(`\`, "").Replace
	known := map[string]bool{}
	for _, match := range absolutePath.FindAllStringSubmatch(context, -1) {
		known[unescape(strings.TrimRight(match[2], "."))] = true
	}
	paths := slices.Collect(maps.Keys(known))

	shorten := func(path string) string {
		own := unescape(strings.TrimRight(path, ".")) // a sentence may end with it
		elements := strings.Split(path, "/")
		for first := len(elements) - 1; first > 1; first-- {
			short := strings.Join(elements[first:], "/")
			suffix := "/" + unescape(strings.TrimRight(short, "."))
			if !slices.ContainsFunc(paths, func(other string) bool { return other != own && strings.HasSuffix(other, suffix) }) {
				return short
			}
		}
		return strings.Join(elements[1:], "/")
	}
	return func(text string) string {
		text = quotedProgram.ReplaceAllString(text, "$1 run")
		var out strings.Builder
		end := 0
		for _, match := range absolutePath.FindAllStringSubmatchIndex(text, -1) {
			from, to := match[4], match[5]
			out.WriteString(text[end:from] + shorten(text[from:to]))
			end = to
		}
		return out.String() + text[end:]
	}
}
