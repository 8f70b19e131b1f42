package judge_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
	"raftlab/kv/setting"
)

// describeAdvice returns the kind of a run's first result, followed by each variant that it judges.
func describeAdvice(run *results.Run) string {
	result := runtest.FirstResult(run)
	parts := []string{string(result.Kind) + ":"}
	add := func(list string, judgments []answer.Row) {
		for _, j := range judgments {
			label := list
			if list == "undecided" {
				label = string(j.Reason)
			}
			parts = append(parts, run.Variant(j.Variant).Name+" "+label+",")
		}
	}
	add("good", result.With(answer.Use))
	add("avoid", result.With(answer.Avoid))
	add("undecided", result.With(answer.Undecided))
	add("failed", result.With(answer.Failed))
	return strings.TrimSuffix(strings.Join(parts, " "), ",")
}

// times returns throughputs that are a multiple of [runtest.Quiet].
func times(factor float64) []float64 { return runtest.Scaled(factor, runtest.Quiet) }

func equalPair() *results.Run {
	return runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Quiet})
}

// withErrors makes 3% of a variant's operations fail.
func withErrors(id string, run *results.Run) *results.Run {
	return runtest.EditTrials(run, id, func(t *results.Trial) { t.Errors = t.Operations / 30 })
}

// withDoubt gives a variant a warning that invalidates its comparisons, unless it clearly loses them.
func withDoubt(id string, run *results.Run) *results.Run {
	return runtest.EditTrials(run, id, func(t *results.Trial) { t.Warnings.Add(warning.FollowerBehind.New()) })
}

// withFailure makes all trials of a variant fail.
func withFailure(id string, run *results.Run) *results.Run {
	return runtest.FailVariant(run, id, "broken")
}

// withChange turns a run into one of --explain, in which a variant changes a setting with the given role.
func withChange(id string, role setting.Role, run *results.Run) *results.Run {
	run.Experiment.Explanation = &results.Explanation{}
	run.Variant(id).Change = &results.Change{Role: role}
	return run
}

// withSmallLatencies gives the small requests of each variant the given latency in milliseconds.
func withSmallLatencies(run *results.Run, ms ...int64) *results.Run {
	for i := range run.Variants {
		v := &run.Variants[i]
		v.Config = map[string]string{"op": "put", "large-value-size": "4MiB", "large-value-ratio": "0.01"}
		runtest.EditTrials(run, v.ID, func(t *results.Trial) {
			t.Response["small"] = results.Latency{Count: 990, MeanNs: float64(ms[i] * 1e6), P99Ns: ms[i] * 1e6}
			t.Response["large"] = results.Latency{Count: 10, MeanNs: 1e8, P99Ns: 1e8}
		})
	}
	return run
}

