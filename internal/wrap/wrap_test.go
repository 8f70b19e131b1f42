package wrap

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTextKeepsUnitsTogether(t *testing.T) {
	for _, unit := range []string{
		"1.25 ms.", "(256 B)", "24.8k ops/s", "3 GB", "12 MB/s,", "63.7 KiB", "[-88%, -85%]",
		`(raftkv scan "" --read stale --endpoints a:1)`, "raftkv cluster add-learner --id 4",
	} {
		assert.Equal(t, "! a\n  "+unit+"\n  b", Text("! ", "a "+unit+" b", 1))
	}
}

func TestLines(t *testing.T) {
	const text = " a   b\n one two three\n"
	assert.Equal(t, " a   b\n one two\n   three\n", Lines(text, 10))
	assert.Equal(t, text, Lines(text, 0))
}

func TestScriptMeansTheSameAtEveryWidth(t *testing.T) {
	const script = `  # Print each of the arguments in brackets.
  printf '[%s]' --set 'events=kill  leader' 'it'\''s a b' "c \" d" e\ f \
    --rate 100 a#b # and a comment`
	for width := 1; width < 80; width += 3 {
		wrapped := Script(script, width)
		out, err := exec.CommandContext(t.Context(), "sh", "-ec", wrapped).CombinedOutput()
		require.NoError(t, err, wrapped)
		assert.Equal(t, `[--set][events=kill  leader][it's a b][c " d][e f][--rate][100][a#b]`, string(out), wrapped)
		for line := range strings.SplitSeq(wrapped, "\n") {
			assert.LessOrEqual(t, len(line), max(width, 30), wrapped)
		}
	}
}

func TestListBreaksBetweenCommands(t *testing.T) {
	assert.Equal(t, "run a; \\\n  run --events 'b; c'", Command("", "  ", "run a; run --events 'b; c'", 24))
}
