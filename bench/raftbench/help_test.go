package raftbench

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/internal/cli"
)

// exampleCommands returns the command lines in a command's examples, split into arguments.
func exampleCommands(cmd *cobra.Command) [][]string {
	var commands [][]string
	for line := range strings.Lines(cmd.Example) {
		// No example has a quoted argument that contains a space.
		args := strings.Fields(strings.ReplaceAll(line, "'", ""))
		if len(args) > 0 && args[0] != "#" {
			commands = append(commands, args)
		}
	}
	return commands
}

func TestEveryCommandHasHelp(t *testing.T) {
	root := newRootCommand("mybench", experiment.NewRegistry())
	for _, cmd := range slices.Concat(root.Commands(), []*cobra.Command{root}) {
		t.Run(cmd.Name(), func(t *testing.T) {
			assert.NotEmpty(t, cmd.Short)
			assert.NotEmpty(t, cmd.Long)
			examples := exampleCommands(cmd)
			assert.NotEmpty(t, examples)
			for _, args := range examples {
				assert.Equal(t, "mybench", args[0], "examples must use the name of the program")
				requireValid(t, args[1:])
			}
		})
	}
}

func TestEveryFlagIsInAGroup(t *testing.T) {
	assert.NoError(t, cli.CheckFlagGroups(newRootCommand("raftbench", experiment.NewRegistry())))
}

func TestEveryExperimentIsInAGroup(t *testing.T) {
	var names []string
	for _, group := range experimentGroups {
		names = append(names, group.names...)
	}
	// These repeat the question of another.
	names = append(names, "load", "quick", "batching-short", "chunking-short", "chunk-size-short", "mixed-sizes-short")
	assert.ElementsMatch(t, experiment.Names(), names, "list B is from experimentGroups")
}

// The help of each command fits a screen, and the full help names every flag that is not hidden.
func TestHelpFitsAScreen(t *testing.T) {
	const maxLines = 45
	for _, cmd := range newRootCommand("raftbench", experiment.NewRegistry()).Commands() {
		if cmd.Hidden {
			continue
		}
		_, short, _ := raftbench(t.Context(), cmd.Name(), "--help")
		_, full, _ := raftbench(t.Context(), "help", cmd.Name())
		assert.LessOrEqual(t, strings.Count(short, "\n"), maxLines, short)
		assert.NotContains(t, short+full, "true|false")
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			isNamed := slices.Contains(strings.Fields(full), "--"+flag.Name)
			assert.Equal(t, !flag.Hidden, isNamed, "%s --%s", cmd.Name(), flag.Name)
		})
	}
}

// requireValid checks a command line without running it.
func requireValid(t *testing.T, args []string) {
	t.Helper()
	cmd, rest, err := newRootCommand("raftbench", experiment.NewRegistry()).Find(args)
	require.NoError(t, err, "%q", args)
	require.True(t, cmd.HasParent(), "%q names no command", args)

	flags := runFlags{targets: experiment.NewRegistry()}
	isRun := cmd.Name() == "run"
	if isRun {
		cmd = flags.command()
	}
	require.NoError(t, cmd.ParseFlags(rest), "%q", args)
	require.NoError(t, cmd.ValidateArgs(cmd.Flags().Args()), "%q", args)
	if isRun {
		for _, name := range cmd.Flags().Args() {
			_, _, err := flags.expand(cmd, name)
			require.NoError(t, err, "%q", args)
		}
	}
}
