package analysis

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// arms makes a run with one variant a name, each with these throughputs.
func arms(id string, ops map[string][]float64) *results.Run {
	var variants []results.Variant
	byID := map[string][]float64{}
	names := make([]string, 0, len(ops))
	for name := range ops {
		names = append(names, name)
	}
	slices.Sort(names)
	for i, name := range names {
		v := variant(fmt.Sprintf("v%02d", i+1), name, results.RoleMeasured, "", "")
		v.Config = map[string]string{"value-size": "256"}
		variants = append(variants, v)
		byID[v.ID] = ops[name]
	}
	run := synthetic(nil, variants, byID)
	run.ID, run.Complete = id, true
	return run
}

func scaled(f float64, v []float64) []float64 {
	var out []float64
	for _, x := range v {
		out = append(out, f*x)
	}
	return out
}

var (
	quiet = []float64{1000, 1002, 998, 1001, 999, 1000}
	noisy = []float64{1000, 1300, 800, 1100, 900, 1050}
)

// builds makes one run of two, in which an old and a new build have the same loads.
func builds(before, after *results.Run) *results.Run {
	run := &results.Run{ID: "builds", Complete: true, Experiment: before.Experiment}
	run.Experiment.Axes = append([]string{results.ServerBinKey}, run.Experiment.Axes...)
	run.Experiment.Repetitions = 6
	for i, side := range []*results.Run{before, after} {
		for _, v := range side.Variants {
			params := map[string]string{results.ServerBinKey: []string{"old", "new"}[i]}
			maps.Copy(params, v.Params)
			v.ID, v.Params, v.Baseline, v.BaselineID = fmt.Sprintf("%s-%d", v.ID, i), params, i == 0, ""
			if i == 1 {
				v.BaselineID = strings.TrimSuffix(v.ID, "-1") + "-0"
			}
			run.Variants = append(run.Variants, v)
		}
		for _, trial := range side.Trials {
			trial.Variant = fmt.Sprintf("%s-%d", trial.Variant, i)
			run.Trials = append(run.Trials, trial)
		}
	}
	return run
}

// compare makes a run a regression gate.
func compare(run *results.Run, most float64) *GateResult {
	run.Experiment.MaxRegression = most
	return EvaluateGate(run)
}

