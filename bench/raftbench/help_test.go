package raftbench

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/command/overview"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/internal/cli"
	"raftlab/internal/testutil"
	"raftlab/kv/setting"
)

var exampleWord = regexp.MustCompile(`(?:'[^']*'|\S)+`)

// exampleCommands returns the command lines in a command's examples, split into arguments.
func exampleCommands(cmd *cobra.Command) [][]string {
	var commands [][]string
	for line := range strings.Lines(strings.ReplaceAll(cmd.Example, "\\\n", "")) {
		args := exampleWord.FindAllString(line, -1)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "'", "")
		}
		if len(args) > 0 && args[0] != "#" {
			commands = append(commands, args)
		}
	}
	return commands
}

// The program need not be on PATH, and the name of the user stays out of what a run records.
func TestPrintedCommandsBeginWithThePathOfTheProgram(t *testing.T) {
	t.Setenv("HOME", "/home/ann")
	for path, want := range map[string]string{
		"raftbench":                  "raftbench",
		"bin/raftbench":              "bin/raftbench",
		"/opt/my lab/raftbench":      "'/opt/my lab/raftbench'",
		"/home/ann/my lab/raftbench": "~/'my lab/raftbench'",
	} {
		var out strings.Builder
		Run(t.Context(), []string{path, "run", "--xyzzy"}, &out, &out)
		assert.Equal(t, "raftbench: unknown flag --xyzzy; see "+want+" run --help\n", out.String())

		Run(t.Context(), []string{path, "overview", "-h"}, &out, &out)
		assert.Contains(t, out.String(), "\n  "+want+" overview\n")
		assert.Contains(t, out.String(), `Use "`+want+` help overview"`)

		request := new(runFlags).newRequest(newRootCommand(path, withLibraries()), "quick")
		assert.Equal(t, want+" run quick", request.String())
	}
}

func TestEveryCommandHasHelp(t *testing.T) {
	testutil.SkipIfRace(t, hasOneGoroutine)
	root := newRootCommand("mybench", withLibraries())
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
	assert.NoError(t, cli.CheckFlagGroups(newRootCommand("raftbench", withLibraries())))
}

func TestEveryExperimentIsInAGroup(t *testing.T) {
	var names []string
	for _, group := range experimentGroups {
		names = append(names, group.names...)
	}
	// These repeat the question of another.
	names = append(names, "load", "quick")
	for _, part := range overview.Parts {
		names = append(names, part.Experiment)
	}
	assert.ElementsMatch(t, experiment.Names(), names, "list B is from experimentGroups")
}

func TestHelpFitsAScreen(t *testing.T) {
	const maxLines = 60
	for _, cmd := range newRootCommand("raftbench", withLibraries()).Commands() {
		_, short, _ := raftbench(t.Context(), cmd.Name(), "--help")
		_, full, _ := raftbench(t.Context(), "help", cmd.Name())
		assert.LessOrEqual(t, strings.Count(short, "\n"), maxLines, short)
		assert.NotContains(t, short+full, "true|false")
	}
}

// settingsPointer matches the line with which a help refers to the command that lists the settings.
var settingsPointer = regexp.MustCompile(`; "([^"]+)" lists them.*`)

// The full help describes only the settings that the short one names. Every flag that it leaves out is listed by
// the command that both of them name.
func TestHelpPointsToTheSettings(t *testing.T) {
	settings := new(experiment.DefaultSettings(withLibraries())).All()
	for _, cmd := range newRootCommand("raftbench", withLibraries()).Commands() {
		t.Run(cmd.Name(), func(t *testing.T) {
			_, short, _ := raftbench(t.Context(), cmd.Name(), "--help")
			_, full, _ := raftbench(t.Context(), "help", cmd.Name())
			inFull := findAll(flagName, full)
			for _, s := range settings {
				if slices.Contains(inFull, s.Name) {
					assert.Regexp(t, "--"+s.Name+`\s`, short)
				}
			}

			listed := inFull
			if pointer := settingsPointer.FindStringSubmatch(full); pointer != nil {
				assert.Contains(t, short, pointer[0])
				listed = append(listed, namesListedBy(t, pointer[1])...)
			}
			cmd.Flags().VisitAll(func(flag *pflag.Flag) {
				assert.Equal(t, !flag.Hidden, slices.Contains(listed, flag.Name), "--%s", flag.Name)
			})
		})
	}
}

var (
	flagName  = regexp.MustCompile(`(?m)^  (?:-\w,|   ) --(\S+)`)
	firstWord = regexp.MustCompile(`(?m)^(\S+)`)
)

// namesListedBy returns the flags in a help of raftkv, or the settings that a command of raftbench lists.
func namesListedBy(t *testing.T, command string) []string {
	t.Helper()
	args := strings.Fields(command)
	if args[0] == "raftkv" {
		testutil.SkipIfShort(t)
		help, err := exec.CommandContext(t.Context(), filepath.Join(binDir, "raftkv"), args[1:]...).Output()
		require.NoError(t, err)
		return findAll(flagName, string(help))
	}
	code, list, stderr := raftbench(t.Context(), args...)
	require.Equal(t, exitDone, code, stderr)
	return findAll(firstWord, list)
}

func TestShortHelpShowsAFault(t *testing.T) {
	_, help, _ := raftbench(t.Context(), "run", "-h")
	assert.Regexp(t, `# .*downtime.*\n.* --events 'kill leader`, help)
}

