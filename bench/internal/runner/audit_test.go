package runner

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

// assertWarning asserts that the warnings contain want, or that there are none if want is empty.
func assertWarning(t *testing.T, want, name string, warnings ...string) {
	t.Helper()
	got := strings.Join(warnings, "\n")
	assert.Equal(t, want == "", got == "", "%s: %s", name, got)
	assert.Contains(t, got, want, name)
}

func TestAuditStart(t *testing.T) {
	newRun := func(repetitions int, env results.Environment) results.Run {
		return results.Run{Experiment: results.ExperimentInfo{Repetitions: repetitions}, Environment: env}
	}
	for want, run := range map[string]results.Run{
		"":                    newRun(4, results.Environment{Dirty: "unknown"}),
		"uncommitted changes": newRun(4, results.Environment{Dirty: "true"}),
		"race detector":       newRun(4, results.Environment{Race: true}),
		"need at least 4 repetitions, but this run has 3": newRun(3, results.Environment{}),
	} {
		assertWarning(t, want, "", auditStart(&run, 4)...)
	}
	assertWarning(t, "", "a search", auditStart(&results.Run{SLO: &results.SLO{}}, 4)...)
}

func TestAuditMachine(t *testing.T) {
	for name, c := range map[string]struct {
		times    cpuTimes
		external bool
		want     string
	}{
		"quiet": {times: cpuTimes{total: 100, stolen: 1, programs: 90, own: 85}},
		"steal": {times: cpuTimes{total: 100, stolen: 10, programs: 90, own: 85}, want: "10.0%"},
		"busy": {
			times: cpuTimes{total: 100, programs: 90, own: 50},
			want:  "the machine was busy: other programs used 40% of the CPU time",
		},
		"external":    {times: cpuTimes{total: 100, programs: 90, own: 50}, external: true},
		"unavailable": {times: cpuTimes{own: 5}},
		// This happens because the two clocks have different resolutions.
		"own exceeds all programs": {times: cpuTimes{total: 100, programs: 90, own: 100}},
	} {
		assertWarning(t, c.want, name, c.times.audit(c.external)...)
	}
}

// The CPU time of a child process counts as the run's own once the child has exited.
func TestCPUMonitorCountsChildren(t *testing.T) {
	testutil.SkipIfShort(t)
	stop := startCPUMonitor()
	child := exec.CommandContext(t.Context(), "sh", "-c", "i=0; while [ $i -lt 200000 ]; do i=$((i+1)); done")
	require.NoError(t, child.Run())
	got := stop()
	used := child.ProcessState.UserTime() + child.ProcessState.SystemTime()
	assert.GreaterOrEqual(t, got.own, used.Seconds())
	assert.Positive(t, got.programs)
	assert.GreaterOrEqual(t, got.total+1e-6, got.programs) // a saturated machine makes them equal, up to rounding
}

// The run's own CPU time is not background load.
func TestBackgroundFraction(t *testing.T) {
	assert.InDelta(t, 0.2, (&cpuTimes{total: 10, stolen: 1, programs: 6, own: 5}).backgroundFraction(), 1e-9)
	assert.InDelta(t, 0.1, (&cpuTimes{total: 10, stolen: 1, programs: 6, own: 7}).backgroundFraction(), 1e-9)
}