func TestGated(t *testing.T) {
	one := func(ops []float64) *results.Run { return arms("a", map[string][]float64{"clients=1": ops}) }
	two := func(first, second []float64) *results.Run {
		return arms("a", map[string][]float64{"clients=1": first, "clients=2": second})
	}
	// voided makes a run of which some blocks have no result.
	voided := func(outcome results.Outcome, repetitions ...int) *results.Run {
		run := one(quiet)
		for _, repetition := range repetitions {
			run.Trials[repetition-1].Outcome, run.Trials[repetition-1].Problem = outcome, "slow start"
		}
		return run
	}
	stuck := voided(results.OutcomeFailed, 1, 2, 3, 4, 5, 6)
	partly := two(quiet, quiet)
	for i := range partly.Trials {
		if tr := &partly.Trials[i]; tr.Variant == "v01" {
			tr.Outcome = results.OutcomeFailed
		}
	}
	failing, unanswered, often := one(quiet), one(quiet), one(quiet)
	for i := range failing.Trials {
		failing.Trials[i].Errors = failing.Trials[i].Operations / 10
		unanswered.Trials[i].Unfinished = 1
		often.Trials[i].Errors = uint64(i % 2 * 200)
	}
	shaken := []float64{1300, 900, 1000, 800, 1100, 1050}
	for _, tt := range []struct {
		name        string
		before, now *results.Run
		most        float64
		want        string // of each row and of all together, then of the run
	}{
		{"the same", one(quiet), one(quiet), 0.05, "passed passed"},
		{"a tenth slower", one(quiet), one(scaled(0.9, quiet)), 0.05, "regression regression"},
		{"surely slower, but maybe not too much", one(quiet), one([]float64{930, 995, 940, 995, 955, 975}), 0.05, "inconclusive inconclusive"},
		{"a tenth faster", one(quiet), one(scaled(1.1, quiet)), 0.05, "passed passed"},
		{"a tenth slower, which is allowed", one(quiet), one(scaled(0.9, quiet)), 0.2, "passed passed"},
		{"noise that both have", one(noisy), one(noisy), 0.05, "passed passed"},
		{"too noisy", one(noisy), one(shaken), 0.05, "inconclusive inconclusive"},
		{"too few", one(quiet[:3]), one(quiet), 0.05, "inconclusive inconclusive"},
		{"cannot any more", one(quiet), stuck, 0.05, "regression regression"},
		{"can now", stuck, one(quiet), 0.05, "passed not compared"},
		{"never could", stuck, stuck, 0.05, "inconclusive not compared"},
		{"one of two never could", partly, partly, 0.05, "inconclusive passed passed"},
		{"fails more", one(quiet), failing, 0.05, "regression regression"},
		{"fails more, and may be slower", one(quiet), failing, 0.5, "regression regression"},
		{"leaves operations without an answer", one(quiet), unanswered, 0.5, "regression regression"},
		{"fails in half of the blocks", one(quiet), often, 0.05, "inconclusive inconclusive"},
		{"one slow start", one(quiet), voided(results.OutcomeFailed, 6), 0.05, "passed passed"},
		{"two slow starts", one(quiet), voided(results.OutcomeFailed, 5, 6), 0.05, "inconclusive inconclusive"},
		{"slower, with two slow starts", one(scaled(2, quiet)), voided(results.OutcomeFailed, 5, 6), 0.05, "regression regression"},
		{"slow starts of both", voided(results.OutcomeFailed, 1, 2), voided(results.OutcomeFailed, 1, 2), 0.05, "passed passed"},
		{"a late generator", one(quiet), voided(results.OutcomeLate, 1, 2, 3, 4, 5, 6), 0.05, "inconclusive inconclusive"},
		{"mostly invalid", one(quiet), voided(results.OutcomeInvalid, 1, 2, 4, 5, 6), 0.05, "regression regression"},
		{"fails as much", failing, failing, 0.05, "passed passed"},
		{"one of two", two(quiet, noisy), two(scaled(0.9, quiet), shaken), 0.05, "regression inconclusive inconclusive regression"},
		// Each load is too noisy by itself, and a precise average rules out nothing for a single load.
		{"only the average passes", two(quiet, quiet), two([]float64{1100, 900, 1100, 900, 1100, 900}, []float64{900, 1100, 900, 1100, 900, 1100}), 0.05, "inconclusive inconclusive passed inconclusive"},
	} {
		r := compare(builds(tt.before, tt.now), tt.most)
		var got []string
		for _, c := range r.Rows {
			got = append(got, string(c.Gate))
		}
		if s := strings.Join(append(got, string(r.Status)), " "); s != tt.want {
			t.Errorf("%s: %s, want %s; %+v", tt.name, s, tt.want, r.Rows)
		}
	}
}

// A build that lost a write in one block is a regression, as good as its others are, and wherever in
// the run it was. The old build's violations don't fail the new one.
func TestGatedViolations(t *testing.T) {
	figures := map[string][]float64{"clients=1": quiet}
	for variant, want := range map[string]GateStatus{"v01-0": GatePassed, "v01-1": GateRegression} {
		for _, kind := range []string{results.TrialMeasured, results.TrialProfile} {
			run := builds(arms("a", figures), arms("b", figures))
			run.Trials = append(run.Trials, results.Trial{Variant: variant, Kind: kind, Repetition: 7, Violations: []string{"key 7 is at revision 1, but revision 2 was acknowledged"}})
			r := compare(run, 0.05)
			if r.Status != want || r.Rows[0].Gate != GatePassed {
				t.Errorf("%s in %s: gate %s, %q", variant, kind, r.Status, r.Violations)
			}
			run.Trials = append(run.Trials, results.Trial{Variant: "v01-0", Violations: []string{"the same"}})
			assert.Equal(t, GatePassed, compare(run, 0.05).Status, "both builds have violations")
		}
	}
}

// TestGatedIsSimultaneous: the more is compared, the surer each has to be.
func TestGatedIsSimultaneous(t *testing.T) {
	many := map[string][]float64{}
	for i := range 20 {
		many[fmt.Sprintf("clients=%d", i)] = quiet
	}
	few := map[string][]float64{"clients=1": quiet}
	one := compare(builds(arms("a", few), arms("b", few)), 0.05)
	all := compare(builds(arms("a", many), arms("b", many)), 0.05)
	a, b := one.Rows[0].Ratio, all.Rows[0].Ratio
	require.Equal(t, 0.95, a.Confidence, "alone %+v, among twenty %+v", a, b)
	require.GreaterOrEqual(t, b.Confidence, 0.997, "alone %+v, among twenty %+v", a, b)
	require.Equal(t, 21, len(all.Rows), "alone %+v, among twenty %+v", a, b)
}

