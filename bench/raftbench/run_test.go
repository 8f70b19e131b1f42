package raftbench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/clustertest"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/testutil"
)

// smoke is small, and has every topology, target and kind of operation. Nobody is
// elected but at the start, though a process gets no CPU for seconds.
const smoke = `
name: smoke
question: Does everything work together?
fixed: {keys: 100, clients: 4, tick: 500ms}
include:
  - {topology: in-process, target: direct, op: [put, mixed]}
  - {topology: in-process, op: put}
  - {topology: processes, op: [put, get]}
  - {topology: processes, calls: batched, op: mixed, read: follower}
  - {topology: [in-process, processes], calls: batched, op: mixed}
  - {topology: in-process, op: put, rate: 500}
  - {topology: processes, calls: batched, op: mixed, key-distribution: sequential}
  - {topology: in-process, op: put, value-size: 600KiB, chunking: [none, fragment], chunk-size: 64KiB, max-message-size: 512KiB}
baseline: {chunking: fragment}
ceiling: echo
measure: {warmup: 50ms, duration: 400ms, repetitions: 1, profile-duration: 0s}
`

// joining has windows in which a process can start on a machine that is busy, and
// profiles of every topology.
const joining = `
name: joining
question: Does a node that joins keep others from their work?
fixed: {keys: 100, clients: 4, op: put, log-retention: 64KiB, tick: 500ms}
include:
  - {topology: [in-process, processes], events: join at 20ms}
ceiling: none
measure: {warmup: 50ms, duration: 2s, repetitions: 1, profile-duration: 1s}
`

// TestSmoke runs an experiment end to end and checks the run folder.
func TestSmoke(t *testing.T) {
	testutil.SkipIfShort(t)
	patiently(t, func(errorf errorf) { smokes(t, errorf) })
	noProcess(t)
}

func smokes(t *testing.T, errorf errorf) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "run")
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "raftbench"), "run", experimentFile(t, smoke), "--out", dir, "--seed", "5")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		errorf("%v\n%s", err, stderr.String())
		return
	}
	for _, want := range []string{"smoke: Does everything work together?", " measurements, about ", "seed 5; run folder " + dir, "skipped chunk-size=64KiB chunking=none"} {
		if !strings.Contains(stderr.String(), want) {
			t.Errorf("stderr lacks %q:\n%s", want, stderr.String())
		}
	}
	run, err := results.ReadRun(dir)
	require.NoError(t, err)
	if !run.Complete || run.TrialsCompleted != run.TrialsPlanned || len(run.Trials) != run.TrialsPlanned || run.Seed != 5 {
		t.Errorf("complete %v, %d of %d trials, seed %d", run.Complete, run.TrialsCompleted, run.TrialsPlanned, run.Seed)
	}
	variants := map[string]results.Variant{}
	for _, v := range run.Variants {
		variants[v.ID] = v
	}
	for i := range run.Trials {
		checkTrial(t, errorf, dir, &run.Trials[i], variants[run.Trials[i].Variant])
	}
	for _, name := range []string{"results.txt", "report.html"} {
		info, err := os.Stat(filepath.Join(dir, name))
		require.NoError(t, err, "%s", name)
		require.NotEqualValues(t, 0, info.Size(), "%s", name)
	}
	for _, format := range []string{"text", "html"} {
		if code, out, stderr := commandLine(t.Context(), "report", dir, "--format", format); code != 0 || len(out) < 500 {
			t.Errorf("report as %s: exit %d, %d bytes, %s", format, code, len(out), stderr)
		}
	}
}

// ran runs an experiment and reads it back; nil when that failed. On a busy machine all
// trials may be invalid, which is the caller's to judge.
func ran(t *testing.T, errorf errorf, source string, args ...string) (run *results.Run, dir, out string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "run")
	code, out, stderr := commandLine(t.Context(), append([]string{"run", experimentFile(t, source), "--out", dir}, args...)...)
	if code != exitDone && code != exitInvalid {
		errorf("exit %d\n%s%s", code, out, stderr)
		return nil, "", ""
	}
	run, err := results.ReadRun(dir)
	require.NoError(t, err)
	return run, dir, out
}

