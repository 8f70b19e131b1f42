package gate_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/gate"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
	"raftlab/internal/testutil"
)

var quiet, noisy = runtest.Quiet, runtest.Noisy

func TestEvaluateGate(t *testing.T) {
	// withOutcome returns a run in which the given repetitions have no result.
	withOutcome := func(outcome results.Outcome, repetitions ...int) *results.Run {
		run := runtest.OneLoad(quiet)
		for _, repetition := range repetitions {
			run.Trials[repetition-1].Downgrade(outcome, "slow start")
		}
		return run
	}
	withTrials := func(change func(i int, t *results.Trial)) *results.Run {
		run := runtest.OneLoad(quiet)
		for i := range run.Trials {
			change(i, &run.Trials[i])
		}
		return run
	}
	atSpeed := func(factor float64) *results.Run { return runtest.OneLoad(runtest.Scaled(factor, quiet)) }
	good := runtest.OneLoad(quiet)
	broken := withOutcome(results.OutcomeFailed, 1, 2, 3, 4, 5, 6)
	failsTwice := withOutcome(results.OutcomeFailed, 5, 6)
	stallsOnce := withOutcome(results.OutcomeFailed, 6)
	stallsOnce.Trials[5].Limit = &results.Limit{Kind: results.LimitStalls, Bytes: 1024}
	halfBroken := runtest.TwoLoads(quiet, quiet)
	runtest.FailVariant(halfBroken, "v01", "")
	withErrors := withTrials(func(_ int, t *results.Trial) { t.Errors = t.Operations / 10 })
	otherNoise := []float64{1300, 900, 1000, 800, 1100, 1050}

	const (
		passed       = "passed passed"
		regression   = "regression regression"
		inconclusive = "inconclusive inconclusive"
	)
	for _, tt := range []struct {
		name          string
		before, after *results.Run
		limit         float64 // 5% by default
		want          string  // the status of each row, then that of the gate
	}{
		{name: "identical", before: good, after: good, want: passed},
		{name: "10% slower", before: good, after: atSpeed(0.9), want: regression},
		{
			name:   "significantly slower, but possibly within the limit",
			before: good, after: runtest.OneLoad([]float64{930, 995, 940, 995, 955, 975}), want: inconclusive,
		},
		{name: "10% faster", before: good, after: atSpeed(1.1), want: passed},
		{name: "10% slower, within the limit", before: good, after: atSpeed(0.9), limit: 0.2, want: passed},
		{name: "shared noise", before: runtest.OneLoad(noisy), after: runtest.OneLoad(noisy), want: passed},
		{name: "independent noise", before: runtest.OneLoad(noisy), after: runtest.OneLoad(otherNoise), want: inconclusive},
		{name: "too few repetitions", before: runtest.OneLoad(quiet[:3]), after: good, want: inconclusive},
		{name: "no longer works", before: good, after: broken, want: regression},
		{name: "works now", before: broken, after: good, want: "passed not compared"},
		{name: "never worked", before: broken, after: broken, want: "inconclusive not compared"},
		{name: "one of two loads never worked", before: halfBroken, after: halfBroken, want: "inconclusive " + passed},
		{name: "more errors", before: good, after: withErrors, want: regression},
		{name: "more errors, with a high limit", before: good, after: withErrors, limit: 0.5, want: regression},
		{
			name:   "operations without a response",
			before: good, after: withTrials(func(_ int, t *results.Trial) { t.Unfinished = 1 }),
			limit: 0.5, want: regression,
		},
		{
			name:   "errors in half of the repetitions",
			before: good, after: withTrials(func(i int, t *results.Trial) { t.Errors = uint64(i % 2 * 200) }),
			want: inconclusive,
		},
		{name: "one failed trial", before: good, after: withOutcome(results.OutcomeFailed, 6), want: passed},
		{name: "a stall in the last trial", before: good, after: stallsOnce, want: inconclusive},
		{name: "a stall in the baseline", before: stallsOnce, after: good, want: passed},
		{name: "two failed trials", before: good, after: failsTwice, want: inconclusive},
		{name: "slower, with two failed trials", before: atSpeed(2), after: failsTwice, want: regression},
		{
			name:   "failed trials on both sides",
			before: withOutcome(results.OutcomeFailed, 1, 2), after: withOutcome(results.OutcomeFailed, 1, 2), want: passed,
		},
		{
			name:   "the load generator fell behind",
			before: good, after: withOutcome(results.OutcomeLate, 1, 2, 3, 4, 5, 6), want: inconclusive,
		},
		{name: "mostly invalid", before: good, after: withOutcome(results.OutcomeInvalid, 1, 2, 4, 5, 6), want: regression},
		{name: "the same error rate", before: withErrors, after: withErrors, want: passed},
		{
			name:   "one of two loads is slower",
			before: runtest.TwoLoads(quiet, noisy), after: runtest.TwoLoads(runtest.Scaled(0.9, quiet), otherNoise),
			want: "regression inconclusive inconclusive regression",
		},
		{ // Each load is too noisy on its own, and a precise average says nothing about a single load.
			name:   "only the average passes",
			before: runtest.TwoLoads(quiet, quiet),
			after:  runtest.TwoLoads(slices.Repeat([]float64{1100, 900}, 3), slices.Repeat([]float64{900, 1100}, 3)),
			want:   "inconclusive inconclusive passed inconclusive",
		},
	} {
		g := evaluate(runtest.TwoBuilds(tt.before, tt.after), cmp.Or(tt.limit, 0.05))
		var statuses []string
		for _, row := range g.Rows {
			statuses = append(statuses, string(row.Status))
		}
		assert.Equal(t, tt.want, strings.Join(append(statuses, string(g.Status)), " "), tt.name)
	}
}

