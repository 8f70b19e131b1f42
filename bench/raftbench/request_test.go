package raftbench

import (
	"cmp"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/command/resolve"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/testsupport/fakestore"
	"raftlab/internal/testutil"
	"raftlab/kv/setting"
)

// The tests in this file hold one law: every printed command expands to the settings that it promises. A report
// prints only requests, so they check that a request survives printing, and what each changed request means.

// parseRequest returns the request of the arguments of "raftbench run".
func parseRequest(t *testing.T, args ...string) request.Request {
	t.Helper()
	f := &runFlags{targets: withLibraries()}
	cmd := f.command()
	root := &cobra.Command{Use: "raftbench"}
	root.AddCommand(cmd)
	addPerNodeFlags(root, args)
	require.NoError(t, cmd.ParseFlags(args), "%q", args)
	require.LessOrEqual(t, cmd.Flags().NArg(), 1, "%q", args)
	return f.newRequest(cmd, cmd.Flags().Arg(0))
}

// paste returns the request that a user makes by pasting the command of another into a shell.
func paste(t *testing.T, r request.Request) request.Request {
	t.Helper()
	return parseRequest(t, argsOf(t, r.String())...)
}

// argsOf returns the arguments that a shell passes to "raftbench run" for a whole command.
func argsOf(t *testing.T, command string) []string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\0' `+command).Output()
	require.NoError(t, err, command)
	words := strings.Split(string(out), "\x00")
	return words[2 : len(words)-1]
}

func expandRequest(t *testing.T, r request.Request) *experiment.Matrix {
	t.Helper()
	_, m, err := resolve.Request(r, withLibraries())
	require.NoError(t, err, r.String())
	return m
}

// A flag that the request lacks would be lost from every command that a report prints.
func TestEveryFlagIsPartOfTheRequest(t *testing.T) {
	values := map[string]string{
		"duration": "3s", "int": "7", "uint64": "7", "fraction": "0.025", "bool": "true", "stringSlice": "a:1,b:1",
	}
	special := map[string]string{"preset": "three-zones", "set": `a="b,c"`, "vary": `a="b,c", d`}
	newRunCommand(withLibraries()).Flags().VisitAll(func(flag *pflag.Flag) {
		if _, isSetting := flag.Value.(settingFlag); isSetting || flag.Name == "out" {
			return
		}
		r := parseRequest(t, "--"+flag.Name+"="+cmp.Or(special[flag.Name], values[flag.Value.Type()], "it's $x"))
		assert.Contains(t, r.Words(), "--"+flag.Name)
		assert.Equal(t, r, paste(t, r))
	})
}

func TestRequestsSurvivePrinting(t *testing.T) {
	for _, args := range [][]string{
		{},
		{"my file.yaml", "--verify=false", "--explain=false"},
		{"quick", "-c", "1,2", "--server-bin", `"a,b",c`, "--link-delay@2+3", "1ms", "--max-regression", "7%"},
		{"--events", "kill leader at 1s; join at 2s", "--set", "workload=it's", "--vary", "nodes=3"},
		{"--preset", "etcd", "--preset", presetFile(t, "nodes: 5"), "--workload", `"a,b"`},
	} {
		r := parseRequest(t, args...)
		assert.Equal(t, r, paste(t, r), "%q", args)
	}
}

// loadsToExplain are plain loads whose settings come from flags and presets, some of which have no effect.
func loadsToExplain(t *testing.T) []string {
	t.Helper()
	return []string{
		"-c 4",
		"-c 16 --batching none --keys 10 -d 1s --preset " +
			presetFile(t, "{batch-count: 2, raft-loop: serial, storage: wal, disk-delay: 10ms}"),
		"-c 1 --link-delay 5ms --link-delay@3 9ms -d 200ms --keys 2",
		"--preset openraft-0.9 --preset three-zones --rate 100 --topology in-process",
		"--preset hashicorp-raft --set MaxAppendEntries=8 --inflight-messages 4",
		"--preset ratis --link-delay 1ms",
		"--batching linger --linger 9ms --inflight-messages@1 1 --chunking paced --value-size 1MiB",
		"--chunking none --preset " + presetFile(t, "{chunk-size: 8KiB, linger: 7ms, link-delay@5: 1ms}"),
	}
}