func TestJoining(t *testing.T) {
	testutil.SkipIfShort(t)
	patiently(t, func(errorf errorf) {
		run, dir, _ := ran(t, errorf, joining, "--set", "server-bin="+filepath.Join(bin, "raftkv"))
		if run == nil {
			return
		}
		if len(run.Trials) != 4 {
			t.Errorf("%d trials", len(run.Trials))
		}
		for i := range run.Trials {
			checkTrial(t, errorf, dir, &run.Trials[i], run.Variants[slices.IndexFunc(run.Variants, func(v results.Variant) bool { return v.ID == run.Trials[i].Variant })])
		}
	})
	noProcess(t)
}

// checkTrial reports errors to t, and effects of a stalled machine to errorf.
func checkTrial(t *testing.T, errorf errorf, dir string, trial *results.Trial, v results.Variant) {
	t.Helper()
	name := v.Name + " " + trial.Kind
	if len(trial.Violations) != 0 {
		t.Errorf("%s: %v", name, trial.Violations)
	}
	// Whether an open loop keeps its schedule is up to the machine.
	valid := trial.Outcome == results.OutcomeOK || v.Config["rate"] != "0"
	if trial.Outcome == results.OutcomeFailed || !valid || trial.Operations == 0 || trial.Errors != 0 {
		errorf("%s: %s (%s), %d operations, %d errors %v", name, trial.Outcome,
			trial.Problem, trial.Operations, trial.Errors, trial.ErrorsByCode)
		return
	}
	if v.Role != results.RoleEcho && trial.VerifiedKeys == 0 && v.Config["op"] != "get" {
		errorf("%s: no key was read back: %s", name, trial.Unverified)
	}
	joins, events := strings.HasPrefix(v.Config["events"], experiment.ActionJoin), len(trial.Events)
	// The shorter window of a profile may end before the node has started.
	if joins != (events == 2 || events == 1 && trial.Kind == results.TrialProfile) || joins && trial.Events[0].Action != experiment.ActionJoin {
		errorf("%s: events %+v", name, trial.Events)
	}
	checkStages(errorf, name, trial, v)
	if len(trial.Processes) == 0 {
		errorf("%s: no process", name)
	}
	if trial.Kind == results.TrialProfile {
		checkProfiles(errorf, dir, trial, v)
		return
	}
	// The histograms, run.json and the acknowledged operations agree.
	f, err := os.Open(filepath.Join(dir, trial.Hlog))
	require.NoError(t, err)
	defer func() { _ = f.Close() }()
	var counted int64
	log := hdrhistogram.NewHistogramLogReader(f)
	for {
		h, err := log.NextIntervalHistogram()
		require.NoError(t, err)
		if h == nil {
			break
		}
		if h.Tag() == "put" || h.Tag() == "get" {
			counted += h.TotalCount()
		}
	}
	if uint64(counted) != trial.Operations || trial.Response["all"].Count != trial.Operations {
		t.Errorf("%s: %d in the hlog, %d in the response times, %d operations", name, counted, trial.Response["all"].Count, trial.Operations)
	}
	var inSeries uint64
	for _, p := range trial.Series {
		inSeries += p.Operations
	}
	if inSeries != trial.Operations {
		t.Errorf("%s: %d in the series, %d operations", name, inSeries, trial.Operations)
	}
}

func checkProfiles(errorf errorf, dir string, trial *results.Trial, v results.Variant) {
	processes := []string{"process"}
	if v.Config["topology"] == "processes" {
		processes = []string{"generator", "node1", "node2", "node3"}
	}
	if len(trial.Profiles) != 6*len(processes) {
		errorf("%s: profiles %v", v.Name, trial.Profiles)
	}
	for _, p := range processes {
		for _, kind := range []string{"cpu", "heap", "allocs", "mutex", "block", "goroutine"} {
			path := filepath.Join(dir, "pprof", v.ID, p, kind+".pb.gz")
			if info, err := os.Stat(path); err != nil || info.Size() == 0 {
				errorf("%s: %v", path, err)
			}
		}
	}
}

