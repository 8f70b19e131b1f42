package raftbench

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/google/pprof/profile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/internal/testutil"
)

// This file holds the checks that end-to-end tests apply to recorded trials. They report the
// failures that a busy machine could explain to try, and all others to t.

func variantOf(run *results.Run, trial *results.Trial) *results.Variant {
	return &run.Variants[slices.IndexFunc(run.Variants, func(v results.Variant) bool { return v.ID == trial.Variant })]
}

func assertNonEmptyFile(t assert.TestingT, path string) {
	if info, err := os.Stat(path); assert.NoError(t, err) {
		assert.Positive(t, info.Size(), path)
	}
}

// checkTrials checks every trial of a run that was recorded in dir.
func checkTrials(t *testing.T, try *attempt, dir string, run *results.Run) {
	t.Helper()
	for i := range run.Trials {
		checkTrial(t, try, dir, &run.Trials[i], variantOf(run, &run.Trials[i]))
	}
}

func checkTrial(t *testing.T, try *attempt, dir string, trial *results.Trial, v *results.Variant) {
	t.Helper()
	name := v.Name + " " + trial.Kind
	assert.Empty(t, trial.Violations, name)

	// Whether an open loop keeps up with its schedule depends on the machine.
	isOpenLoop := v.Config["rate"] != "0"
	acceptable := trial.Outcome == results.OutcomeOK || isOpenLoop && trial.Outcome != results.OutcomeFailed
	if !acceptable || trial.Operations == 0 || trial.Errors != 0 {
		try.Errorf("%s: %s (%s), %d operations, %d errors %v",
			name, trial.Outcome, trial.Problem, trial.Operations, trial.Errors, trial.ErrorsByCode)
		return
	}

	if v.Config["op"] != "get" {
		assert.Positive(try, trial.VerifiedKeys, "%s: %s", name, trial.Unverified)
	}
	assert.NotEmpty(try, trial.Processes, name)
	checkJoinEvents(try, name, trial, v)
	checkStages(try, name, trial, v)
	if trial.Kind == results.TrialProfile {
		checkProfiles(try, dir, trial, v)
		return
	}

	// The histogram log, the latency summary and the time series all count the same operations.
	var inSeries uint64
	for _, point := range trial.Series {
		inSeries += point.Operations
	}
	assert.Equal(t, trial.Operations, inSeries, "%s: time series", name)
	assert.Equal(t, trial.Operations, trial.Response[results.AllOperations].Count, "%s: response times", name)
	assert.Equal(t, trial.Operations, countInHlog(t, filepath.Join(dir, trial.Hlog)), "%s: histogram log", name)
	if histogram := trial.Histograms[results.AllOperations]; assert.NotNil(t, histogram, "%s: histogram", name) {
		assert.Equal(t, trial.Operations, histogram.Count(), "%s: histogram", name)
	}
}

// checkJoinEvents checks that a trial records a join and the catch-up if and only if it plans one.
func checkJoinEvents(try *attempt, name string, trial *results.Trial, v *results.Variant) {
	// The shorter window of a profile trial may end before the node has started.
	joined := len(trial.Events) == 2 || len(trial.Events) == 1 && trial.Kind == results.TrialProfile
	planned := strings.HasPrefix(v.Config["events"], string(eventscript.ActionJoin))
	if assert.Equal(try, planned, joined, "%s: events %+v", name, trial.Events) && planned {
		assert.Equal(try, eventscript.ActionJoin, trial.Events[0].Action, name)
	}
	if planned && trial.Kind == results.TrialMeasured && assert.NotNil(try, trial.CatchUpUsage, name) {
		assert.EqualValues(try, 4, trial.CatchUpUsage.Node, name)
		hasRSS := v.Config["topology"] == cluster.MultiProcess && testutil.HasProc()
		assert.Equal(try, hasRSS, trial.CatchUpUsage.RSSBytes > 0, name)
		assert.False(try, trial.Processes["node4"].Unavailable, name)
	}
}

