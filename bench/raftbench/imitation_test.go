package raftbench

import (
	"errors"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/command/resolve"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/stores/openraft"
	"raftlab/internal/testutil"
)

// calculate runs a command whose preset is an imitation, checks that it measures nothing, and returns its output.
func calculate(t *testing.T, args ...string) string {
	t.Helper()
	dir := newRunPath(t)
	code, stdout, stderr := raftbench(t.Context(), append(args, "--out", dir)...)
	require.Equal(t, exitInconclusive, code, stderr)
	assert.Empty(t, stdout)
	assert.NoDirExists(t, dir)
	assert.Contains(t, unwrap(stderr), "nothing was measured")
	return stderr
}

// printedCommand returns the arguments that a shell makes of the command which follows a purpose in some output.
func printedCommand(t *testing.T, output, purpose string) []string {
	t.Helper()
	match := regexp.MustCompile(purpose + `.*?\s+\S*raftbench\S* (run .*)`).FindStringSubmatch(output)
	require.NotNil(t, match, output)
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\0' `+match[1]).Output()
	require.NoError(t, err)
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}

func TestImitationsOnlyCalculate(t *testing.T) {
	const (
		longLink = " --preset openraft-0.9 --link-delay 10ms -c 4096"
		slowDisk = " --disk-delay 10ms --disk-delay-p99 0"
		window   = " --preset ratis --link-delay 50ms --value-size 64KiB -c 512 --vary raft.grpc.flow.control.window=1MB,2MB"
	)
	own := presetFile(t, "storage: wal\nraft-loop: serial\npacking: entry\n"+
		"options: [{name: Batch, settings: [batch-count, append-count]}]")
	for command, want := range testutil.OnlyIfShort(t, map[string]string{
		"run" + longLink: `^Limit at most ops/s max_payload_entries 15k 1 append of 300 writes`,
		"run --explain --disk-delay 0" + longLink: `at most ops/s max_payload_entries 15k .* --explain`,
		"run quick" + longLink:                    `max_payload_entries 15k .* run quick`,
		"overview" + longLink:                     `max_payload_entries 15k`,
		"run" + longLink + slowDisk:               `at most ops/s its design \(batching=none\) 100 1 write per fsync`,

		"run -c 1 --preset ratis" + slowDisk:               `clients=1 100 .* needs two fsyncs .* docs/programs.md`,
		"run --preset openraft-0.9 --link-delay 10ms -c 1": `clients=1 50 .* needs two round trips`,
		"run --preset ratis":                               `^No formula limits the throughput`,

		"run" + window:                     `window=1MB raft.grpc.flow.control.window 127 .* \S+window=2MB \S+window 247 `,
		"run --max-regression 5%" + window: `window=2MB \S+window 247 .* --max-regression 5%`,

		"run --preset " + own + slowDisk + " --set Batch=8": `at most ops/s Batch 800 8 writes per fsync`,
	}, "run"+longLink) {
		args := strings.Fields(command)
		output := calculate(t, args...)
		assert.Regexp(t, want, strings.TrimSpace(unwrap(output)), command)

		m := expandRequest(t, parseRequest(t, printedCommand(t, output, "Measure raftkv")[1:]...))
		_, imitates := m.Imitation()
		assert.False(t, imitates, command)
	}
}

// 160 entries of 32 KiB are within max_payload_entries, but above gRPC's default limit.
func TestImitationPrintsACommandThatMeasuresRaftkv(t *testing.T) {
	testutil.SkipIfShort(t)
	args := strings.Fields("run --topology simulated --cores 0 --preset openraft-0.9 --set max_payload_entries=200 " +
		"--link-delay 1ms --value-size 32KiB --keys 160 --rate 20 --warmup 100ms -d 1s")
	output := calculate(t, append(args, "--events", "join at 100ms")...)
	assert.Regexp(t, `Time at least .* snapshot .* a downtime or a catch-up. OpenRaft gives up`, unwrap(output))
	assert.NotContains(t, output, "retained log", "it would be raftkv's")

	command := printedCommand(t, output, "Measure raftkv")
	_, stdout, stderr := raftbench(t.Context(), append(command, "--out", newRunPath(t))...)
	assert.Contains(t, unwrap(stdout+stderr), "the appends to node 4 exceed max-message-size=4MiB")
}