// noProcess checks that nothing of bin runs any more.
func noProcess(t *testing.T) {
	t.Helper()
	testutil.Eventually(t, "end of all processes", func() bool { return len(running(t)) == 0 })
}

func running(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	require.NoError(t, err)
	var left []string
	for _, f := range files {
		cmdline, err := os.ReadFile(f)
		if err != nil {
			continue // it ended
		}
		if program, _, _ := strings.Cut(string(cmdline), "\x00"); strings.HasPrefix(program, bin) {
			left = append(left, strings.ReplaceAll(string(cmdline), "\x00", " "))
		}
	}
	return left
}

// TestSideBySide: the clusters of a block take turns. Each trial has its own operations, counters and
// CPU time, no leader is lost while its cluster is stopped, and all that was written is there.
func TestSideBySide(t *testing.T) {
	testutil.SkipIfShort(t)
	const source = "name: beside\nceiling: none\nfixed: {topology: processes, keys: 100, tick: 500ms}\nvary: {clients: [1, 8]}\ninclude: [{op: [put, get]}]\n" +
		"baseline: {clients: 1}\nmeasure: {warmup: 50ms, duration: 400ms, repetitions: 2, profile-duration: 0s}\n"
	patiently(t, func(errorf errorf) {
		run, _, _ := ran(t, errorf, source, "--set", "server-bin="+filepath.Join(bin, "raftkv"))
		if run == nil {
			return
		}
		if !run.Complete || !run.Experiment.Interleaved {
			t.Errorf("complete %v, side by side %v", run.Complete, run.Experiment.Interleaved)
		}
		for i := range run.Trials {
			tr := &run.Trials[i]
			ok := tr.Outcome == results.OutcomeOK || tr.Outcome == results.OutcomeLate // as the machine allows
			if !ok || tr.Operations == 0 || tr.WindowS < 0.3 || tr.Processes[results.ProcessGenerator].CPUS <= 0 {
				errorf("%s is %s (%s): %d operations in %.2f s, processes %+v", run.TrialName(tr), tr.Outcome, tr.Problem, tr.Operations, tr.WindowS, tr.Processes)
			}
			if tr.Counters["elections_won"] > 0 || tr.AckedKeys > 0 && tr.VerifiedKeys == 0 {
				errorf("%s: %d elections, %d of %d keys read back", run.TrialName(tr), tr.Counters["elections_won"], tr.VerifiedKeys, tr.AckedKeys)
			}
		}
	})
	noProcess(t)
}

// A run that is cut short, in order or not, leaves a readable run that says so,
// and no process, though most nodes of a block are stopped.
func TestCutShort(t *testing.T) {
	testutil.SkipIfShort(t)
	file := experimentFile(t, "name: long\nceiling: none\nfixed: {topology: processes, keys: 100}\nvary: {clients: [1, 2]}\nbaseline: {clients: 1}\nmeasure: {warmup: 50ms, duration: 400ms, repetitions: 50}\n")
	for _, c := range []struct {
		signal syscall.Signal
		code   int
	}{{syscall.SIGINT, exitInterrupted}, {syscall.SIGTERM, exitInterrupted}, {syscall.SIGKILL, -1}} {
		t.Run(c.signal.String(), func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "run")
			cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "raftbench"), "run", file, "--out", dir)
			var stderr bytes.Buffer
			cmd.Stderr = &stderr
			require.NoError(t, cmd.Start())
			for { // until a trial is recorded and the next one has its nodes
				run, err := results.ReadRun(dir)
				if err == nil && run.TrialsCompleted >= 1 && len(running(t)) > 4 {
					break
				}
				if err != nil && !errors.Is(err, fs.ErrNotExist) {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Millisecond)
			}
			require.NotNil(t, results.ReadProgress(dir), "it does not look running")
			for range 2 { // as timeout(1) does
				require.NoError(t, cmd.Process.Signal(c.signal))
			}
			err := cmd.Wait()
			assert.Nil(t, results.ReadProgress(dir), "it still looks running")
			var exit *exec.ExitError
			if !errors.As(err, &exit) || exit.ExitCode() != c.code {
				t.Errorf("ended with %v, want code %d\n%s", err, c.code, stderr.String())
			}
			noProcess(t)
			run, err := results.ReadRun(dir)
			require.NoError(t, err)
			if run.Complete || run.TrialsCompleted < 1 || run.TrialsCompleted >= run.TrialsPlanned {
				t.Errorf("complete %v, %d of %d trials", run.Complete, run.TrialsCompleted, run.TrialsPlanned)
			}
			code, out, _ := commandLine(t.Context(), "report", dir)
			require.Equal(t, 0, code, "its report: exit %d\n%s", code, out)
			require.Contains(t, out, "INCOMPLETE", "its report: exit %d\n%s", code, out)
		})
	}
}

