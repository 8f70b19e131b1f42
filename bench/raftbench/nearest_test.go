package raftbench

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/lab/generator"
	"raftlab/bench/stores/etcd"
	"raftlab/internal/process"
	"raftlab/internal/testutil"
)

// nearestCommand matches the end of a refusal, with what the command loses and the command itself.
var nearestCommand = regexp.MustCompile(`\. The nearest command that runs ([^:]*): (raftbench run.*)$`)

// refusalOf returns the error with which "raftbench run" refuses some arguments before its first trial, or nil.
func refusalOf(t *testing.T, args []string) error {
	t.Helper()
	f := &runFlags{targets: withLibraries()}
	require.NoError(t, f.targets.AddSystem(etcd.System()))
	cmd := f.command()
	cmd.SetContext(t.Context())
	root := newRootCommand("raftbench", f.targets)
	root.ResetCommands()
	root.AddCommand(cmd)
	addPerNodeFlags(root, args)
	addProgramFlags(root, args, f.targets)
	require.NoError(t, cmd.ParseFlags(args), "%q", args)

	name := cmd.Flags().Arg(0)
	e, m, err := f.expand(cmd, name)
	if err == nil {
		err = lab.NewPlanner(e, m, generator.Environment(process.CurrentBuild()).MemoryBytes).CheckMemory()
	}
	return f.offerNearest(cmd, cmd.Flags().Args(), err)
}

// nearestFlags returns the flags of the command with which the refusal of some others ends.
func nearestFlags(t *testing.T, flags string) string {
	t.Helper()
	match := nearestCommand.FindStringSubmatch(fmt.Sprint(refusalOf(t, strings.Fields(flags))))
	require.NotNil(t, match, flags)
	return strings.TrimPrefix(match[2], "raftbench run ")
}

// setEtcdInstalled leaves only a shell on PATH, and perhaps a program named etcd, which is never started.
func setEtcdInstalled(t *testing.T, isInstalled bool) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.Symlink("/bin/sh", filepath.Join(dir, "sh")))
	if isInstalled {
		require.NoError(t, os.Symlink("/bin/sh", filepath.Join(dir, "etcd")))
	}
	t.Setenv("PATH", dir)
}

func TestRefusalEndsWithTheNearestCommand(t *testing.T) {
	testutil.SkipIfRace(t, hasOneGoroutine)
	setEtcdInstalled(t, true)
	const pause = "--events 'pause leader at 1s for 2s'"
	for _, tt := range testutil.FewIfShort(t, []struct{ flags, loss, want string }{
		{"--preset etcd --conns 1 --explain", "drops --conns", "--preset etcd --explain"},
		{"--rate 100 --think-time 1ms", "drops --think-time", "--rate 100"},
		{"--disk-delay 1ms,5ms", "is", "--disk-delay 1ms,5ms --storage wal"},
		{"--append-count 4", "is", "--append-count 4 --raft-loop blocking --storage wal"},
		{"--link-delay@4 9ms", "is", "--link-delay@4 9ms --nodes 5"},
		{"--metric get-p99", "is", "--op get --metric get-p99"},
		{"--endpoints user:hunter2@localhost:1 --explain", "drops --endpoints", "--explain"},
		{"--rate 100,200 --explain", "drops --explain", "--rate 100,200"},
		{"--explain --profile cpu --profile-dir d", "drops --profile and --profile-dir", "--explain"},
		{"--explain " + pause, "drops --explain", pause},
		{"--topology simulated " + pause, "changes --topology", pause + " --topology multi-process"},
		{"--preset etcd " + pause, "drops the preset etcd", pause + " --target etcd --storage wal"},
		{"--preset etcd --value-size 2MiB", "is", "--preset etcd --value-size 2MiB --max-request-size 4MiB"},
		{"failover --preset etcd-raft", "drops the preset etcd-raft", "failover --storage wal"},
		{"--target etcd --explain", "drops --target", "--preset etcd --explain"},
		{"--vary MaxAppendEntries=8,64", "is", "--preset hashicorp-raft --vary MaxAppendEntries=8,64"},
		{
			"--preset etcd --backend-batch-interval 1s --disk-bandwidth 10MB/s", "drops --backend-batch-interval",
			"--preset etcd --disk-bandwidth 10MB/s",
		},
	}) {
		err := refusalOf(t, argsOf(t, "raftbench run "+tt.flags))
		require.Error(t, err, tt.flags)
		if match := nearestCommand.FindStringSubmatch(err.Error()); assert.NotNil(t, match, err) {
			assert.Equal(t, []string{tt.loss, "raftbench run " + tt.want}, match[1:])
		}
	}
}

