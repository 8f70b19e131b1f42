package raftbench

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// The simulated commands that docs/tuning.md gives for the key results print their advice. They run
// without CPU time here, so that the speed of the machine does not matter.
func TestKeyResults(t *testing.T) {
	testutil.SkipIfShort(t)
	tests := []struct {
		number int
		start  string // the line after which its command is the first one
		advice string
		isSlow bool
	}{
		{number: 1, start: "## An oversized message", advice: "MaxSizePerMsg=32KiB stalls on appends above 32KiB"},
		{number: 2, start: "## Low throughput over a long link", advice: "Keep peer-transport=stream"},
		{number: 4, start: "### Pacing large writes", advice: "Use chunking=paced", isSlow: true},
		{number: 5, start: "### Waiting for more writes", advice: "Use batching=adaptive", isSlow: true},
		{
			number: 6, start: "If the leader's disk stalls", isSlow: true,
			advice: "Use raft-loop=early-apply. Its downtime is",
		},
	}
	for _, tt := range tests {
		t.Run(strconv.Itoa(tt.number), func(t *testing.T) {
			if tt.isSlow { // TestReadme runs these commands briefly
				testutil.SkipUnlessSoak(t)
			}
			_, text, found := strings.Cut(readDocument(t, "docs/tuning.md"), "\n"+tt.start)
			require.True(t, found)
			command := shellBlocks(text)[0].commands
			assert.NotContains(t, command, "--cores", "key results must come from the default model")
			out, err := newSandbox(t).command(t.Context(), command+" --cores 0").CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Contains(t, strings.Join(strings.Fields(string(out)), " "), tt.advice)
		})
	}
}

// The README repeats a figure only as a link to the section of the results that has it.
func TestReadmeQuotesResults(t *testing.T) {
	sections := map[string]string{}
	for _, section := range strings.Split(readDocument(t, "docs/results.md"), "\n### ")[1:] {
		sections[anchors("### " + section)[0]] = strings.Join(strings.Fields(section), " ")
	}
	_, text, _ := strings.Cut(readDocument(t, "README.md"), "\n## Key results\n")
	text, _, _ = strings.Cut(text, "\n## ")
	quotePattern := regexp.MustCompile(`\[(\d[^]]*)\]\(docs/results\.md#([\w-]+)\)`)
	quotes := quotePattern.FindAllStringSubmatch(strings.Join(strings.Fields(text), " "), -1)
	require.NotEmpty(t, quotes)
	for _, quote := range quotes {
		assert.Contains(t, sections[quote[2]], " "+quote[1], "docs/results.md#%s", quote[2])
	}
	assert.NotRegexp(t, `\d(%|x)`, quotePattern.ReplaceAllString(text, ""))
}

// CONTRIBUTING.md sets these limits.
func TestManualIsShort(t *testing.T) {
	countWords := func(path string) int { return len(strings.Fields(readDocument(t, path))) }
	total := 0
	for _, path := range documents(t) {
		if strings.HasPrefix(path, "docs/") {
			total += countWords(path)
		}
	}
	assert.LessOrEqual(t, total, 25_000)
	assert.LessOrEqual(t, countWords("docs/results.md"), 4000)
}