// Of several experiments each can fail the command, not only the last, and all take the user's seed.
func TestRunOfSeveral(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Cleanup(func() { driver.Systems = nil })
	driver.Systems = []*target.System{{Name: "none", Start: func(context.Context, target.Cluster) (*target.Servers, error) {
		return nil, errors.New("no server")
	}}}
	const source = "name: x\nceiling: none\nfixed: {%s, keys: 10}\nmeasure: {warmup: 0s, duration: 50ms, repetitions: 1, profile-duration: 0s}\n"
	bad, good := experimentFile(t, fmt.Sprintf(source, "target: none")), experimentFile(t, fmt.Sprintf(source, "topology: in-process"))
	code, _, stderr := commandLine(t.Context(), "run", "--seed", "7", bad, good)
	assert.Equal(t, exitFailed, code, stderr)
	folders, err := results.ListRuns(runsRoot)
	require.NoError(t, err)
	require.Len(t, folders, 2)
	for _, dir := range folders {
		run, err := results.ReadRun(dir)
		require.NoError(t, err)
		assert.EqualValues(t, 7, run.Seed)
	}
}

// Each run records the command that repeats it, without the experiments beside it.
func TestCommandOfOne(t *testing.T) {
	cmd := newRunCommand()
	require.NoError(t, cmd.ParseFlags(strings.Fields("my.yaml --set op=get quick --verify --endpoints a:1,b:1 --repetitions=2 --set nodes=1")))
	const want = "run quick --endpoints a:1 --endpoints b:1 --repetitions 2 --set op=get --set nodes=1 --verify"
	assert.Equal(t, want, strings.Join(reproduceCommand(cmd, "quick")[1:], " "))
}

// TestRunOutlivesReader: a run completes and writes its report after its output was closed.
func TestRunOutlivesReader(t *testing.T) {
	file := experimentFile(t, "name: x\nceiling: none\nfixed: {topology: in-process, target: direct, keys: 50}\nmeasure: {warmup: 20ms, duration: 100ms, repetitions: 1}\n")
	dir := filepath.Join(t.TempDir(), "run")
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer writer.Close() //nolint:errcheck // the test is over
	require.NoError(t, reader.Close())
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "raftbench"), "run", file, "--no-profiles", "--out", dir)
	cmd.Stdout, cmd.Stderr = writer, writer
	err = cmd.Run()
	assert.NoError(t, err, "ended with %v", err)
	_, err = os.Stat(filepath.Join(dir, report.HTMLFile))
	assert.NoError(t, err)
}

// A cluster that runs already is driven where it is, and left there.
func TestEndpoints(t *testing.T) {
	testutil.SkipIfShort(t)
	c := clustertest.Start(t, cluster.Config{Topology: cluster.InProcess})
	const source = "name: x\nfixed: {keys: 50}\nvary: {op: [put, get]}\nmeasure: {warmup: 20ms, duration: 500ms, repetitions: 2}\n"
	patiently(t, func(errorf errorf) {
		run, dir, _ := ran(t, errorf, source, "--no-profiles", "--endpoints", strings.Join(c.Endpoints(), ","))
		if run == nil {
			return
		}
		if len(run.Trials) != 4 || !strings.Contains(strings.Join(run.Warnings, "\n"), "not restarted") {
			t.Errorf("%d trials, warnings %q", len(run.Trials), run.Warnings)
		}
		for i := range run.Trials {
			checkTrial(t, errorf, dir, &run.Trials[i], results.Variant{Name: "external", Config: map[string]string{"op": "get", "topology": cluster.External}})
		}
	})
	_, err := c.Leader(t.Context())
	assert.NoError(t, err, "the cluster is gone")
}