// A single lost write is a regression, in whichever trial it occurs and however fast the build is.
// Violations of the old build don't fail the new one.
func TestGateViolations(t *testing.T) {
	lostWrite := []string{"key 7 is at revision 1, but revision 2 was acknowledged"}
	for id, want := range map[string]answer.GateStatus{
		"v01-old": answer.GatePassed,
		"v01-new": answer.GateRegression,
	} {
		for _, kind := range []string{results.TrialMeasured, results.TrialProfile} {
			run := runtest.TwoBuilds(runtest.OneLoad(quiet), runtest.OneLoad(quiet))
			run.Trials = append(run.Trials, results.Trial{
				Variant:     id,
				Kind:        kind,
				Repetition:  7,
				CheckResult: results.CheckResult{Violations: lostWrite},
			})
			g := evaluate(run, 0.05)
			assert.Equal(t, want, g.Status, "%s trial of %s", kind, id)
			assert.Equal(t, answer.GatePassed, g.Rows[0].Status, "%s trial of %s", kind, id)

			run.Trials = append(run.Trials, results.Trial{
				Variant:     "v01-old",
				CheckResult: results.CheckResult{Violations: lostWrite},
			})
			assert.Equal(t, answer.GatePassed, evaluate(run, 0.05).Status, "both builds have violations")
		}
	}
}

func TestBuildThatIsNotDurableFailsTheGate(t *testing.T) {
	run := runtest.TwoBuilds(runtest.OneLoad(quiet), runtest.OneLoad(runtest.Scaled(2, quiet)))
	unsynced := &results.FsyncCheck{Puts: 1000, Unsynced: 1}
	runtest.TrialsOf(run, "v01-new")[0].Fsyncs = unsynced
	g := evaluate(run, 0.05)
	assert.Equal(t, answer.GateRegression, g.Status)
	assert.Equal(t, answer.ProblemNotDurable, g.Rows[0].Problem.Kind)

	runtest.TrialsOf(run, "v01-old")[0].Fsyncs = unsynced
	assert.Equal(t, answer.GatePassed, evaluate(run, 0.05).Status, "neither build is durable")
}

// A violation of the old build under one load does not excuse the new build under another.
func TestGateViolationsByLoad(t *testing.T) {
	run := runtest.TwoBuilds(runtest.TwoLoads(quiet, quiet), runtest.TwoLoads(quiet, quiet))
	for _, id := range []string{"v01-old", "v02-new"} {
		run.Trials = append(run.Trials, results.Trial{
			Variant:     id,
			CheckResult: results.CheckResult{Violations: []string{"key 7 is missing"}},
		})
	}
	assert.Equal(t, answer.GateRegression, evaluate(run, 0.05).Status)
}