// A trial warns about anything that makes its metrics doubtful, and is invalid if a get missed a
// key that had been written.
func TestAuditTrial(t *testing.T) {
	for name, c := range map[string]struct {
		seen          results.Trial
		missing       uint64
		shortErrors   uint64
		want, problem string
	}{
		"clean": {seen: results.Trial{Counters: map[string]uint64{}}},
		"election": {
			seen: results.Trial{Counters: map[string]uint64{"elections_won": 1}},
			want: "a leader election occurred",
		},
		"unplanned exit": {want: "a node exited"},
		"planned exit":   {seen: results.Trial{Events: []results.Event{{Action: experiment.ActionKill}}}},
		"unfinished operations": {
			seen: results.Trial{Counters: map[string]uint64{}, Unfinished: 2},
			want: "2 operations still had no response 2s after",
		},
		"missing keys": {
			seen:    results.Trial{Counters: map[string]uint64{}},
			missing: 3,
			problem: "3 gets did not find a key that had been written",
		},
		"errors": {
			seen: results.Trial{Counters: map[string]uint64{}, Errors: 1, ErrorsByCode: map[string]uint64{"Unknown": 1}},
			want: "operations failed: Unknown, such as a bug",
		},
		"errors in short slices": {
			seen:        results.Trial{Counters: map[string]uint64{}},
			shortErrors: 1,
			want:        "operations failed in short slices, which the error count does not cover: a bug",
		},
	} {
		r := &runner{Options: Options{Experiment: &experiment.Experiment{}}}
		measured := &trial{Trial: c.seen, testbed: testbed{runner: r, system: &driver.Driver{}}}
		measured.audit(&load.Recording{NotFound: c.missing, CountSliceErrors: c.shortErrors, FirstError: "a bug"})
		assertWarning(t, c.want, name, measured.Warning)
		assertWarning(t, c.problem, name, measured.Problem)
		assert.Equal(t, c.missing > 0, len(measured.Violations) > 0, "%s: a missing key is a violation", name)
	}
}

// The lag is compared with the p99 latency, or with the downtime if that is the experiment's
// metric.
func TestAuditLag(t *testing.T) {
	const us = int64(time.Microsecond)
	for _, c := range []struct {
		lag, response, service, downtime int64
		maxRegression, fraction          float64
		want                             string
	}{
		{lag: 1000, response: 10_000, service: 10_000},
		{lag: 2000, response: 10_000, service: 3000, fraction: 0.2},
		{lag: 6000, response: 10_000, service: 5000, fraction: 0.5}, // only part of the lag reaches the tail
		{
			lag: 6000, response: 10_000, service: 4900, fraction: 0.51,
			want: "lag of 6 ms exceeds 50% of the p99 response time of 10 ms (p99 service time: 4.9 ms)",
		},
		{lag: 1000, response: 10_000, service: 3000, maxRegression: 0.05, fraction: 0.1},
		{lag: 2000, response: 10_000, service: 3000, maxRegression: 0.05, fraction: 0.2, want: "exceeds 10% of the p99"},
		{lag: 500, response: 1000, downtime: 6000},
		{lag: 1001, response: 1000, downtime: 5999, want: "lag of 1 ms exceeds 10% of the downtime of 6 ms"},
	} {
		r := &runner{Options: Options{Experiment: &experiment.Experiment{}, MaxRegression: c.maxRegression}}
		measured := &trial{testbed: testbed{runner: r, system: &driver.Driver{}}}
		measured.Trial = results.Trial{
			Outcome:    results.OutcomeOK,
			DowntimeNs: c.downtime * us,
			Response:   map[string]results.Latency{"all": {P99Ns: c.response * us}},
			Service:    map[string]results.Latency{"all": {P99Ns: c.service * us}},
		}
		if c.downtime > 0 {
			r.Experiment.Metric = results.MetricDowntime
		}
		measured.auditLag(time.Duration(c.lag * us))
		assert.InDelta(t, c.fraction, measured.LagFraction, 1e-9)
		assert.Equal(t, c.want != "", measured.Outcome == results.OutcomeLate)
		assertWarning(t, c.want, "", measured.Problem)
	}
}

func TestProgressFields(t *testing.T) {
	p := &Progress{
		First:     3,
		Last:      3,
		Trials:    9,
		Remaining: 61 * time.Second,
		Variant:   &results.Variant{Name: "clients=1"},
		Kind:      results.TrialProfile,
		Rate:      500,
	}
	p.Interval = load.Interval{Length: 500 * time.Millisecond, Operations: 1000, P50: 123456, P99: 2 * time.Millisecond}
	assert.Equal(t,
		"[[trial 3 of 9] [ETA 1m1s] [ops/s 2k] [p50 123 µs] [p99 2 ms] [errors 0] [profiling clients=1 at 500 ops/s]]",
		fmt.Sprint(p.fields()))

	p = &Progress{First: 3, Last: 5, Trials: 9, Errors: 2, Variant: p.Variant}
	assert.Equal(t,
		"[[trials 3-5 of 9] [ETA 0s] [ops/s –] [p50 –] [p99 –] [errors 2] [variant clients=1]]",
		fmt.Sprint(p.fields()))
}