// checkStages checks that a trial breaks down the latency of writes, if raftbench started its
// nodes.
func checkStages(try *attempt, name string, trial *results.Trial, v *results.Variant) {
	stages := trial.Stages
	// The debug ports of an external cluster are unknown.
	if v.Config["topology"] == cluster.External {
		if stages != nil {
			assert.Empty(try, stages.OnLeader, name)
		}
		return
	}
	if !assert.NotNil(try, stages, name) || stages.InvalidReason != "" {
		return
	}
	assert.NotEmpty(try, stages.OnLeader, name)

	const minWrites = 100 // only one write in eight is sampled
	if trial.Response["put"].Count < minWrites || !assert.NotNil(try, stages.Writes, name) {
		return
	}
	writes := stages.Writes
	assert.Positive(try, writes.Count, name)
	assert.Contains(try, writes.Stages, "replication", name)
	assert.Len(try, writes.Slowest, len(writes.Stages), name)
	assert.GreaterOrEqual(try, writes.Response.SlowestNs, writes.Response.MeanNs, name)
	assert.Positive(try, writes.Service.MeanNs, name)
	assert.Positive(try, stages.OnLeader["commands_per_entry"].Count, name)
	assert.Positive(try, stages.OnFollowers["stage_durable_nanos"].Count, name)
}

func checkProfiles(try *attempt, dir string, trial *results.Trial, v *results.Variant) {
	kinds := []string{"cpu", "heap", "allocs", "goroutine"}
	processes := []string{results.ProcessShared}
	if v.Config["topology"] == cluster.MultiProcess {
		processes = []string{results.LeaderDir, "follower-1", "follower-2", results.ProcessGenerator}
	}
	cpu := trial.LeaderProfile
	if !assert.NotNil(try, cpu, "%s: %s", v.Name, trial.NoLeaderProfile) {
		return
	}
	assert.Positive(try, cpu.Samples, v.Name)
	assert.NotEmpty(try, cpu.Functions, v.Name)
	assert.Equal(try, len(processes) == 1, cpu.Shared, v.Name)
	assert.Regexp(try, "^pprof/"+v.ID+"-[^/]+/"+processes[0]+"$", cpu.Dir)

	units := []results.WorkUnit{results.PerOperation, results.PerMB}
	assert.Len(try, trial.Profiles, len(kinds)*len(processes)+len(units), v.Name)
	for _, unit := range units {
		assertNonEmptyFile(try, filepath.Join(dir, cpu.Dir, unit.ProfileFile()))
	}
	for _, process := range processes {
		for _, kind := range kinds {
			assertNonEmptyFile(try, filepath.Join(dir, filepath.Dir(cpu.Dir), process, kind+".pb.gz"))
		}
	}
	checkAllocations(try, dir, trial)
}

// checkAllocations compares the allocation profiles with the counters of the same processes. The
// profiles are samples, and also cover the warm-up.
func checkAllocations(try *attempt, dir string, trial *results.Trial) {
	var counted, profiled int64
	for _, process := range trial.Processes {
		counted += int64(process.AllocBytes)
	}
	for _, file := range trial.Profiles {
		if filepath.Base(file) != results.ProfileFile("allocs") {
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, file))
		assert.NoError(try, err)
		if allocs, err := profile.ParseData(data); assert.NoError(try, err, file) {
			const allocSpace = 1 // the index of that sample type
			for _, sample := range allocs.Sample {
				profiled += sample.Value[allocSpace]
			}
		}
	}
	assert.Greater(try, profiled, counted/2, "bytes in the allocation profiles")
}

// countInHlog returns the number of puts and gets in an HdrHistogram log.
func countInHlog(t *testing.T, path string) uint64 {
	t.Helper()
	file, err := os.Open(path)
	require.NoError(t, err)
	defer func() { _ = file.Close() }()

	var count uint64
	reader := hdrhistogram.NewHistogramLogReader(file)
	for {
		h, err := reader.NextIntervalHistogram()
		require.NoError(t, err)
		if h == nil {
			return count
		}
		if h.Tag() == "put" || h.Tag() == "get" {
			count += uint64(h.TotalCount())
		}
	}
}
