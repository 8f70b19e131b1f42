package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"

	"raftlab/kv/setting"
)

func newTestRoot() *cobra.Command {
	sentence := strings.Repeat("Throughput and latency depend on the chunk size. ", 5)
	run := &cobra.Command{
		Use:     "run NAME",
		Short:   sentence,
		Long:    sentence + "\n\n  0  kept   as it is",
		Example: "  lab run quick\n\n  lab run wan\n\n  lab run reads\n\n  lab run tls\n\n  lab run lanes",
		RunE:    func(*cobra.Command, []string) error { return nil },
	}
	run.Flags().Int("repetitions", 4, sentence)
	run.Flags().Int("max-message-size", 0, "size limit")
	run.Flags().Bool("verify", false, "check the histories; this takes longer")
	GroupFlags(run,
		FlagGroup{Title: "Measurement", Flags: []string{"verify", "repetitions"}, Common: true},
		FlagGroup{Title: "Limits", Flags: []string{"max-message-size"}})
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
		unwrapped := strings.Fields(formatHelp(cmd, 1000, false))
		for _, width := range []int{minHelpWidth, 60, 80, 132} {
			help := formatHelp(cmd, width, false)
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
	all := visibleFlags(&flags)
	assert.Equal(t, `      --chunking none|raft|reactive|fragment
                    one of none|raft|reactive|fragment (default: none)
  -n, --count int   number of trials (default: 3)
`, formatFlags(all, descriptionColumn(all, 80), 80, false))
}

func TestHelpShowsDefaults(t *testing.T) {
	var flags pflag.FlagSet
	flags.Int("zero", 0, "limit; details")
	flags.Int("derived", 0, "limit; details (default: 1; or 2) [source]")
	flags.Duration("special", 0, "limit; details (0: never)")
	flags.Int("ordinary", 8, "limit; details (0: never)")
	flags.StringSlice("list", []string{"a", "b"}, "limit; details")
	flags.StringSlice("empty", nil, "limit; details")
	flags.Int("required", 0, "limit; details")
	assert.NoError(t, cobra.MarkFlagRequired(&flags, "required"))
	for name, want := range map[string]string{
		"zero":     "(default: 0)",
		"derived":  "(default: 1; or 2)",
		"special":  "(default: 0s, which means never)",
		"ordinary": "(default: 8)",
		"list":     "(default: a,b)",
		"empty":    "(default: none)",
		"required": "(required)",
	} {
		_, short := describeFlag(flags.Lookup(name), true)
		assert.Equal(t, "limit "+want, short)
		_, full := describeFlag(flags.Lookup(name), false)
		assert.Equal(t, 1, strings.Count(full, want), full)
	}
}

func TestGroupBySubject(t *testing.T) {
	settings := []setting.Setting{
		{Name: "linger", Group: "batching"}, {Name: "tick", Group: "elections"}, {Name: "batch-size", Group: "batching"},
	}
	want := FlagGroup{Title: "Batching", Flags: []string{"linger", "batch-size"}}
	assert.Contains(t, GroupBySubject(settings), want)

	for _, group := range []string{"", "animals"} {
		assert.Panics(t, func() { GroupBySubject([]setting.Setting{{Name: "zebra", Group: group}}) })
	}
}

func TestFullHelp(t *testing.T) {
	code, stdout, _ := runTestRoot(t, "help", "run")
	assert.Equal(t, ExitOK, code)
	assert.Contains(t, stdout, "\n  0  kept   as it is\n")
	assert.Contains(t, stdout, "\n  lab run tls\n")
	assert.Regexp(t, `(?s)Measurement:\s+--verify +check the histories; this takes longer\s+--repetitions.*`+
		`Limits:\s+--max-message-size int +size limit \(default: 0\)\s+Global flags:\s+--output`, stdout)
}

func TestShortHelp(t *testing.T) {
	code, stdout, _ := runTestRoot(t, "run", "--help")
	assert.Equal(t, ExitOK, code)
	_, afterDescription, _ := strings.Cut(stdout, "\n\n")
	assert.Equal(t, `Usage:
  lab run NAME [flags]

Examples:
  lab run quick

  lab run wan

  lab run reads

  lab run tls

Measurement:
      --verify            check the histories
      --repetitions int   Throughput and latency depend on the chunk size (default: 4)

More flags:
  Limits        --max-message-size
  Global flags  --output

Use "lab help run" for the full description of the command and its flags.
`, afterDescription)
}

func TestFlagWithoutGroup(t *testing.T) {
	root := newTestRoot()
	assert.NoError(t, CheckFlagGroups(root))

	run := root.Commands()[0]
	run.Flags().Int("seed", 0, "random seed")
	assert.ErrorContains(t, CheckFlagGroups(root), `--seed of "lab run" is in 0 groups`)
	assert.Regexp(t, `Other flags +--seed\n`, formatHelp(run, defaultHelpWidth, true))
}

func TestHelpForUnknownCommand(t *testing.T) {
	for _, args := range [][]string{{"help", "rnu"}, {"rnu", "--help"}} {
		code, stdout, stderr := runTestRoot(t, args...)
		assert.Equal(t, ExitUsage, code, args)
		assert.Empty(t, stdout, args)
		assert.Equal(t, "lab: unknown command \"rnu\" (did you mean run?)\n", stderr)
	}
}

func TestUnknownFlag(t *testing.T) {
	for flag, want := range map[string]string{
		"--repetitons=3": "lab: unknown flag --repetitons (did you mean --repetitions?)\n",
		"--max-message":  "lab: unknown flag --max-message (did you mean --max-message-size?)\n",
		"--ouptut":       "lab: unknown flag --ouptut (did you mean --output?)\n",
		"--outputs-to":   "lab: unknown flag --outputs-to (did you mean --output?)\n",
		"--zebra":        "lab: unknown flag --zebra; see lab run --help\n",
		"-repetitions=3": "lab: unknown flag -repetitions (did you mean --repetitions?)\n",
		"-x":             "lab: unknown flag -x; see lab run --help\n",
	} {
		code, _, stderr := runTestRoot(t, "run", flag)
		assert.Equal(t, ExitUsage, code, flag)
		assert.Equal(t, want, stderr)
	}
}

func TestDidYouMean(t *testing.T) {
	known := []string{
		"op", "tls", "tick", "rate", "chunking", "chunk-size", "batch-size", "key-size", "peer-transport",
		"snapshot-threshold-size", "snapshot-rate", "log-retention", "memory-limit",
	}
	for name, want := range map[string]string{
		"chunksize":          "chunk-size",
		"Chunking":           "chunking",
		"tikc":               "tick",
		"tsl":                "tls",
		"transport":          "peer-transport",
		"snapshot-threshold": "snapshot-threshold-size",
		"ops":                "op",
		"chunk":              "chunking or chunk-size",
		"size":               "key-size, batch-size or chunk-size",
		"send-rate":          "rate or snapshot-rate",
		"log-limit":          "memory-limit or log-retention",
		"zebra-size":         "",
		"id":                 "",
		"zebra":              "",
		"":                   "",
	} {
		if want != "" {
			want = " (did you mean " + want + "?)"
		}
		assert.Equal(t, want, DidYouMean(name, known), name)
	}
}
