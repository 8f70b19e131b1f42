package main

import (
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/cli"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// Help lists every setting once, under its subject.
func TestServeHelp(t *testing.T) {
	var out strings.Builder
	code := run(t.Context(), []string{"help", "serve"}, os.Stdin, &out, io.Discard)
	require.EqualValues(t, exitOK, code)
	c := node.DefaultConfig()
	for _, k := range setting.List(&c) {
		n := strings.Count(out.String(), "\n      --"+k.Name+" ")
		assert.Equal(t, 1, n, "--%s is listed %d times", k.Name, n)
	}
	assert.Regexp(t, `\nBatching:\s+--batching `, out.String())
}

func TestEveryFlagIsInAGroup(t *testing.T) {
	assert.NoError(t, cli.CheckFlagGroups(newRoot()))
}

// Every command has an example, and every example is a valid command line.
func TestExamples(t *testing.T) {
	commands := []*cobra.Command{newRoot()}
	for i := 0; i < len(commands); i++ {
		cmd := commands[i]
		commands = append(commands, cmd.Commands()...)
		var help strings.Builder
		run(t.Context(), append(strings.Fields(cmd.CommandPath())[1:], "--help"), os.Stdin, &help, io.Discard)
		assert.Contains(t, help.String(), "\nExamples:\n", cmd.CommandPath())

		for example := range strings.Lines(cmd.Example) {
			_, line, _ := strings.Cut(example, "raftkv ")
			words := strings.Fields(line)
			if redirect := slices.IndexFunc(words, func(w string) bool { return w == "<" || w == ">" }); redirect >= 0 {
				words = words[:redirect]
			}
			found, args, err := newRoot().Find(words)
			require.NoError(t, err, example)
			require.NoError(t, found.ParseFlags(args), example)
			assert.True(t, found.Runnable(), example)
			assert.NoError(t, found.ValidateArgs(found.Flags().Args()), example)
			assert.NoError(t, found.ValidateRequiredFlags(), example)
			assert.NoError(t, found.ValidateFlagGroups(), example)
		}
	}
}
