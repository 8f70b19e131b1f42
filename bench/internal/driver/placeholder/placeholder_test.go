package placeholder

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestReplace(t *testing.T) {
	for _, tt := range []struct{ text, want, wantForShell string }{
		{text: "$a ${} ${a b} ${a", want: "$a ${} ${a b} ${a", wantForShell: "$a ${} ${a b} ${a"},
		{text: "${a}${port.raft-1}/", want: "<a><port.raft-1>/", wantForShell: "<a><port.raft-1>/"},
		{text: "$${a} $$${a}", want: "$<a> $$<a>", wantForShell: "${a} $${a}"},
		{text: "${A:-x y} ${A:-}", want: "<A|x y> <A|>", wantForShell: "${A:-x y} ${A:-}"},
		{text: "${A:-${b}}", want: "<A|${b>}", wantForShell: "${A:-<b>}"},
	} {
		assert.Equal(t, tt.want, Replace(tt.text, func(p Placeholder) string {
			if p.HasDefault {
				return "<" + p.Name + "|" + p.Default + ">"
			}
			return "<" + p.Name + ">"
		}))
		assert.Equal(t, tt.wantForShell, ReplaceForShell(tt.text, func(name string) string { return "<" + name + ">" }))
	}
}

// A value may come from the environment or from a server, so it must never be expanded itself.
func TestValuesAreNotExpanded(t *testing.T) {
	assert.Equal(t, "${b}", Replace("${a}", func(Placeholder) string { return "${b}" }))
	assert.Equal(t, "${b}", ReplaceForShell("${a}", func(string) string { return "${b}" }))
}

func TestNames(t *testing.T) {
	const text = "${a} $${b} ${C:-d} ${a}"
	assert.Equal(t, []string{"a", "b", "C", "a"}, Names(text))
	assert.Equal(t, []string{"a", "a"}, NamesForShell(text))
}
