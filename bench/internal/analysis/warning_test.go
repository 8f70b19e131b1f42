package analysis_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
	"raftlab/bench/internal/study/studytest"
)

func TestWarningsAreOrderedBySeverity(t *testing.T) {
	run := runtest.New([]results.Variant{
		runtest.Variant("v01", "a=1", "", "v03"),
		runtest.WithRole(results.RoleAA, runtest.Variant("v02", "a=1/arm=aa", "v01")),
		runtest.WithRole(results.RoleEcho, runtest.Variant("v03", "target=echo", "")),
	}, runtest.Throughputs{
		"v01": {100, 101, 99, 100, 100},
		"v02": {120, 121, 119, 120, math.NaN()},
		"v03": {50, 50, 50, 50, 50},
	})
	run.Trials[0].Warn("a leader was elected in the window")
	run.Warnings = []string{"3 keys are left"}

	want := []string{
		"excluded 1 of 15 trials as invalid; the first is a=1/arm=aa, repetition 5: broken",
		"a=1, repetition 1: a leader was elected in the window",
		"a=1 outperformed the echo server",
		"A/A control differs from its baseline a=1 by +20% (95% CI [+20%, +20%]), which happens by chance in 1 of 20 runs",
		"3 keys are left",
	}
	warnings := studytest.Describe(t, run).Warnings
	require.Len(t, warnings, len(want))
	for i, w := range warnings {
		assert.Contains(t, w.Text, want[i])
	}
}

// A trial in which the load generator lagged a little still counts, and the report says by how much.
func TestLagWarning(t *testing.T) {
	run := runtest.OneLoad([]float64{100, 101, 99, 100, 100, 100})
	assert.Empty(t, studytest.Describe(t, run).Warnings)

	for i, fraction := range []float64{0.05, 0.12, 0.31, 0.8} {
		run.Trials[i].LagFraction = fraction
	}
	run.Trials[3].Downgrade(results.OutcomeLate, "the load generator fell behind its schedule")
	warnings := studytest.Describe(t, run).Warnings
	require.Len(t, warnings, 2)
	assert.Contains(t, warnings[0].Text, "excluded 1 of ")
	assert.Contains(t, warnings[1].Text, "lag accounts for 12% to 31% of the p99 latency in 2 trials")
}

// driftingRun returns a run of two variants with six repetitions. The speed of each variant changes
// by the given fraction over ten intervals, and the noise of adjacent intervals is correlated.
func driftingRun(drift map[string]float64, rate string) *results.Run {
	random := rand.New(rand.NewPCG(1, 2))
	run := &results.Run{Variants: []results.Variant{runtest.Variant("v01", "a=1", ""), runtest.Variant("v02", "a=2", "v01")}}
	for i := range run.Variants {
		v := &run.Variants[i]
		v.Config = map[string]string{"rate": rate}
		for repetition := 1; repetition <= 6; repetition++ {
			t := runtest.Trial(v.ID, repetition, 0)
			t.WindowS = 1
			noise := 0.0
			for interval := range 10 {
				noise = 0.8*noise + 0.03*random.NormFloat64()
				speed := (1 + drift[v.ID]*float64(interval)/9) * (1 + noise)
				p := results.Point{OffsetS: float64(interval) / 10, Operations: 1000, P50Ns: int64(1e6 / speed)}
				if rate == "0" {
					p.Operations = uint64(1000 * speed)
				}
				t.Series = append(t.Series, p)
			}
			t.Series = append(t.Series, results.Point{OffsetS: 1, Operations: 1}) // the drain
			run.Trials = append(run.Trials, t)
		}
	}
	return run
}

func TestDrift(t *testing.T) {
	for _, rate := range []string{"0", "1000"} {
		t.Run("rate="+rate, func(t *testing.T) {
			steady := driftingRun(nil, rate)
			assert.Empty(t, studytest.Describe(t, steady).Warnings)
			assert.True(t, analysis.IsSteady(analysis.Drift(steady)))

			rising := driftingRun(map[string]float64{"v01": 0.5, "v02": 0.5}, rate)
			warnings := studytest.Describe(t, rising).Warnings
			require.Len(t, warnings, 1)
			assert.Regexp(t, `^no steady state: speed changed by \+2\d% .* --warmup`, warnings[0].Text)
			assert.False(t, analysis.IsSteady(analysis.Drift(rising)))
			assert.Greater(t, analysis.Drift(rising).Center, 1.1)
		})
	}
}

func TestEventsAreNotDrift(t *testing.T) {
	run := driftingRun(map[string]float64{"v01": -0.5, "v02": -0.5}, "0")
	for _, trial := range runtest.TrialsOf(run, "") {
		trial.Events = []results.Event{{Description: "kill"}}
	}
	assert.Empty(t, studytest.Describe(t, run).Warnings)
}

// A variant that slows down is not averaged away by another that speeds up.
func TestOppositeDrifts(t *testing.T) {
	warnings := studytest.Describe(t, driftingRun(map[string]float64{"v01": 0.6, "v02": -0.4}, "0")).Warnings
	require.Len(t, warnings, 2)
	assert.Regexp(t, `^a=2: no steady state: speed changed by -\d+%`, warnings[1].Text)
}
