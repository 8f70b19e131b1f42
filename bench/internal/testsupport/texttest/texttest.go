// Package texttest checks the layout of reports in a narrow terminal.
package texttest

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report/doc"
)

// CheckNarrow fails the test if, in the narrowest terminal, d has a line that is too long, separates
// a number from its unit, or loses a p99. Only a single word, such as a path, may be longer.
func CheckNarrow(t testing.TB, d doc.Document) {
	t.Helper()
	text := d.TextFor(doc.MinTextWidth)
	for line := range strings.SplitSeq(text, "\n") {
		word := strings.Trim(line, ` !\`)
		isWord := !strings.Contains(word, " ") || strings.HasPrefix(word, "'") && strings.HasSuffix(word, "'")
		if !isWord {
			assert.LessOrEqual(t, utf8.RuneCountInString(line), doc.MinTextWidth, line)
		}
	}
	assert.NotRegexp(t, `\dk?\n *([nµm]?s|[KMG]?i?B)( \S|[.,])`, text)

	countP99 := func(s string) int { return strings.Count(s, "p99") - strings.Count(s, "p99.9") }
	assert.GreaterOrEqual(t, countP99(text), countP99(d.TextFor(1000)), text)
}