// A setting of a preset is skipped if it has no effect, but a flag is then an error.
func TestCommandForRaftkvHasTheSettingsOfTheImitation(t *testing.T) {
	testutil.SkipIfShort(t)
	loads := []string{
		"--op get", "--storage memory", "--nodes 1", "--raft-loop async,serial", "--preset three-zones --explain",
		"--chunking fragment --chunk-size 64KiB,1MiB", "--link-delay 1ms --vary tcp_wmem/tcp_rmem=1MiB,8MiB",
		"batching", "catch-up", "failover", "throughput",
	}
	for _, preset := range []string{"openraft-0.9", "ratis"} {
		for _, load := range loads {
			req := parseRequest(t, strings.Fields("--preset "+preset+" "+load)...)
			_, m, err := resolve.Request(req, withLibraries())
			if _, isPointless := errors.AsType[*experiment.SubjectError](err); isPointless {
				continue
			}
			require.NoError(t, err, req.String())
			pasted := expandRequest(t, paste(t, resolve.AsRaftkv(req, m))).Measured()
			require.Len(t, pasted, len(m.Measured()), req.String())
			for i, v := range m.Measured() {
				assert.Equal(t, v.Config, pasted[i].Config, req.String())
			}
		}
	}
}

func TestImitationPrintsACommandForItsRealTarget(t *testing.T) {
	testutil.SkipIfShort(t)
	const load = " --cores 0 --keys 2 --link-delay 1ms --disk-delay 5ms -c 2 -d 100ms --warmup 50ms --batching none"
	output := calculate(t, strings.Fields("run --topology simulated --set MaxAppendEntries=8 --preset "+
		savedPreset("hashicorp-raft")+load)...)
	command, dir := printedCommand(t, output, "Measure the software itself, without batching=none"), newRunPath(t)
	code, _, stderr := raftbench(t.Context(), append(command, "--out", dir)...)
	require.Equal(t, exitDone, code, stderr)
	assert.Subset(t, readRun(t, dir).Variants[0].Config, map[string]string{
		"target": "hashicorp", "MaxAppendEntries": "8", "storage": "wal", "disk-delay": "5ms",
	})

	var out strings.Builder
	args := strings.Fields("raftbench run --preset openraft-0.9 --vary max_payload_entries=8,16 --disk-delay 5ms " +
		"--link-delay 5ms --topology simulated --max-regression 5%")
	require.Equal(t, exitInconclusive, Run(t.Context(), args, &out, &out, openraft.System()), out.String())
	assert.Equal(t, strings.Fields("run --target openraft-example --link-delay 5ms --storage memory"),
		printedCommand(t, out.String(), "itself, without append-count=8,16 and disk-delay=5ms"))

	for keys, want := range map[string]string{
		"name: ours, program: bin/ours, build: make ours": `runs with bin/ours and --target ours, after "make ours"`,
		"name: ours": `see docs/programs.md`,
	} {
		preset := presetFile(t, "storage: wal\nreal-target: {"+keys+"}")
		assert.Regexp(t, want, unwrap(calculate(t, "run", "--preset", preset, "--disk-delay", "5ms")), keys)
	}
	output = calculate(t, "run", "--preset", savedPreset("hashicorp-raft"), "--op", "scan")
	assert.Contains(t, unwrap(output), "cannot run this: target=hashicorp does not support op=scan")
}

func TestOnlyPresetsThatRenameRaftkvAreImitations(t *testing.T) {
	for _, name := range experiment.PresetNames() {
		_, imitates := expandRequest(t, parseRequest(t, "--preset", name)).Imitation()
		assert.Equal(t, name == "openraft-0.9" || name == "ratis", imitates, name)
	}
}

// The archive has a failover that release 0.10.0 measured with an imitation, and a run of --explain that a later build
// did. Never record them again.
func TestStoredRunsOfImitationsOpenWithAWarning(t *testing.T) {
	chdirToArchive(t, "testdata/imitations.zip")
	for dir, preset := range map[string]string{"failover": "hashicorp-raft", "explanation": "openraft-0.9"} {
		stored := readJSON[map[string]any](t, filepath.Join(dir, rundir.RunFile))
		delete(stored, "schema")
		assertKeeps(t, dir, stored, asJSON(t, readRun(t, dir)))

		code, stdout, stderr := raftbench(t.Context(), "report", dir)
		require.Equal(t, exitDone, code, stderr)
		assert.Contains(t, unwrap(stdout), "measured raftkv, and not the software that the preset "+preset+" imitates")
	}
}
