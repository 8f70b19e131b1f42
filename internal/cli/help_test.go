package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
)

func newTestRoot() *cobra.Command {
	sentence := strings.Repeat("Throughput and latency depend on the chunk size. ", 5)
	run := &cobra.Command{
		Use:     "run NAME",
		Short:   sentence,
		Long:    sentence + "\n\n  0  kept   as it is",
		Example: "  lab run quick",
		RunE:    func(*cobra.Command, []string) error { return nil },
	}
	run.Flags().Int("repetitions", 4, sentence)
	run.Flags().Int("max-message-size", 0, "size limit")
	MarkCommonFlags(run, "repetitions")
	root := &cobra.Command{Use: "lab", Short: sentence}
	root.PersistentFlags().String("output", "", sentence)
	root.AddCommand(run)
	return root
}

func runTestRoot(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errOut strings.Builder
	code = Run(t.Context(), newTestRoot(), args, nil, &out, &errOut, func(error) int { return ExitFailure })
	return code, out.String(), errOut.String()
}

func TestHelpWraps(t *testing.T) {
	root := newTestRoot()
	for _, cmd := range []*cobra.Command{root, root.Commands()[0]} {
		unwrapped := strings.Fields(formatHelp(cmd, 1000))
		for _, width := range []int{minHelpWidth, 60, 80, 132} {
			help := formatHelp(cmd, width)
			longest := 0
			for line := range strings.SplitSeq(help, "\n") {
				longest = max(longest, len(line))
			}
			assert.LessOrEqual(t, longest, width, help)
			assert.Greater(t, longest, width-15, "the help doesn't use the width:\n%s", help)
			assert.Equal(t, unwrapped, strings.Fields(help), "wrapping changed the words")
		}
	}
}

// A long flag doesn't narrow the descriptions of the others.
func TestHelpWithLongFlag(t *testing.T) {
	var flags pflag.FlagSet
	flags.String("chunking", "", "one of `none|raft|reactive|fragment`")
	flags.IntP("count", "n", 3, "number of trials")
	assert.Equal(t, `      --chunking none|raft|reactive|fragment
                    one of none|raft|reactive|fragment
  -n, --count int   number of trials (default 3)
`, formatFlags(&flags, 80))
}

func TestHelpSections(t *testing.T) {
	code, stdout, _ := runTestRoot(t, "run", "--help")
	assert.Equal(t, ExitOK, code)
	assert.Contains(t, stdout, "\n  0  kept   as it is\n")
	assert.Contains(t, stdout, "\nExamples:\n  lab run quick\n")
	assert.Regexp(t, `(?s)Common flags:\s+--repetitions.*Other flags:.*--max-message-size.*Global flags:\s+--output`,
		stdout)
}

func TestUnknownFlag(t *testing.T) {
	for flag, want := range map[string]string{
		"--repetitons=3": "lab: unknown flag --repetitons (did you mean --repetitions?)\n",
		"--max-message":  "lab: unknown flag --max-message (did you mean --max-message-size?)\n",
		"--ouptut":       "lab: unknown flag --ouptut (did you mean --output?)\n",
		"--zebra":        "lab: unknown flag --zebra; see lab run --help\n",
		"-repetitions=3": "lab: unknown flag -repetitions (did you mean --repetitions?)\n",
		"-x":             "lab: unknown flag -x; see lab run --help\n",
	} {
		code, _, stderr := runTestRoot(t, "run", flag)
		assert.Equal(t, ExitUsage, code, flag)
		assert.Equal(t, want, stderr)
	}
}

func TestSuggest(t *testing.T) {
	known := []string{"op", "tls", "tick", "chunking", "chunk-size", "peer-transport", "snapshot-threshold-size"}
	for name, want := range map[string]string{
		"chunksize":          "chunk-size",
		"Chunking":           "chunking",
		"tikc":               "tick",
		"transport":          "peer-transport",
		"snapshot-threshold": "snapshot-threshold-size",
		"ops":                "op",
		"id":                 "",
		"zebra":              "",
		"":                   "",
	} {
		assert.Equal(t, want, Suggest(name, known), name)
	}
}