func TestAdvice(t *testing.T) {
	type speeds = runtest.Throughputs
	of := runtest.Comparison
	for name, tt := range map[string]struct {
		run  *results.Run
		want string
	}{
		"a winner": {
			run:  of(speeds{"a=1": times(1), "a=8": times(6)}),
			want: "use: a=8 good, a=1 avoid",
		},
		"two winners": {
			run:  of(speeds{"a=1": times(1), "a=8": times(6), "a=9": times(6)}),
			want: "use: a=8 good, a=9 good, a=1 avoid",
		},
		"beating the baseline is not enough": {
			run:  of(speeds{"a=1": times(1), "a=2": times(2), "a=3": times(3)}),
			want: "use: a=3 good, a=1 avoid, a=2 avoid",
		},
		"an open winner": {
			run:  of(speeds{"a=1": times(1), "a=8": times(6), "a=9": runtest.Scaled(6, runtest.MayGain)}),
			want: "avoid: a=1 avoid, a=8 imprecise, a=9 imprecise",
		},
		"a winner that cannot be far behind": {
			run:  of(speeds{"a=1": times(1), "a=8": times(6), "a=9": {6200, 5200, 6200, 5200, 6200, 5200}}),
			want: "use: a=8 good, a=1 avoid, a=9 imprecise",
		},
		"a noisy loser does not stand in the way": {
			run:  of(speeds{"a=1": times(1), "a=2": runtest.Scaled(0.5, runtest.MayGain)}),
			want: "keep: a=1 good, a=2 avoid",
		},
		"a gain within the margin": {
			run:  of(speeds{"a=1": times(1), "a=2": times(1.06)}),
			want: "use: a=2 good, a=1 good",
		},
		"a negligible gain": {
			run:  of(speeds{"a=1": times(1), "a=2": times(1.01)}),
			want: "use: a=1 good, a=2 good",
		},
		"a loss that may exceed the margin": {
			run:  of(speeds{"a=1": times(1), "a=2": {960, 890, 960, 890, 960, 890}}),
			want: "keep: a=1 good, a=2 imprecise",
		},
		"a latency that may exceed the margin": {
			run: runtest.WithMetric(results.MetricP50,
				of(speeds{"a=1": times(1), "a=2": {960, 890, 960, 890, 960, 890}})),
			want: "keep: a=1 good, a=2 imprecise",
		},
		"the baseline is not left for a gain that may be none": {
			run:  of(speeds{"a=1": times(1), "a=2": runtest.Scaled(1.1, runtest.MayGain)}),
			want: "inconclusive: a=1 imprecise, a=2 imprecise",
		},
		"no loser among variants that may all equal the baseline": {
			run: of(speeds{
				"a=1": times(1), "a=2": runtest.Scaled(1.07, runtest.MayGain), "a=3": runtest.Scaled(0.93, runtest.MayGain),
			}),
			want: "inconclusive: a=1 imprecise, a=2 imprecise, a=3 imprecise",
		},
		"a baseline with few trials does not protect a loser": {
			run:  of(speeds{"a=1": times(1)[:2], "a=2": times(2), "a=3": times(3)}),
			want: "avoid: a=2 avoid, a=1 too-few-repetitions, a=3 rival-unknown",
		},
		"the fewest changes come first": {
			run:  of(speeds{"a=1/b=1": times(1), "a=2/b=0": times(2.01), "a=2/b=1": times(2)}),
			want: "use: a=2/b=1 good, a=2/b=0 good, a=1/b=1 avoid",
		},
		"a rival without trials": {
			run:  of(speeds{"a=1": times(1), "a=2": times(2), "a=3": nil}),
			want: "avoid: a=1 avoid, a=2 rival-unknown, a=3 unmeasured",
		},
		"a rival with few trials": {
			run:  of(speeds{"a=1": times(1), "a=2": times(2), "a=3": times(3)[:2]}),
			want: "avoid: a=1 avoid, a=2 rival-unknown, a=3 too-few-repetitions",
		},
		"a rival with a warning": {
			run:  withDoubt("v03", of(speeds{"a=1": times(1), "a=2": times(2), "a=3": times(3)})),
			want: "avoid: a=1 avoid, a=2 not-comparable, a=3 not-comparable",
		},
		"a loser with a warning that flatters it": {
			run:  withDoubt("v01", of(speeds{"a=1": times(1), "a=2": times(2)})),
			want: "use: a=2 good, a=1 avoid",
		},
		"a variant with errors": {
			run:  withErrors("v02", of(speeds{"a=1": times(1), "a=2": times(2)})),
			want: "keep: a=1 good, a=2 failed",
		},
		"a baseline with errors": {
			run:  withErrors("v01", of(speeds{"a=1": times(2), "a=2": times(1)})),
			want: "use: a=2 good, a=1 failed",
		},
		"errors that only better hardware avoids": {
			run: withErrors("v01",
				withChange("v02", setting.RoleHardware, of(speeds{"a=1": times(1), "disk-delay=1ms": times(1)}))),
			want: "keep: a=1 good, disk-delay=1ms not-a-setting",
		},
		"errors that only another guarantee avoids": {
			run: withErrors("v01", withErrors("v03",
				of(speeds{"a=1/tls=off": times(1), "a=1/tls=on": times(1), "a=2/tls=off": times(1)}))),
			want: "trade-off: a=1/tls=off trade-off, a=1/tls=on trade-off, a=2/tls=off trade-off",
		},
		"errors of variants that are no alternatives": {
			run:  runtest.Plan(withErrors("v01", equalPair()), design.Question{IsDescriptive: true}),
			want: "described:",
		},
		"only better hardware handles the load": {
			run: withFailure("v01",
				withChange("v02", setting.RoleHardware, of(speeds{"a=1": times(1), "disk-delay=1ms": times(1)}))),
			want: "inconclusive: disk-delay=1ms not-a-setting, a=1 failed",
		},
		"hardware that only the winner depends on": {
			run:  of(speeds{"a=1": times(1), "a=2/disk-delay=1ms": times(2)}),
			want: "use: a=2/disk-delay=1ms good, a=1 avoid",
		},
		"hardware that only the loser depends on": {
			run:  of(speeds{"a=1": times(2), "a=2/disk-delay=1ms": times(1)}),
			want: "keep: a=1 good, a=2/disk-delay=1ms avoid",
		},
		"guarantees": {
			run:  of(speeds{"storage=memory": times(2), "storage=wal": times(1)}),
			want: "trade-off: storage=memory trade-off, storage=wal trade-off",
		},
		"a loser among equal guarantees": {
			run:  of(speeds{"a=1/tls=off": times(3), "a=1/tls=on": times(2), "a=2/tls=on": times(1)}),
			want: "trade-off: a=2/tls=on avoid, a=1/tls=off trade-off, a=1/tls=on trade-off",
		},
		"guarantees beside a baseline that loses": {
			run:  of(speeds{"a=1/tls=off": times(1), "a=2/tls=off": times(3), "a=2/tls=on": times(2)}),
			want: "trade-off: a=1/tls=off avoid, a=2/tls=off trade-off, a=2/tls=on trade-off",
		},
		"a rival with few trials may end a trade-off": {
			run:  withSmallLatencies(of(speeds{"a=1": times(1), "a=2": times(2), "a=3": times(2)[:2]}), 1, 10, 1),
			want: "inconclusive: a=1 trade-off, a=2 trade-off, a=3 too-few-repetitions",
		},
		"small requests pay for the gain": {
			run:  withSmallLatencies(of(speeds{"a=1": times(1), "a=2": times(2)}), 1, 10),
			want: "trade-off: a=1 trade-off, a=2 trade-off",
		},
		"small requests pay for nothing": {
			run:  withSmallLatencies(equalPair(), 1, 10),
			want: "keep: a=1 good, a=2 avoid",
		},
		"small requests may pay for a gain": {
			run:  withSmallLatencies(of(speeds{"a=1": times(1), "a=2": runtest.MayGain}), 1, 10),
			want: "inconclusive: a=1 imprecise, a=2 imprecise",
		},
		"a smaller gain at no cost": {
			run:  withSmallLatencies(of(speeds{"a=1": times(1), "a=2": times(1.3), "a=3": times(1.7)}), 1, 1, 10),
			want: "use: a=2 good, a=1 avoid, a=3 trade-off",
		},
		"a cost against other hardware does not count": {
			run: withFailure("v01", withChange("v02", setting.RoleHardware, withSmallLatencies(
				of(speeds{"a=1": times(1), "disk-delay=1ms": times(1), "x=2": times(2)}), 1, 1, 10))),
			want: "use: x=2 good, disk-delay=1ms not-a-setting, a=1 failed",
		},
		"loads are no alternatives": {
			run:  runtest.TwoLoads(times(1), times(2)),
			want: "load-sweep:",
		},
	} {
		assert.Equal(t, tt.want, describeAdvice(tt.run), name)
	}
}

