package report

import (
	"regexp"
	"slices"
	"strings"
)

// markdown formats the rows of the table, without the columns that have no values.
func (t *table) markdown() string {
	var keep []int
	var alignments []string
	for i, c := range t.columns {
		hasValue := func(row []string) bool { return len(row) > i && row[i] != "" && row[i] != missing }
		if !slices.ContainsFunc(t.Rows, hasValue) {
			continue
		}
		keep = append(keep, i)
		alignment := "---"
		if c.alignRight {
			alignment = "--:"
		}
		alignments = append(alignments, alignment)
	}

	formatRow := func(cells []string) string { return "| " + strings.Join(cells, " | ") + " |" }
	lines := []string{formatRow(escapeAll(pick(t.Headings(), keep))), formatRow(alignments)}
	for _, row := range t.Rows {
		if isSubheading(row) {
			cells := make([]string, len(keep))
			cells[0] = "**" + escapeMarkdown(row[0]) + "**"
			lines = append(lines, formatRow(cells))
		} else {
			lines = append(lines, formatRow(escapeAll(pick(row, keep))))
		}
	}
	return strings.Join(lines, "\n")
}

// markdownEscaper escapes the characters that would start markup or end a table cell. Brackets are
// common in intervals, and form a link only if a parenthesis follows them.
var markdownEscaper = strings.NewReplacer(
	`\`, `\\`, "`", "\\`", "*", `\*`, "_", `\_`, "|", `\|`, "~", `\~`, "<", "&lt;", "](", `]\(`,
)

// settingPattern matches name=value, and a list of them that is separated by slashes. A match has none
// of the characters that markdownEscaper escapes.
var settingPattern = regexp.MustCompile(`\b[a-z][a-z-]*=[\pL\d]+(?:[./=-][\pL\d]+)*`)

// escapeMarkdown converts plain text to Markdown, in which settings are formatted as code.
func escapeMarkdown(text string) string {
	return settingPattern.ReplaceAllString(markdownEscaper.Replace(sanitize(text)), "`$0`")
}

func escapeAll(texts []string) []string {
	var escaped []string
	for _, text := range texts {
		escaped = append(escaped, escapeMarkdown(text))
	}
	return escaped
}