// Nobody there: exit 1, and no figure is made up.
func TestTargetDown(t *testing.T) {
	file := experimentFile(t, "name: x\nmeasure: {warmup: 0s, duration: 50ms, repetitions: 2}\n")
	dir := filepath.Join(t.TempDir(), "run")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	code, out, stderr := commandLine(ctx, "run", file, "--out", dir, "--endpoints", "127.0.0.1:1")
	require.EqualValues(t, exitFailed, code, "exit %d", code)
	require.Contains(t, stderr, "endpoint 127.0.0.1:1", "exit %d", code)
	if strings.Contains(out, "p99 ") && strings.Contains(out, "ms ") {
		t.Errorf("figures from nowhere:\n%s", out)
	}
}

// TestFailover: nodes fail and return in a window. The run records the events, loses nothing
// acknowledged and leaves no process behind.
func TestFailover(t *testing.T) {
	testutil.SkipIfShort(t)
	patiently(t, func(errorf errorf) { failsOver(t, errorf) })
	noProcess(t)
}

func failsOver(t *testing.T, errorf errorf) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "run")
	source := experimentFile(t, `
name: failing
question: What do clients notice?
fixed: {topology: processes, op: mixed, rate: 200, clients: 32, keys: 50, tick: 20ms}
include:
  - {storage: wal, events: kill leader at 500ms; restart killed at 1500ms}
  - {storage: memory, events: [none, pause leader at 500ms for 500ms, partition leader at 500ms for 500ms, slow follower by 10ms at 500ms for 500ms, transfer-leadership at 500ms]}
  - {storage: memory, events: kill follower at 500ms; restart killed at 1500ms}
group-by: [events]
metric: downtime-ns
ceiling: none
measure: {warmup: 100ms, duration: 3s, repetitions: 1, profile-duration: 0s}
`)
	code, _, stderr := commandLine(t.Context(), "run", source, "--verify", "--out", dir, "--set", "server-bin="+filepath.Join(bin, "raftkv"))
	if !strings.Contains(stderr, "skipped events=kill follower at 500ms; restart killed at 1500ms storage=memory: events restarts a node, which needs storage wal") {
		t.Fatalf("exit %d: %s", code, stderr)
	}
	run, err := results.ReadRun(dir)
	require.NoError(t, err)
	if code != exitDone && code != exitInvalid { // whether the load keeps its schedule is up to the machine
		errorf("exit %d: %s", code, stderr)
	}
	for i := range run.Trials {
		trial := &run.Trials[i]
		plan := ""
		for _, v := range run.Variants {
			if v.ID == trial.Variant {
				plan = v.Params["events"]
			}
		}
		if len(trial.Violations) > 0 {
			t.Errorf("%s: %v", plan, trial.Violations)
		}
		if trial.VerifiedKeys == 0 || trial.DowntimeNs <= 0 {
			errorf("%s: %d keys verified, outage %d; %s", plan, trial.VerifiedKeys, trial.DowntimeNs, trial.Problem)
		}
		if h := trial.Histories; h == nil || h.Keys != 50 || h.Operations < 100 {
			errorf("%s: histories %+v", plan, h)
		}
		var did []string
		for _, e := range trial.Events {
			if e.Action != "" {
				did = append(did, e.Action)
				if e.OffsetS < 0.4 {
					errorf("%s: %+v", plan, e)
				}
			}
		}
		want := map[string]string{"none": "", "kill": "kill restart"}
		first := strings.Fields(plan)[0]
		if _, ok := want[first]; !ok {
			want[first] = first
		}
		if got := strings.Join(did, " "); got != want[first] {
			errorf("%s: done were %q: %s", plan, got, trial.Problem)
		}
		if strings.HasPrefix(plan, "pause") && trial.DowntimeNs < int64(200*time.Millisecond) {
			errorf("%s: clients of the leader noticed %v only", plan, time.Duration(trial.DowntimeNs))
		}
	}
}

