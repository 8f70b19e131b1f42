package compare_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
)

// pair compares a variant with a baseline.
func pair(baseline, variant []float64) *results.Run {
	return runtest.Comparison(runtest.Throughputs{"codec=a": baseline, "codec=b": variant})
}

func builtin(t *testing.T, name string) *results.Run {
	t.Helper()
	return studytest.Simulate(t, studytest.LoadExperiment(t, name), 3)
}

// withEvents compares variants that have an event with one that has none.
func withEvents(t *testing.T) *results.Run {
	t.Helper()
	e, err := experiment.Parse([]byte(`
name: join
fixed: {op: mixed, read-ratio: 0.5, rate: 200, value-size: 64KiB, keys: 1000}
include:
  - {events: none, snapshot-rate: 0}
  - {events: join at 500ms, snapshot-rate: [0, 100MB/s, 32MiB/s]}
baseline: {events: none, snapshot-rate: 0}
measure: {duration: 5s, repetitions: 4}
`), "join.yaml", experiment.NewRegistry())
	require.NoError(t, err)
	return studytest.Simulate(t, e, 3)
}

// slowerOnAverage compares two builds under six loads, of which the old one is faster.
func slowerOnAverage() *results.Run {
	return runtest.EditTrials(runtest.SixLoads(nil), "", func(t *results.Trial) { t.OpsPerS = 1e6 / t.OpsPerS })
}