func TestGateCorrectsForMultipleComparisons(t *testing.T) {
	single := evaluate(runtest.TwoBuilds(runtest.OneLoad(quiet), runtest.OneLoad(quiet)), 0.05)
	assert.Equal(t, 0.95, single.Rows[0].Ratio.Confidence)

	loads := runtest.Throughputs{}
	for i := range 20 {
		loads[fmt.Sprintf("clients=%d", i)] = quiet
	}
	many := evaluate(runtest.TwoBuilds(runtest.Of(loads), runtest.Of(loads)), 0.05)
	assert.Len(t, many.Rows, 21)
	assert.GreaterOrEqual(t, many.Rows[0].Ratio.Confidence, 0.997)
}

// Slow starts count against the build that has them, whether higher or lower values are better.
func TestGateSlowStarts(t *testing.T) {
	steady := slices.Repeat(quiet, 20)
	sometimesSlow := slices.Clone(steady)
	for i := 0; i < len(steady); i += 10 {
		sometimesSlow[i] /= 2
	}
	for _, metric := range []string{"ops/s", "p99-latency-ns"} {
		compare := func(before, after *results.Run) *answer.Gate {
			run := runtest.TwoBuilds(before, after)
			run.Experiment.Metric = metric
			return evaluate(run, 0.02)
		}
		g := compare(runtest.OneLoad(steady), runtest.OneLoad(sometimesSlow))
		assert.Equal(t, answer.GateRegression, g.Status, metric)
		assert.Equal(t, &answer.Problem{
			Kind:       answer.ProblemSlowStarts,
			SlowStarts: stats.OutlierCounts{Variant: 12, Baseline: 0, Repetitions: 120},
		}, g.Rows[0].Problem, metric)

		assert.Equal(t, answer.GatePassed, compare(runtest.OneLoad(sometimesSlow), runtest.OneLoad(steady)).Status, metric)

		g = compare(runtest.TwoLoads(steady, sometimesSlow), runtest.TwoLoads(sometimesSlow, steady))
		assert.Equal(t, answer.GateRegression, g.Status, "%s: slow starts under two loads must not cancel out", metric)
	}
}

// Lower bounds yield no ratio and pass no gate. They fail one only if the bound is a regression.
func TestCensoredMetricsAreNotCompared(t *testing.T) {
	exactly := func(seconds int) *results.Run { return runtest.Downtime(time.Duration(seconds)*time.Second, false) }
	atLeast := func(seconds int) *results.Run { return runtest.Downtime(time.Duration(seconds)*time.Second, true) }
	for name, tt := range map[string]struct {
		before, after *results.Run
		want          answer.GateStatus
	}{
		"equal bounds":                  {before: atLeast(33), after: atLeast(33), want: answer.GateInconclusive},
		"a bound that looks better":     {before: exactly(20), after: atLeast(5), want: answer.GateInconclusive},
		"a bound that is already worse": {before: exactly(1), after: atLeast(33), want: answer.GateRegression},
		"worse than a bound":            {before: atLeast(5), after: exactly(20), want: answer.GateInconclusive},
	} {
		run := runtest.TwoBuilds(tt.before, tt.after)
		result := runtest.FirstResult(run)
		assert.Equal(t, tt.want == answer.GateInconclusive, result.Kind == answer.Inconclusive, name)
		assert.Equal(t, warning.Censored, result.Warning().Kind, name)
		assert.Zero(t, result.Comparisons()[0].Ratio, name)

		g := evaluate(run, 0.05)
		assert.Equal(t, tt.want, g.Status, name)
		assert.Equal(t, answer.ProblemNotComparable, g.Rows[0].Problem.Kind, name)
		assert.False(t, g.NeedsRepetitions(), name)
	}
}