func TestSomeRefusalsHaveNoCommand(t *testing.T) {
	testutil.SkipIfRace(t, hasOneGoroutine)
	setEtcdInstalled(t, false)
	for flags, want := range map[string]string{
		"--batching gredy --disk-delay 1ms":              "did you mean greedy?",
		"--preset etcd --set backend-batch-intervall=1s": "unknown",
		"--metric p9x":        "metric",
		"--max-regression 2%": "requires --vary",
		"--preset etcd --backend-batch-limit 10,100":          "target=etcd, whose program is not installed",
		"--endpoints user:hunter2@localhost:1":                "must not contain",
		"--endpoints localhost:1 --tls-key hunter2 --cores 2": "cores=2 has no effect",
	} {
		err := refusalOf(t, strings.Fields(flags))
		require.ErrorContains(t, err, want, flags)
		assert.NotContains(t, err.Error(), "hunter2")
		assert.NotContains(t, err.Error(), "nearest", flags)
	}
}

// The store that fits depends on the machine, but none has 100 TiB.
func TestRefusalForMemoryOffersAStoreThatFits(t *testing.T) {
	testutil.SkipIfShort(t)
	code, _, stderr := raftbench(t.Context(), "run", "--preset", "etcd-raft", "--value-size", "1MiB", "--keys", "1,100M")
	assert.Equal(t, exitUsage, code)
	match := nearestCommand.FindStringSubmatch(strings.TrimSpace(stderr))
	require.NotNil(t, match, stderr)
	assert.Equal(t, "changes --keys", match[1])
	assert.Regexp(t, `--keys 1,[125]0*$`, match[2])
	assert.NoError(t, refusalOf(t, argsOf(t, match[2])))
}

// firstCommands generates arguments that are well formed, but often do not go together.
var firstCommands = rapid.Custom(func(t *rapid.T) []string {
	draw := func(choices ...string) []string { return strings.Fields(rapid.SampledFrom(choices).Draw(t, "flags")) }
	args := slices.Concat(
		draw("", "--preset etcd", "--preset hashicorp-raft", "--preset etcd-raft", "--target etcd", "--target hashicorp",
			"--preset three-zones", "--target raftkv,etcd-raft", "quick"),
		draw("", "", "", "--topology simulated", "--topology in-process", "--topology multi-process"),
		draw("", "", "--explain"),
		draw("", "", "--batching none,greedy", "--disk-delay 1ms,5ms", "--rate 100,200", "--linger 1ms,2ms",
			"--vary MaxSizePerMsg=4KiB,1MiB", "--nodes 3,5 --max-regression 5%"),
		draw("", "--conns 1", "--cores 0", "--cores 4", "--storage memory", "--link-delay@5 9ms", "--tls on",
			"--set MaxAppendEntries=8", "--heartbeat-interval 50", "--disk-bandwidth 50MB/s", "--chunk-size 8KiB"),
		draw("", "", "--value-size 8MiB", "--keys 100M --value-size 64KiB", "--workload ycsb-e", "--read-ratio 0.9",
			"--metric memory", "--metric catch-up", "--profile-kind mutex", "-d 500ms"),
	)
	events := rapid.SampledFrom([]string{
		"", "", "", "kill leader at 1s; restart killed at 2s", "pause leader at 1s for 1s", "join at 1s",
		"stall-disk leader at 1s for 1s",
	}).Draw(t, "events")
	if events != "" {
		args = append(args, "--events", events)
	}
	return args
})

func TestTheCommandOfEveryRefusalIsAccepted(t *testing.T) {
	testutil.SkipIfRace(t, hasOneGoroutine)
	setEtcdInstalled(t, true)
	var refusals, commands int
	seeds := testutil.SeedsFrom(1, 50)
	if testing.Short() {
		seeds = seeds[:4]
	}
	ranAll := testutil.ForSeeds(t, seeds, 500, func(t *testing.T, seed uint64) {
		args := firstCommands.Example(int(seed))
		err := refusalOf(t, args)
		if err == nil {
			return
		}
		refusals++
		match := nearestCommand.FindStringSubmatch(err.Error())
		if match == nil {
			t.Logf("no command for %q: %v", args, err)
			return
		}
		commands++
		next := argsOf(t, match[2])
		require.NoError(t, refusalOf(t, next), "%q", args)
		if i := slices.Index(args, "--events"); i >= 0 {
			assert.Contains(t, next, args[i+1])
		}
		isList := func(arg string) bool { return strings.Contains(arg, ",") }
		assert.Equal(t, slices.ContainsFunc(args, isList), slices.ContainsFunc(next, isList), "%q became %q", args, next)
	})
	if ranAll && !testing.Short() {
		t.Logf("%d of %d refusals have a command", commands, refusals)
		assert.Greater(t, commands, refusals*9/10)
	}
}