func TestWording(t *testing.T) {
	twice := runtest.Scaled(2, runtest.Quiet)
	half := runtest.Scaled(0.5, runtest.Quiet)
	mayGainALittle := []float64{1070, 990, 1070, 990, 1070, 990}
	runs := map[string]*results.Run{
		"use": pair(runtest.Quiet, twice),
		"use, with two good variants and a failure": runtest.FailVariant(runtest.Comparison(runtest.Throughputs{
			"a=w": runtest.Quiet, "a=x": twice, "a=y": twice, "a=z": runtest.Quiet,
		}), "v04", "message too large"),
		"inconclusive, with a stall": runtest.EditTrials(runtest.FailVariant(runtest.Comparison(runtest.Throughputs{
			"a=x": runtest.Quiet[:2], "a=y": runtest.Quiet[:2], "a=z": runtest.Quiet[:2],
		}), "v03", "message too large"), "v03", func(t *results.Trial) {
			t.Limit = &results.Limit{Kind: results.LimitStalls, Bytes: 4 << 20, AppendSize: 2 << 20}
		}),
		"use the only one that works": runtest.FailVariant(pair(runtest.Quiet, runtest.Quiet), "v01", "broken"),
		"keep":                        pair(runtest.Quiet, half),
		"keep, with equivalence":      pair(mayGainALittle, runtest.Quiet),
		"keep, because of errors": runtest.EditTrials(pair(runtest.Quiet, twice), "v02", func(t *results.Trial) {
			t.Errors = t.Operations / 30
		}),
		"keep, because of timeouts": runtest.Timeouts([]float64{0.02, 0.03, 0.02, 0.03}),
		"trade-off":                 builtin(t, "tls"),
		"names with spaces":         withEvents(t),
		"single variant":            runtest.Of(runtest.Throughputs{"value-size=1": runtest.Quiet}),

		"inconclusive: wide intervals":             pair(runtest.Quiet, runtest.MayGain),
		"inconclusive: behind, but undecided":      pair(runtest.Quiet, runtest.MayLose),
		"inconclusive: ahead, but undecided":       pair(runtest.Quiet, mayGainALittle),
		"inconclusive: too few repetitions":        pair(runtest.Quiet[:3], twice[:3]),
		"inconclusive: one repetition":             pair(runtest.Quiet[:1], runtest.Scaled(1.67, runtest.Quiet)[:1]),
		"inconclusive: a variant was not measured": pair(runtest.Quiet, nil),
		"keep, despite a lower bound": runtest.TwoBuilds(
			runtest.Downtime(time.Second, false), runtest.Downtime(time.Minute, true)),
		"inconclusive: only one size class differs": runtest.EditTrials(runtest.WithSizes(results.MetricP99), "",
			func(t *results.Trial) {
				t.Response["large"] = results.Latency{Count: 200, P99Ns: 1e8}
				if t.Variant == "v02" {
					t.Response["large"] = results.Latency{Count: 200, P99Ns: 2e8}
					t.Response["small"] = results.Latency{Count: 990, P99Ns: int64(1e3 * runtest.Noisy[t.Repetition-1])}
				}
			}),
		"no data: no values": runtest.WithMetric(results.MetricDowntime, pair(runtest.Quiet, runtest.Quiet)),
		"no data: too many errors": runtest.EditTrials(runtest.Timeouts([]float64{0.05, 0.05, 0.05, 0.05}), "v01",
			func(t *results.Trial) { runtest.SetErrors(t, 1000, 100) }),

		"load sweep: no plateau": builtin(t, "value-size"),
		"load sweep: latency":    runtest.WithMetric(results.MetricP99, runtest.TwoLoads(runtest.Quiet, half)),
		"loads":                  runtest.SixLoads(nil),
		"loads: the average must not hide a loss": runtest.SixLoads(runtest.Scaled(0.8, runtest.Quiet)),
		"loads: one fails":                        runtest.FailVariant(runtest.SixLoads(nil), "v01-new", "broken"),
		"loads: a loss and an open question": runtest.EditTrials(runtest.SixLoads(runtest.Scaled(0.5, runtest.Quiet)), "",
			func(t *results.Trial) {
				if strings.HasSuffix(t.Variant, "-new") && t.Variant != "v01-new" {
					t.OpsPerS = runtest.MayGain[t.Repetition-1]
				}
			}),
		"loads: slower on average": slowerOnAverage(),
		"loads: ahead, but undecided": runtest.EditTrials(runtest.SixLoads(nil), "", func(t *results.Trial) {
			t.OpsPerS = runtest.Quiet[t.Repetition-1]
			if strings.HasSuffix(t.Variant, "-new") {
				t.OpsPerS = mayGainALittle[t.Repetition-1]
			}
		}),
		"loads: the faster build fails under one": runtest.EditTrials(slowerOnAverage(), "v01-old",
			func(t *results.Trial) { t.Errors = t.Operations / 30 }),
		"use, with two settings": runtest.Comparison(runtest.Throughputs{
			"a=1/b=1": half, "a=1/b=2": half, "a=2/b=1": runtest.Quiet, "a=2/b=2": half,
		}),
		"use, with a good variant that differs in two settings": runtest.Comparison(runtest.Throughputs{
			"a=1/b=1": runtest.Quiet, "a=2/b=2": runtest.Quiet,
		}),
		"curve": runtest.Curve(1, 0.01, map[string]float64{
			"linger=1ms": 500, "linger=2ms": 1000, "linger=4ms": 700,
		}),
		"avoid, and name the fastest": runtest.Comparison(runtest.Throughputs{
			"conns=1": runtest.Quiet, "conns=2": runtest.Scaled(0.69, runtest.Quiet), "conns=3": runtest.MayGain,
		}),
		"curve: too noisy": runtest.Curve(1, 0.3, map[string]float64{
			"linger=1ms": 1000, "linger=2ms": 1000, "linger=4ms": 1000,
		}),

		"warnings": runtest.Doubtful(),
		"warnings: lag": runtest.EditTrials(runtest.WithMetric(results.MetricP99, pair(runtest.Quiet, runtest.Quiet)),
			"v01", func(t *results.Trial) { t.LagFraction = 0.06 * float64(t.Repetition) }),
		"warnings: drift":           runtest.Drifting(map[string]float64{"v01": 0.5, "v02": 0.5}, "0"),
		"warnings: opposite drifts": runtest.Drifting(map[string]float64{"v01": 0.6, "v02": -0.4}, "0"),
	}

	for name, slow := range map[string]runtest.Breakdown{
		"disk":           {10e3, 1500e3, 50e3, 5e3, 300e3},
		"less than half": {110e3, 700e3, 150e3, 105e3, 300e3},
		"queue":          {410e3, 500e3, 50e3, 5e3, 300e3},
		"outside":        {10e3, 500e3, 50e3, 5e3, 700e3},
	} {
		run := pair(runtest.Quiet, twice)
		runtest.SetStages(run, "v01", slices.Repeat([]runtest.Breakdown{slow}, 6)...)
		runtest.SetStages(run, "v02", slices.Repeat([]runtest.Breakdown{{10e3, 500e3, 50e3, 5e3, 300e3}}, 6)...)
		runs["stages: "+name] = run
	}
	// The slower variant loses its time in the queue, but its slowest writes wait for the disk.
	byTail := runtest.EditTrials(pair(runtest.Quiet, runtest.Quiet), "v01", func(t *results.Trial) {
		for op, latency := range t.Response {
			latency.P99Ns *= 5
			t.Response[op] = latency
		}
	})
	byTail.Experiment.Metric = results.MetricP99
	runtest.SetStages(byTail, "v01", slices.Repeat([]runtest.Breakdown{{410e3, 500e3, 50e3, 5e3, 300e3}}, 6)...)
	runtest.SetStages(byTail, "v02", slices.Repeat([]runtest.Breakdown{{10e3, 500e3, 50e3, 5e3, 300e3}}, 6)...)
	runs["stages: by p99"] = runtest.EditTrials(byTail, "v01", func(t *results.Trial) {
		t.Stages.Writes.Slowest[runtest.InDisk] += 20e6
		t.Stages.Writes.Service.SlowestNs += 20e6
		t.Stages.Writes.Response.SlowestNs += 20e6
	})

	afterKill := func() *results.Run {
		run := runtest.Downtime(time.Second, false)
		run.Variants[0].Config["events"] = "kill leader at 1s"
		return run
	}
	runs["downtime: a killed leader"] = afterKill()

	detected := afterKill()
	detected.Variants[0].Config["failure-detector"] = "connection"
	runs["downtime: a killed process is detected"] = detected

	partial := afterKill()
	partial.Variants[0].Config["events"] = "partition leader from 3 at 1s for 1s"
	runs["downtime: a partial partition"] = partial

	twoFaults := runtest.Failover()
	twoFaults.Variants[1].Config["events"] = "pause leader at 1s for 2s"
	runs["downtime: different faults"] = twoFaults
	runs["stores: by latency"] = runtest.WithMetric(results.MetricP99, runtest.Stores())

	runs["tail: a loss"] = runtest.WithTails(pair(runtest.Quiet, runtest.Quiet), runtest.Quiet, twice)
	runs["tail: a trade-off"] = runtest.WithTails(pair(runtest.Quiet, twice), runtest.Quiet, twice)
	runs["tail: throughput is inconclusive"] = runtest.WithTails(pair(runtest.Quiet, runtest.MayGain), half, twice)
	runs["tail: a smaller gain at no cost"] = runtest.WithTails(
		runtest.Comparison(runtest.Throughputs{"a=x": half, "a=y": runtest.Quiet, "a=z": twice}), half, half, twice)
	runs["tail: a trade-off and a loser"] = runtest.WithTails(
		runtest.Comparison(runtest.Throughputs{"a=x": half, "a=y": half, "a=z": twice}), half, runtest.Quiet, twice)

	studytest.CheckWording(t, runs)
}

// The baseline has the settings of its control, so it has escaped the failure of the others only by chance.
func TestBaselineIsNotAdvisedIfItsControlFails(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=x": runtest.Quiet, "a=y": runtest.Quiet})
	run = runtest.WithControl(run, "v01", runtest.Quiet)
	fallBehind := func(id string) {
		runtest.EditTrials(runtest.FailVariant(run, id, "node 3 falls behind"), id, func(t *results.Trial) {
			t.Limit = &results.Limit{Kind: results.LimitFollowerFallsBehind}
		})
	}
	fallBehind("v02")
	assert.Contains(t, studytest.Wording(t, run), "Keep a=x: no other variant handles this load.")

	fallBehind("v01-aa")
	assert.Contains(t, studytest.Wording(t, run), "Inconclusive: a=x can fail too, as an identical cluster")
}