// The reason to avoid a variant is the metric in which it loses, and the comparison that the tables
// show.
func TestDefeat(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=1": times(1), "a=2": times(4), "a=3": times(2)})
	result := runtest.FirstResult(run)
	require.Len(t, result.With(answer.Avoid), 2)
	assert.Contains(t, result.Comparisons(), *result.With(answer.Avoid)[0].Defeat)
	assert.Equal(t, "v02", result.With(answer.Avoid)[1].Defeat.Baseline)
	assert.InDelta(t, 0.5, result.With(answer.Avoid)[1].Defeat.Ratio.Center, 1e-9)

	result = runtest.FirstResult(withSmallLatencies(equalPair(), 1, 10))
	assert.Equal(t, "small-mean-latency-ns", result.With(answer.Avoid)[0].Defeat.Metric)
}

func TestDefeatNamesAWinnerInsteadOfABeatenBaseline(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=1": times(1), "a=2": times(4), "a=3": times(0.5)})
	assert.Equal(t, "v02", runtest.FirstResult(run).Row("v03").Defeat.Baseline)
}

// A measured gain and loss would hide that the choice also changes a guarantee.
func TestTradeOffWithAGuaranteeHasNoGainAndLoss(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"storage=memory": times(2), "storage=wal": times(1)})
	assert.Nil(t, runtest.FirstResult(run).MainTradeOff())
}