// A warning excuses only a loss that it could have caused.
func TestWarningsDoNotExcuseEveryLoss(t *testing.T) {
	at := func(speed float64, change func(*results.Trial)) *results.Run {
		run := runtest.OneLoad(runtest.Scaled(speed, quiet))
		for i := range run.Trials {
			change(&run.Trials[i])
		}
		return run
	}
	steady := func(t *results.Trial) { setHalves(t, 1, 1) }
	warming := func(t *results.Trial) { setHalves(t, 0.75, 1.25) }
	slowing := func(t *results.Trial) { setHalves(t, 1.25, 0.75) }
	lagging := func(t *results.Trial) { t.Warnings.Add(warning.FollowerBehind.New()) }
	for name, tt := range map[string]struct {
		before, after *results.Run
		want          answer.GateStatus
	}{
		"still warming up":        {before: at(1, steady), after: at(0.5, warming), want: answer.GateInconclusive},
		"slower, and slowing":     {before: at(1, steady), after: at(0.8, slowing), want: answer.GateRegression},
		"the baseline slows down": {before: at(1, slowing), after: at(0.5, steady), want: answer.GateInconclusive},
		"the baseline warms up":   {before: at(1, warming), after: at(0.8, steady), want: answer.GateRegression},
		"slower, and lagging":     {before: at(1, steady), after: at(0.8, lagging), want: answer.GateRegression},
		"as fast, but lagging":    {before: at(1, steady), after: at(1, lagging), want: answer.GateInconclusive},
		"the baseline is lagging": {before: at(1, lagging), after: at(0.8, steady), want: answer.GateInconclusive},
	} {
		g := evaluate(runtest.TwoBuilds(tt.before, tt.after), 0.05)
		assert.Equal(t, tt.want, g.Status, name)
		assert.Equal(t, tt.want == answer.GateInconclusive, g.Rows[0].Warning != nil, name)
	}
}

// setHalves gives a trial a window of 20 s, with its speed in each half relative to its throughput.
func setHalves(t *results.Trial, first, second float64) {
	t.WindowS = 20
	for i := range 20 {
		speed := []float64{first, second}[i/10]
		t.Series = append(t.Series, results.Point{OffsetS: float64(i), Operations: uint64(speed * t.OpsPerS)})
	}
}

// simulateGate runs a 2% gate with interim analyses, as the schedule does. speeds is the new build's
// throughput relative to the old one under each load, and noise is a trial's standard deviation.
func simulateGate(seed uint64, speeds []float64, noise float64) (status answer.GateStatus, repetitions int) {
	random := rand.New(rand.NewPCG(seed, 1))
	before := runtest.Throughputs{}
	after := runtest.Throughputs{}
	for _, interim := range stats.InterimAnalyses(140) {
		for i, speed := range speeds {
			load := fmt.Sprintf("clients=%d", i+1)
			for len(before[load]) < interim.Repetitions {
				before[load] = append(before[load], 1e4*math.Exp(noise*random.NormFloat64()))
				after[load] = append(after[load], 1e4*speed*math.Exp(noise*random.NormFloat64()))
			}
		}
		run := runtest.TwoBuilds(runtest.Of(before), runtest.Of(after))
		run.Experiment.Repetitions = interim.Repetitions
		run.Experiment.Confidence = interim.Confidence
		g := evaluate(run, 0.02)
		status = g.Status
		repetitions = interim.Repetitions
		if !g.NeedsRepetitions() {
			break
		}
	}
	return status, repetitions
}