func TestTheHintToExplainKeepsTheLoad(t *testing.T) {
	testutil.SkipIfRace(t, hasOneGoroutine)
	for _, args := range testutil.FewIfShort(t, loadsToExplain(t)) {
		load := parseRequest(t, strings.Fields(args)...)
		hint, ok := resolve.Explanation(load, &expandRequest(t, load).Variants[0], withLibraries())
		require.True(t, ok, args)
		simulated := load.WithSetting("topology", cluster.Simulated)
		assert.Equal(t, expandRequest(t, simulated).Variants[0].Config, expandRequest(t, paste(t, hint)).Variants[0].Config)
	}
}

// Whichever change --explain recommends, its command gives the settings that were measured.
func TestTheCommandOfARemedyGivesItsSettings(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, "it only plans runs, in a single goroutine")
	counters := map[string]uint64{} // the load has reached every limit
	for _, s := range new(experiment.DefaultSettings(withLibraries())).All() {
		for _, counter := range s.Evidence {
			counters[counter] = 1
		}
	}
	for _, args := range loadsToExplain(t) {
		r := parseRequest(t, strings.Fields(args+" --explain")...).Without("topology")
		e, load, err := resolve.Request(r, withLibraries())
		require.NoError(t, err, args)
		r = e.InOwnNames(r) // as a run records it
		m, _ := load.WithChanges(slices.Concat(load.Reversals(), load.Changes(counters)))
		require.Greater(t, len(m.Variants), 10, args)
		for _, v := range m.Measured()[1:] {
			if v.Change.Role == setting.RoleTuning {
				next := parseRequest(t, findings.NextRequest(r, &v.Variant).Words()[2:]...)
				assert.Equal(t, v.Config, expandRequest(t, next).Variants[0].Config, next.String())
			}
		}
	}
}

// A longer or repeated run has the same variants.
func TestCommandsForAnotherMeasurementKeepTheVariants(t *testing.T) {
	for _, args := range []string{
		"quick --preset three-zones --repetitions 2", "-c 4,8 --batching greedy,none -d 1s", "--rate 100,200",
		"--chunk-size 16KiB,1MiB --value-size 4MiB --max-regression 2%", "--link-delay@3 9ms --explain",
	} {
		r := parseRequest(t, strings.Fields(args)...)
		next := r.WithMeasure("repetitions", "12").WithMeasure("warmup", "3s").WithMeasure("duration", "7s").WithSeed(5)
		want, got := expandRequest(t, r).Measured(), expandRequest(t, paste(t, next)).Measured()
		require.Len(t, got, len(want), args)
		for i := range want {
			assert.Equal(t, want[i].Config, got[i].Config, args)
		}
	}
}

func TestAnEmptyNameIsNotThePlainLoad(t *testing.T) {
	code, _, stderr := raftbench(t.Context(), "run", "")
	assert.Equal(t, exitUsage, code)
	assert.Contains(t, stderr, `unknown experiment ""`)
}

func TestOnlyTheCommandLineNamesPrograms(t *testing.T) {
	targets := withLibraries()
	require.NoError(t, targets.AddSystem(fakestore.Stub("other", &struct {
		Server cluster.Program `setting:"other-server" usage:"path of the server"`
	}{})))
	for _, key := range []string{"server-bin", "other-server"} {
		want := "line 2: " + key + " names a program to run, so it is accepted only on the command line"
		_, err := experiment.LoadPreset(presetFile(t, "nodes: 3\n"+key+": mine"), targets)
		require.ErrorContains(t, err, want)
		for _, line := range []string{"fixed: {%s: a}", "vary: {%s: [a, b]}", "include: [{%s: a}]", "baseline: {%s: a}"} {
			_, err = experiment.Load(experimentFile(t, "name: x\n"+fmt.Sprintf(line, key)), targets)
			assert.ErrorContains(t, err, want, line)
		}
	}
	m := expandRequest(t, parseRequest(t, "--server-bin", "mine"))
	assert.Equal(t, "mine", m.Variants[0].Spec().Cluster.ServerBin)
}