// A violation of the old build under one load excuses none of the new build under another.
func TestGatedViolationsByLoad(t *testing.T) {
	figures := map[string][]float64{"clients=1": quiet, "clients=2": quiet}
	run := builds(arms("a", figures), arms("b", figures))
	for _, id := range []string{"v01-0", "v02-1"} {
		run.Trials = append(run.Trials, results.Trial{Variant: id, Violations: []string{"key 7 is missing"}})
	}
	assert.Equal(t, GateRegression, compare(run, 0.05).Status)
}

// Slow starts count against the build that has them, whether higher or lower values of the metric are better.
func TestGatedSlowStarts(t *testing.T) {
	steady := slices.Repeat(quiet, 20)
	sometimesSlow := slices.Clone(steady)
	for i := 0; i < len(steady); i += 10 {
		sometimesSlow[i] /= 2
	}
	for _, metric := range []string{"ops/s", "p99-latency-ns"} {
		gate := func(before, after map[string][]float64) *GateResult {
			run := builds(arms("a", before), arms("b", after))
			run.Experiment.Metric = metric
			return compare(run, 0.02)
		}
		good := map[string][]float64{"clients=1": steady}
		bad := map[string][]float64{"clients=1": sometimesSlow}
		r := gate(good, bad)
		assert.Equal(t, GateRegression, r.Status, metric)
		assert.Equal(t, "slow starts: it was much slower in 12 of 120 starts, the baseline in 0", r.Rows[0].Problem, metric)
		assert.Equal(t, GatePassed, gate(bad, good).Status, metric)

		good["clients=2"] = sometimesSlow
		bad["clients=2"] = steady
		assert.Equal(t, GateRegression, gate(good, bad).Status, "%s: slow starts under two loads must not cancel out", metric)
	}
}

// simulatedGates returns how many gates a test simulates for each case: the usual number, or RAFTLAB_GATES if
// that is more.
func simulatedGates(usual int) int {
	asked, _ := strconv.Atoi(os.Getenv("RAFTLAB_GATES")) // 0 if it is not set
	return max(usual, asked)
}

// simulateGate runs a 2% gate as the runner does. The new build has these throughputs, relative to the old one, under
// each load. Noise is the standard deviation of a trial.
func simulateGate(seed uint64, speeds []float64, noise float64) (gate GateStatus, repetitions int) {
	random := rand.New(rand.NewPCG(seed, 1))
	before := map[string][]float64{}
	after := map[string][]float64{}
	for _, look := range stats.InterimAnalyses(140) {
		for load, speed := range speeds {
			name := fmt.Sprintf("clients=%d", load+1)
			for len(before[name]) < look.Repetitions {
				before[name] = append(before[name], 1e4*math.Exp(noise*random.NormFloat64()))
				after[name] = append(after[name], 1e4*speed*math.Exp(noise*random.NormFloat64()))
			}
		}
		run := builds(arms("a", before), arms("a", after))
		run.Experiment.Repetitions = look.Repetitions
		run.Experiment.Confidence = look.Confidence
		r := compare(run, 0.02)
		gate = r.Status
		repetitions = look.Repetitions
		if gate == GateRegression || gate == GatePassed && !r.TooFewStarts {
			break
		}
	}
	return gate, repetitions
}

// With the seven loads of the experiment quick, gains under six loads don't hide a loss under the seventh, and identical
// builds don't fail. RAFTLAB_GATES=200 logs precise rates.
func TestGateWithSevenLoads(t *testing.T) {
	runs := simulatedGates(4)
	for _, tt := range []struct {
		first, others, noise float64
		wrong                GateStatus
	}{
		{0.9, 1, 0.05, GatePassed},
		{0.9, 1.05, 0.05, GatePassed},
		{0.9, 1.1, 0.05, GatePassed},
		{0.97, 1.05, 0.05, GatePassed},
		{1, 1, 0.02, GateRegression},
		{1, 1, 0.03, GateRegression},
		{1, 1, 0.05, GateRegression},
	} {
		speeds := append([]float64{tt.first}, slices.Repeat([]float64{tt.others}, 6)...)
		gates := map[GateStatus]int{}
		allBlocks := 0
		for seed := range runs {
			gate, repetitions := simulateGate(uint64(seed), speeds, tt.noise)
			gates[gate]++
			allBlocks += repetitions
		}
		t.Logf("speeds %v, noise %v: %v, %d repetitions on average", speeds, tt.noise, gates, allBlocks/runs)
		assert.LessOrEqual(t, gates[tt.wrong], runs/20, "speeds %v, noise %v", speeds, tt.noise)
		if tt.wrong == GateRegression && tt.noise <= 0.03 {
			assert.GreaterOrEqual(t, gates[GatePassed], runs*9/10, "identical builds with noise %v", tt.noise)
		}
	}
}
