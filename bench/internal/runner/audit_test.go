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

// assertWarning checks that there is one warning with a text, or none if the text is empty.
func assertWarning(t *testing.T, want, name string, warnings ...string) {
	t.Helper()
	got := strings.Join(warnings, "\n")
	assert.Equal(t, want == "", got == "", "%s: %s", name, got)
	assert.Contains(t, got, want, name)
}

func TestAuditStart(t *testing.T) {
	for want, run := range map[string]results.Run{
		"":                                  {Experiment: results.ExperimentInfo{Repetitions: 4}, Environment: results.Environment{Dirty: "unknown"}},
		"uncommitted changes":               {Experiment: results.ExperimentInfo{Repetitions: 4}, Environment: results.Environment{Dirty: "true"}},
		"race detector":                     {Experiment: results.ExperimentInfo{Repetitions: 4}, Environment: results.Environment{Race: true}},
		"need at least 4 repetitions, but this run has 3": {Experiment: results.ExperimentInfo{Repetitions: 3}},
	} {
		assertWarning(t, want, "", auditStart(&run)...)
	}
	assertWarning(t, "", "a search", auditStart(&results.Run{SLO: &results.SLO{}})...)
}

func TestAuditMachine(t *testing.T) {
	for name, c := range map[string]struct {
		passed   cpuTimes
		external bool
		want     string
	}{
		"all well":          {cpuTimes{total: 100, stolen: 1, programs: 90, own: 85}, false, ""},
		"steal":             {cpuTimes{total: 100, stolen: 10, programs: 90, own: 85}, false, "10.0%"},
		"busy":              {cpuTimes{total: 100, programs: 90, own: 50}, false, "the machine was busy: other programs used 40% of the CPU time"},
		"external":          {cpuTimes{total: 100, programs: 90, own: 50}, true, ""},
		"unavailable":       {cpuTimes{own: 5}, false, ""},
		"more own than all": {cpuTimes{total: 100, programs: 90, own: 100}, false, ""}, // clocks of different grain
	} {
		assertWarning(t, c.want, name, c.passed.audit(c.external)...)
	}
}

// The CPU time of a child process counts as this process's own once the child has ended.
func TestCPUMonitorCountsChildren(t *testing.T) {
	testutil.SkipIfShort(t)
	passed := startCPUMonitor()
	child := exec.CommandContext(t.Context(), "sh", "-c", "i=0; while [ $i -lt 200000 ]; do i=$((i+1)); done")
	require.NoError(t, child.Run())
	got, used := passed(), child.ProcessState.UserTime()+child.ProcessState.SystemTime()
	assert.GreaterOrEqual(t, got.own, used.Seconds())
	assert.Positive(t, got.programs)
	assert.GreaterOrEqual(t, got.total+1e-6, got.programs) // equal but for rounding on a saturated machine
}

// The CPU time of the run itself is not that of others.
func TestBackgroundFraction(t *testing.T) {
	assert.InDelta(t, 0.2, (&cpuTimes{total: 10, stolen: 1, programs: 6, own: 5}).backgroundFraction(), 1e-9)
}

// A trial warns of what makes its figures doubtful, and is invalid if a written key was missing.
func TestAuditTrial(t *testing.T) {
	for name, c := range map[string]struct {
		seen          results.Trial
		missing       uint64
		want, problem string
	}{
		"all well":   {results.Trial{Counters: map[string]uint64{}}, 0, "", ""},
		"election":   {results.Trial{Counters: map[string]uint64{"elections_won": 1}}, 0, "a leader election occurred", ""},
		"a node":     {results.Trial{}, 0, "a node exited", ""},
		"planned":    {results.Trial{Events: []results.Event{{Action: experiment.ActionKill}}}, 0, "", ""},
		"unanswered": {results.Trial{Counters: map[string]uint64{}, Unfinished: 2}, 0, "2 operations still had no response 2s after", ""},
		"lost":       {results.Trial{Counters: map[string]uint64{}}, 3, "", "3 gets did not find a key that had been written"},
		"errors": {results.Trial{
			Counters: map[string]uint64{}, Errors: 1, ErrorsByCode: map[string]uint64{"Unknown": 1},
		}, 0, "operations failed: Unknown, such as a bug", ""},
	} {
		r := &runner{Options: Options{Experiment: &experiment.Experiment{}}}
		measured := &trial{Trial: c.seen, testbed: testbed{runner: r, system: &driver.Driver{}}}
		measured.audit(&load.Recording{NotFound: c.missing, FirstError: "a bug"})
		assertWarning(t, c.want, name, measured.Warning)
		assertWarning(t, c.problem, name, measured.Problem)
		assert.Equal(t, c.missing > 0, len(measured.Violations) > 0, "%s: a missing key is a violation", name)
	}
}

// The lag is compared with the p99, or with the outage if the experiment is about outages.
func TestAuditLag(t *testing.T) {
	const us = int64(time.Microsecond)
	for _, c := range []struct {
		lag, response, service, outage int64
		want                           string
	}{
		{1000, 10_000, 5000, 0, ""},
		{1100, 10_000, 9000, 0, ""}, // at most a tenth of the tail
		{1100, 10_000, 8900, 0, "lag of 1.1 ms exceeds 10% of the p99 response time of 10 ms (p99 service time: 8.9 ms)"},
		{500, 1000, 0, 6000, ""},
		{1001, 1000, 0, 5999, "lag of 1 ms exceeds 10% of the downtime of 6 ms"},
	} {
		r := &runner{Options: Options{Experiment: &experiment.Experiment{}}}
		measured := &trial{testbed: testbed{runner: r, system: &driver.Driver{}}}
		measured.Trial = results.Trial{
			Outcome: results.OutcomeOK, DowntimeNs: c.outage * us, Response: map[string]results.Latency{"all": {P99Ns: c.response * us}},
			Service: map[string]results.Latency{"all": {P99Ns: c.service * us}},
		}
		if c.outage > 0 {
			r.Experiment.Metric = results.MetricDowntime
		}
		measured.auditLag(time.Duration(c.lag * us))
		assert.Equal(t, c.want != "", measured.Outcome == results.OutcomeLate)
		assertWarning(t, c.want, "", measured.Problem)
	}
}

func TestProgressFields(t *testing.T) {
	p := &Progress{First: 3, Last: 3, Trials: 9, Remaining: 61 * time.Second, Variant: &results.Variant{Name: "clients=1"}, Kind: results.TrialProfile, Rate: 500}
	p.Interval = load.Interval{Length: 500 * time.Millisecond, Operations: 1000, P50: 123456, P99: 2 * time.Millisecond}
	assert.Equal(t, "[[trial 3 of 9] [ETA 1m1s] [ops/s 2k] [p50 123 µs] [p99 2 ms] [errors 0] [profiling clients=1 at 500 ops/s]]", fmt.Sprint(p.fields()))
	p = &Progress{First: 3, Last: 5, Trials: 9, Errors: 2, Variant: p.Variant}
	assert.Equal(t, "[[trials 3-5 of 9] [ETA 0s] [ops/s –] [p50 –] [p99 –] [errors 2] [variant clients=1]]", fmt.Sprint(p.fields()))
}