// Gains under six loads don't hide a loss under the seventh, and identical builds don't fail. A soak
// with -v logs precise error rates.
func TestGateWithSevenLoads(t *testing.T) {
	runs := testutil.SoakSize(t, 4, 200)
	for _, tt := range testutil.FewIfShort(t, []struct {
		first, others float64 // the new build's speed under the first load and under the others
		noise         float64
		wrong         answer.GateStatus
	}{
		{first: 0.9, others: 1, noise: 0.05, wrong: answer.GatePassed},
		{first: 0.9, others: 1.05, noise: 0.05, wrong: answer.GatePassed},
		{first: 0.9, others: 1.1, noise: 0.05, wrong: answer.GatePassed},
		{first: 0.97, others: 1.05, noise: 0.05, wrong: answer.GatePassed},
		{first: 1, others: 1, noise: 0.02, wrong: answer.GateRegression},
		{first: 1, others: 1, noise: 0.03, wrong: answer.GateRegression},
		{first: 1, others: 1, noise: 0.05, wrong: answer.GateRegression},
	}) {
		speeds := append([]float64{tt.first}, slices.Repeat([]float64{tt.others}, 6)...)
		counts := map[answer.GateStatus]int{}
		totalRepetitions := 0
		for seed := range runs {
			status, repetitions := simulateGate(uint64(seed), speeds, tt.noise)
			counts[status]++
			totalRepetitions += repetitions
		}
		t.Logf("speeds %v, noise %v: %v, %d repetitions on average", speeds, tt.noise, counts, totalRepetitions/runs)
		assert.LessOrEqual(t, counts[tt.wrong], runs/20, "speeds %v, noise %v", speeds, tt.noise)
		if tt.wrong == answer.GateRegression && tt.noise <= 0.03 {
			assert.GreaterOrEqual(t, counts[answer.GatePassed], runs*9/10, "identical builds with noise %v", tt.noise)
		}
	}
}

// evaluate turns a run into a regression gate and evaluates it.
func evaluate(run *results.Run, maxRegression float64) *answer.Gate {
	run.Experiment.MaxRegression = maxRegression
	return gate.Evaluate(runtest.Planned(run))
}

func TestGateChecksEachSizeClass(t *testing.T) {
	result := evaluate(runtest.WithSizes(results.MetricThroughput), 0.05)
	statuses := map[string]answer.GateStatus{}
	for _, row := range result.Rows {
		statuses[row.Metric] = row.Status
	}
	assert.Equal(t, map[string]answer.GateStatus{
		results.MetricThroughput: answer.GatePassed,
		"small-mean-latency-ns":  answer.GateRegression,
		"large-mean-latency-ns":  answer.GatePassed,
	}, statuses)
}

func TestGateHasNoCurves(t *testing.T) {
	run := runtest.Curve(1, 0.01, map[string]float64{"tick=1ms": 500, "tick=2ms": 1000, "tick=4ms": 700})
	assert.Len(t, studytest.Report(run).Summary.Curves, 1)
	run.Experiment.MaxRegression = 0.02
	assert.Empty(t, studytest.Report(run).Summary.Curves)
}

// A loss that other comparisons call equivalent fails a gate with a lower limit. An outlier moves neither
// the change nor the throughput beside it.
func TestGateKeepsItsStatistics(t *testing.T) {
	var before []float64
	for range 3 {
		before = append(before, runtest.Quiet...)
	}
	after := runtest.Scaled(0.985, before)
	after[0] *= 2
	run := runtest.TwoBuilds(runtest.OneLoad(before), runtest.OneLoad(after))
	run.Experiment.MaxRegression = 0.01

	r := studytest.Report(run)
	row := r.Answer.Gate.Rows[0]
	value := func(id string) float64 { return r.Variant(id).Metrics[row.Metric].Center }
	assert.Equal(t, answer.GateRegression, r.Answer.Gate.Status)
	assert.Equal(t, row.Comparison, *r.ComparisonOf(row.Variant), "the tables and CSV have the gate's own row")
	assert.Equal(t, stats.Worse, row.Verdict)
	assert.InDelta(t, 0.985, row.Ratio.Center, 1e-9)
	assert.InDelta(t, 0.985, value(row.Variant)/value(row.Baseline), 1e-9)
}

// An equal catch-up time must not pass a build whose throughput has halved.
func TestJoinDoesNotHideASlowerLoad(t *testing.T) {
	run := runtest.TwoBuilds(runtest.OneLoad(quiet), runtest.OneLoad(runtest.Scaled(0.5, quiet)))
	run.Experiment.Metric = results.MetricAuto
	for i := range run.Variants {
		run.Variants[i].Config["events"] = "join at 100ms"
	}
	runtest.EditTrials(run, "", func(t *results.Trial) { t.CatchUpS = 1 })
	assert.Equal(t, answer.GateRegression, evaluate(run, 0.05).Status)
}