// The data choose which two of four variants are compared, so the interval must hold for all six pairs.
func TestOtherPairsAreCorrectedForAllPairs(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=1": times(1), "a=2": times(4), "a=3": times(2), "a=4": times(3)})
	evidence := runtest.FirstResult(run).With(answer.Avoid)[1].Defeat
	require.Equal(t, "v02", evidence.Baseline)
	assert.InDelta(t, 0.95, math.Pow(evidence.Ratio.Confidence, 6), 1e-9)
}

func TestClearLoserIsAvoidedWithAnyBaseline(t *testing.T) {
	for _, speeds := range [][3]float64{{1000, 1150, 600}, {1150, 1000, 600}, {600, 1000, 1150}} {
		for seed := range uint64(20) {
			run := runtest.Curve(seed, 0.05, map[string]float64{"a=x": speeds[0], "a=y": speeds[1], "a=z": speeds[2]})
			result := runtest.FirstResult(run)
			assert.True(t, result.Avoids(run.Variants[slices.Index(speeds[:], 600)].ID), "%v, seed %d", speeds, seed)
		}
	}
}

// Picking the extremes out of many equal variants must not make advice of noise, whether or not the
// baseline is one of them. Nor may a variant be good if the best is more than 10% ahead of it.
func TestFalseAdviceIsRare(t *testing.T) {
	testutil.SkipIfShort(t)
	const runs = 300
	for name, speeds := range map[string][]float64{
		"all are equal":       {1000, 1000, 1000, 1000, 1000, 1000},
		"the baseline loses":  {100, 1000, 1000, 1000, 1000, 1000},
		"one is slightly out": {1000, 1000, 880},
	} {
		for _, noise := range []float64{0.03, 0.15} {
			byName := map[string]float64{}
			for i, speed := range speeds {
				byName[fmt.Sprint("codec=c", i)] = speed
			}
			wrong := 0
			for seed := range uint64(runs) {
				run := runtest.Curve(seed, noise, byName)
				isBest := func(j answer.Row) bool { return byName[run.Variant(j.Variant).Name] == 1000 }
				isWorse := func(j answer.Row) bool { return !isBest(j) }
				result := runtest.FirstResult(run)
				if slices.ContainsFunc(result.With(answer.Avoid), isBest) || slices.ContainsFunc(result.With(answer.Use), isWorse) {
					wrong++
				}
			}
			t.Logf("%s, noise %v: %d of %d", name, noise, wrong, runs)
			assert.LessOrEqual(t, float64(wrong)/runs, 0.07, "%s, noise %v", name, noise)
		}
	}
}

func TestCatchUpIsTheDefaultMetricOfJoins(t *testing.T) {
	metricOf := func(events ...string) string {
		run := runtest.WithMetric(results.MetricAuto, equalPair())
		run.Variants = run.Variants[:len(events)]
		for i := range run.Variants {
			run.Variants[i].Config = map[string]string{"events": events[i], "nodes": "3"}
			runtest.EditTrials(run, run.Variants[i].ID, func(t *results.Trial) { t.CatchUpS = []float64{2.23, 0.78}[i] })
		}
		result := runtest.FirstResult(run)
		return result.Metric + " " + result.Best
	}
	assert.Equal(t, "catch-up-s v02", metricOf("join at 100ms", "kill follower at 1s; join at 2s"))
	assert.Equal(t, "ops/s v01", metricOf("join at 100ms", "none"))
	assert.Equal(t, "ops/s v01", metricOf("join at 100ms"), "a single load reports both")
}

func TestSweepWithAJoinIsAboutItsLoad(t *testing.T) {
	run := runtest.WithMetric(results.MetricAuto, runtest.TwoLoads(times(1), times(2)))
	for i := range run.Variants {
		run.Variants[i].Config["events"] = "join at 100ms"
	}
	assert.Equal(t, results.MetricThroughput, runtest.FirstResult(run).Metric)
}
