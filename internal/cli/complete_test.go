package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
)

// runWithChoices runs a program with a flag that lists its values, and one that takes addresses.
func runWithChoices(t *testing.T, args ...string) (stdout, stderr string) {
	t.Helper()
	run := &cobra.Command{Use: "run", RunE: func(*cobra.Command, []string) error { return nil }}
	run.Flags().String("preset", "", "apply `NAME|FILE`")
	run.Flags().StringSlice("endpoints", nil, "measure the cluster at `ADDRS`")
	root := &cobra.Command{Use: "lab"}
	root.PersistentFlags().String("format", "", "output format, `text|json`")
	root.AddCommand(run, &cobra.Command{Use: "list", RunE: run.RunE})

	var out, errOut strings.Builder
	Run(t.Context(), root, args, nil, &out, &errOut, func(error) int { return ExitFailure })
	return out.String(), errOut.String()
}

func TestCompletionIsInTheHelp(t *testing.T) {
	help, _ := runWithChoices(t, "--help")
	assert.Contains(t, help, "\n  completion  ")
	script, _ := runWithChoices(t, "completion", "bash")
	assert.Contains(t, script, "complete -o default -F __start_lab lab")
}

// The last line tells the shell whether it may complete files (0) or not (4).
func TestCompletionOfValues(t *testing.T) {
	for _, test := range []struct{ flag, typed, want string }{
		{flag: "--format", typed: "", want: "text\njson\n:4\n"},
		{flag: "--format", typed: "json,t", want: "json,text\njson,json\n:4\n"},
		{flag: "--preset", typed: "", want: ":0\n"},
	} {
		words, _ := runWithChoices(t, cobra.ShellCompRequestCmd, "run", test.flag, test.typed)
		assert.Equal(t, test.want, words, test)
	}
}

func TestValueSuggestsItsFlag(t *testing.T) {
	for line, want := range map[string]string{
		"run --json":               "unknown flag --json (did you mean --format json?)",
		"run --addr a:1":           "unknown flag --addr (did you mean --endpoints?)",
		"run 10.0.0.1:21001":       "10.0.0.1:21001 is an address (did you mean lab run --endpoints 10.0.0.1:21001?)",
		"run http://localhost:80/": "http://localhost:80/ is an address (did you mean lab run --endpoints localhost:80?)",
		"run [::1]:1,b:2":          "[::1]:1,b:2 is an address (did you mean lab run --endpoints [::1]:1,b:2?)",
		"a:1":                      "a:1 is an address (did you mean lab run --endpoints a:1?)",
		"run ./a:1":                `unknown command "./a:1" for "lab run"; usage: lab run [flags]`,
		"list a:1":                 `unknown command "a:1" for "lab list"; usage: lab list [flags]`,
	} {
		_, stderr := runWithChoices(t, strings.Fields(line)...)
		assert.Equal(t, "lab: "+want+"\n", stderr, line)
	}
}