func TestHelpNamesTheTargets(t *testing.T) {
	_, short, _ := raftbench(t.Context(), "run", "-h")
	assert.Contains(t, short, "--target")
	_, full, _ := raftbench(t.Context(), "help", "run")
	assert.Contains(t, full, "--target raftkv|hashicorp|")
}

func TestCompletion(t *testing.T) {
	for line, want := range map[string]string{
		"run ":                 "chunk-size",
		"show ":                "three-zones",
		"run --batching ":      "greedy",
		"run --batching none,": "none,greedy",
		"run --target ":        "hashicorp",
		"run --profile-kind ":  "mutex",
		"overview --preset ":   "three-zones",
		"cluster --storage ":   "wal",
		"report --format ":     "csv",
	} {
		args := append([]string{cobra.ShellCompRequestCmd}, strings.Split(line, " ")...)
		_, words, _ := raftbench(t.Context(), args...)
		assert.Contains(t, strings.Fields(words), want, line)
	}
}

// The list comes from the parser, which accepts no other forms.
func TestFieldsListAllEvents(t *testing.T) {
	_, list, _ := raftbench(t.Context(), "show", "--fields")
	entry := regexp.MustCompile(`(?m)^events .*`).FindString(list)

	_, err := eventscript.Parse("explode")
	require.Error(t, err)
	_, forms, _ := strings.Cut(err.Error(), "the valid events are: ")
	require.Contains(t, forms, string(eventscript.ActionStallDisk))
	for form := range strings.SplitSeq(forms, "; ") {
		assert.Contains(t, entry, form)
	}
}

func TestListFitsAPager(t *testing.T) {
	testutil.SkipIfRace(t, hasOneGoroutine)
	for _, args := range []string{"list", "list --set nodes=1"} {
		code, list, _ := raftbench(t.Context(), strings.Fields(args)...)
		require.Equal(t, exitDone, code)
		assert.NotRegexp(t, ".{81}", list)
	}
}

var (
	// flagEntry matches the help of a flag that takes a value, including its indented lines.
	flagEntry   = regexp.MustCompile(`(?m)^  (?:-\w,|   ) --(\S+) \S.*(?:\n {7}.*)*`)
	defaultNote = regexp.MustCompile(`\(default:? ([^)]+)\)`)
)

// defaultsInHelp returns the default that a help gives for each flag that takes a value.
func defaultsInHelp(t *testing.T, args ...string) map[string]string {
	t.Helper()
	_, help, _ := raftbench(t.Context(), args...)
	defaults := map[string]string{}
	for _, entry := range flagEntry.FindAllStringSubmatch(help, -1) {
		notes := defaultNote.FindAllStringSubmatch(strings.Join(strings.Fields(entry[0]), " "), -1)
		require.Len(t, notes, 1, "%s: %s", args, entry[0])
		defaults[entry[1]] = notes[0][1]
	}
	return defaults
}

func TestEveryFlagShowsItsDefault(t *testing.T) {
	for _, cmd := range newRootCommand("raftbench", withLibraries()).Commands() {
		assert.Subset(t, defaultsInHelp(t, "help", cmd.Name()), defaultsInHelp(t, cmd.Name(), "--help"))
	}
	short := defaultsInHelp(t, "run", "--help")
	assert.Subset(t, short, map[string]string{"topology": "multi-process", "nodes": "3", "chunking": "fragment"})
}

// The default in the help, or in the description of a setting, begins with the value that a run uses.
func TestDefaultsInHelpAreTrue(t *testing.T) {
	used := firstVariant(t, experiment.PlainLoad, "").Config
	simulated := firstVariant(t, experiment.PlainLoad, "--topology simulated --storage wal").Config
	used["cores"], used["disk-delay"] = simulated["cores"], simulated["disk-delay"]
	e, err := experiment.Load(experiment.PlainLoad, withLibraries())
	require.NoError(t, err)
	for _, s := range setting.List(&e.Measure) {
		used[s.Name] = s.String()
	}

	inWords := []string{"rate", "conns", "server-bin", "memory-limit", "profile-duration", "disk-delay-p99"}
	defaults := defaultsInHelp(t, "help", "run")
	for _, s := range new(experiment.DefaultSettings(withLibraries())).All() {
		if note := defaultNote.FindStringSubmatch(s.Usage); note != nil {
			defaults[s.Name] = note[1]
		}
	}
	for name, shown := range defaults {
		if value, ok := used[name]; ok && !slices.Contains(inWords, name) {
			assert.Regexp(t, "^"+regexp.QuoteMeta(value)+"($|[,; ])", shown, name)
		}
	}
}

// requireValid checks a command line without running it.
func requireValid(t *testing.T, args []string) {
	t.Helper()
	cmd, rest, err := newRootCommand("raftbench", withLibraries()).Find(args)
	require.NoError(t, err, "%q", args)
	require.True(t, cmd.HasParent(), "%q names no command", args)

	flags := runFlags{targets: withLibraries()}
	isRun := cmd.Name() == "run"
	if isRun {
		root := &cobra.Command{}
		cmd = flags.command()
		root.AddCommand(cmd)
		addPerNodeFlags(root, rest)
	}
	require.NoError(t, cmd.ParseFlags(rest), "%q", args)
	require.NoError(t, cmd.ValidateArgs(cmd.Flags().Args()), "%q", args)
	if isRun {
		names := cmd.Flags().Args()
		if len(names) == 0 {
			names = []string{""}
		}
		for _, name := range names {
			_, _, err := flags.expand(cmd, name)
			require.NoError(t, err, "%q", args)
		}
	}
}