// TestNoMajorityIsVerified: if events leave no majority, durable nodes restart after the
// window, so that acknowledged writes can be read back.
func TestNoMajorityIsVerified(t *testing.T) {
	testutil.SkipIfShort(t)
	source := experimentFile(t, "name: x\nceiling: none\nmetric: downtime-ns\n"+
		"fixed: {topology: processes, storage: wal, sync: batched, keys: 50, clients: 8, rate: 200, events: kill 1 at 500ms; kill 2 at 500ms}\n"+
		"measure: {warmup: 0s, duration: 1500ms, repetitions: 1, profile-duration: 0s}\n")
	patiently(t, func(errorf errorf) {
		dir := filepath.Join(t.TempDir(), "run")
		code, _, stderr := commandLine(t.Context(), "run", source, "--verify", "--out", dir, "--set", "server-bin="+filepath.Join(bin, "raftkv"))
		run, err := results.ReadRun(dir)
		require.NoError(t, err)
		trial := &run.Trials[0]
		if code != exitDone && code != exitInvalid || trial.AckedKeys == 0 || trial.VerifiedKeys != trial.AckedKeys || trial.Unverified != "" {
			errorf("exit %d, %s: %d of %d keys read back: %q", code, stderr, trial.VerifiedKeys, trial.AckedKeys, trial.Unverified)
		}
		if h := trial.Histories; h == nil || h.Keys == 0 {
			errorf("histories %+v", h)
		}
		if len(trial.Violations) > 0 {
			t.Errorf("%v", trial.Violations)
		}
	})
	noProcess(t)
}

// A cluster that is there but has no majority acknowledges nothing: exit 1,
// errors or unanswered operations counted, and no percentile of nothing.
func TestTargetWithoutQuorum(t *testing.T) {
	testutil.SkipIfShort(t)
	c := clustertest.Start(t, cluster.Config{Topology: cluster.InProcess})
	endpoint := c.Node(3).Addr
	for _, id := range []uint64{1, 2} {
		require.NoError(t, c.Node(id).Kill())
	}
	file := experimentFile(t, "name: x\nfixed: {clients: 3}\nmeasure: {warmup: 0s, duration: 500ms, repetitions: 1}\n")
	dir := filepath.Join(t.TempDir(), "run")
	code, out, stderr := commandLine(t.Context(), "run", file, "--out", dir, "--endpoints", endpoint, "--no-profiles")
	require.EqualValues(t, exitFailed, code, "exit %d", code)
	require.Contains(t, stderr, "no operation was acknowledged", "exit %d", code)
	checkNothing(t, dir, out)
}

// checkNothing checks that a run without any acknowledged operation has no
// figure.
func checkNothing(t *testing.T, dir, out string) {
	t.Helper()
	run, err := results.ReadRun(dir)
	require.NoError(t, err)
	require.NotEqual(t, 0, len(run.Trials), "no trial was recorded")
	for i := range run.Trials {
		trial := &run.Trials[i]
		if trial.Outcome != results.OutcomeFailed || trial.Operations != 0 || trial.Response["all"] != (results.Latency{}) || trial.Hlog != "" {
			t.Errorf("a trial of nothing has figures: %+v", trial)
		}
	}
	assert.Equal(t, "", out, "figures from nowhere:\n%s", out)
	raw, err := os.ReadFile(filepath.Join(dir, "results.txt"))
	require.NoError(t, err, "results from nowhere, %v:\n%s", err, raw)
	require.NotContains(t, string(raw), "\nBenchmark", "results from nowhere, %v:\n%s", err, raw)
}
