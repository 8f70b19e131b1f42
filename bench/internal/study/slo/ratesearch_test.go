package slo_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/study/slo"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/cli"
)

// searchQueue runs a whole rate search against the server. If generatorLags is set, every open-loop
// trial misses the SLO because the load generator falls behind.
func searchQueue(t *testing.T, s *runtest.Queue, limit time.Duration, seed uint64, generatorLags bool) *results.Run {
	t.Helper()
	objective, err := results.ParseSLO("p99<" + limit.String())
	require.NoError(t, err)
	warmup, window := objective.TrialDurations(300*time.Millisecond, results.MinSearchWindow)
	run := runtest.OneLoad(nil)
	run.SLO = objective
	run.Experiment.DurationS = window.Seconds()

	random := rand.New(rand.NewPCG(seed, 1))
	search := slo.NewRateSearch(objective, &run.Variants[0])
	for rate, ok := search.Next(); ok; rate, ok = search.Next() {
		latencies := s.Simulate(random, rate, warmup, window)
		slices.Sort(latencies)
		trial := results.Trial{
			Variant:    "v01",
			Kind:       results.TrialSearch,
			Outcome:    results.OutcomeOK,
			Rate:       rate,
			WindowS:    window.Seconds(),
			Operations: uint64(len(latencies)),
			OpsPerS:    float64(len(latencies)) / window.Seconds(),
			Response:   runtest.Overall(runtest.Percentiles(latencies)),
		}
		for _, limit := range objective.Limits() {
			overLimit := len(latencies)
			if !generatorLags {
				overLimit -= sort.SearchFloat64s(latencies, limit.Seconds())
			}
			trial.OverLimit = append(trial.OverLimit, uint64(overLimit))
		}
		if generatorLags && rate > 0 {
			trial.Outcome = results.OutcomeLate
			trial.Service = trial.Response
			trial.Response = runtest.Overall(results.Latency{P99Ns: results.FailedLatencyNs})
		}
		if rate > 0 {
			met, err := objective.Met(&trial)
			require.NoError(t, err)
			trial.Met = &met
		}
		search.Observe(&trial)
		run.Trials = append(run.Trials, trial)
	}
	objective.Rates = []results.SearchResult{search.Result()}
	return run
}

// The interval covers the true rate, or the search finds no rate if there is none. The true rates
// follow from queueing theory or, with stalls, from simulating several days. Set
// RAFTLAB_SEARCHES=200 to log the coverage.
func TestRateSearchCoverage(t *testing.T) {
	searches := runtest.Simulations("RAFTLAB_SEARCHES", 2)
	for _, tt := range []struct {
		limit       time.Duration
		stalled     float64 // the fraction of operations that stalls delay at a low rate
		pause       time.Duration
		truth       float64 // 0 if no rate meets the SLO
		minCoverage float64
	}{
		{limit: 20 * time.Millisecond, truth: 270, minCoverage: 0.9},
		{limit: 200 * time.Millisecond, truth: 477, minCoverage: 0.9},
		{limit: time.Second, truth: 495, minCoverage: 0.9},
		// One search in ten encounters no stall at all.
		{limit: 50 * time.Millisecond, stalled: 0.003, truth: 323, minCoverage: 0.75},
		{limit: 200 * time.Millisecond, stalled: 0.003, truth: 322, minCoverage: 0.75},
		{limit: 50 * time.Millisecond, stalled: 0.05, truth: 0, minCoverage: 0.9},
		// With pauses, the SLO is missed far below the capacity of 20,000 ops/s.
		{limit: 10 * time.Millisecond, pause: 5 * time.Millisecond, truth: 2270, minCoverage: 0.9},
		{limit: 10 * time.Millisecond, pause: 3 * time.Millisecond, truth: 5400, minCoverage: 0.9},
	} {
		var covered, trials int
		var widths []float64
		outcomes := map[results.SearchOutcome]int{}
		for seed := range searches {
			server := runtest.Queue{StallsPerS: tt.stalled / runtest.MeanStallS, MinStall: tt.limit}
			if tt.pause > 0 {
				server = runtest.Queue{Capacity: 20_000, MeanPause: tt.pause}
			}
			run := searchQueue(t, &server, tt.limit, uint64(seed), false)
			found := run.SLO.Rates[0]
			inInterval := found.Rate.Lo <= tt.truth && tt.truth <= found.Rate.Hi
			if inInterval || tt.truth == 0 && found.Outcome != results.SearchFound {
				covered++
			}
			outcomes[found.Outcome]++
			trials += len(run.Trials)
			widths = append(widths, found.Rate.Hi/found.Rate.Lo-1)
			assert.LessOrEqual(t, found.Rate.Center, cmp.Or(server.Capacity, runtest.DefaultCapacity))
		}
		slices.Sort(widths)
		name := fmt.Sprintf("p99<%v, %v stalled, pauses of %v", tt.limit, tt.stalled, tt.pause)
		t.Logf("%s: %d of %d intervals cover %.0f; width %.0f%% (median), %.0f%% (p90); %v; %d trials",
			name, covered, searches, tt.truth,
			100*widths[searches/2], 100*widths[searches*9/10], outcomes, trials/searches)
		assert.GreaterOrEqual(t, float64(covered), tt.minCoverage*float64(searches)-1, name)
	}
}

// searchCurve runs a rate search for p99<10ms against a server with a capacity of 52,000 ops/s.
// slowFraction returns the fraction of operations that exceed a latency limit at a rate. adjust,
// if it is not nil, may change each trial.
func searchCurve(
	t *testing.T, slowFraction func(rate float64, limit time.Duration) float64, adjust func(*results.Trial),
) (run *results.Run, rates []float64) {
	t.Helper()
	const capacity, windowS = 52_000, 6
	objective, err := results.ParseSLO("p99<10ms")
	require.NoError(t, err)

	run = runtest.OneLoad(nil)
	run.SLO = objective
	run.Experiment.DurationS = windowS

	search := slo.NewRateSearch(objective, &run.Variants[0])
	for rate, ok := search.Next(); ok; rate, ok = search.Next() {
		opsPerS := cmp.Or(rate, capacity)
		operations := uint64(windowS * opsPerS)
		trial := results.Trial{
			Variant: "v01", Kind: results.TrialSearch, Outcome: results.OutcomeOK,
			Rate: rate, WindowS: windowS, Operations: operations, OpsPerS: opsPerS,
		}
		latency := results.Latency{Count: operations, P99Ns: int64(time.Millisecond)}
		for _, limit := range objective.Limits() {
			fraction := min(1, slowFraction(opsPerS, limit))
			trial.OverLimit = append(trial.OverLimit, uint64(float64(operations)*fraction))
			if fraction > objective.ErrorBudget() {
				latency.P99Ns = int64(limit + time.Millisecond)
			}
		}
		trial.Response = runtest.Overall(latency)
		if rate > 0 {
			met, err := objective.Met(&trial)
			require.NoError(t, err)
			trial.Met = &met
			rates = append(rates, rate)
		}
		if adjust != nil {
			adjust(&trial)
		}
		search.Observe(&trial)
		run.Trials = append(run.Trials, trial)
	}
	objective.Rates = []results.SearchResult{search.Result()}
	return run, rates
}

// curveRate is the highest rate at which gradualCurve and stepCurve meet an SLO on p99.
const curveRate = 6000

// gradualCurve approximates raftkv with grpc-go's client, on two cores that all processes share.
func gradualCurve(rate float64, _ time.Duration) float64 { return 0.01 * math.Pow(rate/curveRate, 2.8) }

func stepCurve(rate float64, _ time.Duration) float64 {
	return 0.07 * min(1, math.Floor(rate/curveRate))
}

// The first open-loop trial misses the SLO by far, which stalls would explain too. The search must
// try lower rates before it concludes anything, even if the server follows none of its models.
func TestRateSearchTriesLowRates(t *testing.T) {
	for _, tt := range []struct {
		curve func(rate float64, limit time.Duration) float64
		want  results.SearchOutcome
	}{
		{curve: gradualCurve, want: results.SearchFound},
		{curve: stepCurve, want: results.SearchInconclusive},
	} {
		run, rates := searchCurve(t, tt.curve, nil)
		require.Greater(t, rates[0], 2.0*curveRate)
		assert.Less(t, slices.Min(rates), float64(curveRate))
		rate := run.SLO.Rates[0].Rate
		assert.IsIncreasing(t, []float64{rate.Lo, curveRate, rate.Hi})
		assert.Equal(t, tt.want, run.SLO.Rates[0].Outcome)
	}
}

// A search gives up on the SLO only after several trials at its lowest rate. It then finds the rate
// for the lowest limit that can be met: its overloaded trials must not drive that limit up.
func TestRateSearchConfirmsMiss(t *testing.T) {
	run, rates := searchCurve(t, func(rate float64, limit time.Duration) float64 {
		if limit < 30*time.Millisecond {
			return 0.07 / (1 - min(rate/52_000, 0.99))
		}
		return 0.01 * math.Pow(rate/20_000, 4)
	}, nil)
	result := run.SLO.Rates[0]
	assert.Equal(t, results.SearchMissed, result.Outcome)
	atMinRate := slices.DeleteFunc(rates, func(rate float64) bool { return rate != 2600 })
	assert.GreaterOrEqual(t, len(atMinRate), 3)
	require.NotNil(t, result.Relaxed)
	assert.Equal(t, 30*time.Millisecond, time.Duration(result.Relaxed.LimitNs))
	assert.InEpsilon(t, 20_000, result.Relaxed.Rate.Center, 0.25)
}

// If the machine is disturbed for part of a search, the trials disagree, and the search says so.
func TestRateSearchWithDisturbedMachine(t *testing.T) {
	trials := 0
	run, _ := searchCurve(t, func(rate float64, limit time.Duration) float64 {
		if trials%3 == 2 && limit < 100*time.Millisecond {
			return 0.12
		}
		return gradualCurve(rate, limit)
	}, func(*results.Trial) { trials++ })
	assert.Equal(t, results.SearchInconclusive, run.SLO.Rates[0].Outcome)
	diagnosis := diagnose(run)
	assert.Positive(t, diagnosis.MetTrials)
	assert.Greater(t, diagnosis.LowRates.OverLimit, run.SLO.ErrorBudget())
}

// A search stays below the rate at which a follower falls behind, however low the latency is.
func TestRateSearchRespectsFollowers(t *testing.T) {
	run, _ := searchCurve(t, func(float64, time.Duration) float64 { return 0 }, func(t *results.Trial) {
		if t.OpsPerS > curveRate {
			t.Downgrade(results.OutcomeFailed, "node 3 was behind")
			t.Limit = &results.Limit{Kind: results.LimitFollowerFallsBehind}
			t.FollowerLags = []results.FollowerLag{{OffsetsS: []float64{0, 1}, LagsS: []float64{0, 1 - curveRate/t.OpsPerS}}}
		}
	})
	search := run.SLO.Rates[0]
	assert.Equal(t, results.SearchFound, search.Outcome)
	assert.InEpsilon(t, curveRate, search.Rate.Center, 0.2)
	assert.LessOrEqual(t, search.Rate.Center, float64(curveRate))
}

// Whatever the estimate is, a search reports no rate unless a trial has met the SLO.
func TestRateSearchConfirmsRate(t *testing.T) {
	run, _ := searchCurve(t, gradualCurve, func(t *results.Trial) {
		if t.Rate > 0 {
			t.Downgrade(results.OutcomeFailed, "a few operations had no response")
		}
	})
	assert.Equal(t, results.SearchInconclusive, run.SLO.Rates[0].Outcome)
}

// Misses that are due to the load generator's lag are never blamed on the store. A rate that was
// found in spite of them is a lower bound, unless the lag dominated.
func TestRateSearchWithLag(t *testing.T) {
	for _, tt := range []struct {
		curve   func(rate float64, limit time.Duration) float64
		outcome results.Outcome
		want    results.SearchOutcome
	}{
		{curve: gradualCurve, outcome: results.OutcomeOK, want: results.SearchFound},
		{curve: gradualCurve, outcome: results.OutcomeLate, want: results.SearchInconclusive},
		{
			curve:   func(float64, time.Duration) float64 { return 0.07 },
			outcome: results.OutcomeOK,
			want:    results.SearchInconclusive,
		},
	} {
		run, _ := searchCurve(t, tt.curve, func(t *results.Trial) {
			if t.Rate > 0 {
				t.Outcome = tt.outcome
				t.LagFraction = 0.3
				t.Service = runtest.Overall(results.Latency{P99Ns: int64(time.Millisecond)})
			}
		})
		assert.Equal(t, tt.want, run.SLO.Rates[0].Outcome)
		assert.Positive(t, run.SLO.Rates[0].LateTrials)
		assert.True(t, diagnose(run).GeneratorLimited)
	}
}

func diagnose(run *results.Run) *analysis.SearchDiagnosis {
	return all.Summarize(run).Results[0].Diagnosis
}

func TestRateSearchOutcomes(t *testing.T) {
	search := func(server runtest.Queue, limit time.Duration, generatorLags bool) (results.SearchResult, *results.Run) {
		run := searchQueue(t, &server, limit, 1, generatorLags)
		return run.SLO.Rates[0], run
	}

	result, run := search(runtest.Queue{}, time.Millisecond, false)
	assert.Equal(t, results.SearchMissed, result.Outcome, "too slow")
	assert.InDelta(t, 0.65, diagnose(run).LowRates.OverLimit, 0.15)

	result, run = search(runtest.Queue{StallsPerS: 1, MinStall: 20 * time.Millisecond}, 20*time.Millisecond, false)
	assert.Equal(t, results.SearchMissed, result.Outcome, "frequent stalls")
	assert.Less(t, diagnose(run).LowRates.OverLimit, 0.2)
	require.NotNil(t, result.Relaxed)
	assert.GreaterOrEqual(t, time.Duration(result.Relaxed.LimitNs), 100*time.Millisecond)

	result, _ = search(runtest.Queue{StallsPerS: 0.13, MinStall: 50 * time.Millisecond}, 50*time.Millisecond, false)
	assert.Equal(t, results.SearchInconclusive, result.Outcome, "stalls that use up the error budget")

	result, _ = search(runtest.Queue{}, time.Minute, false)
	assert.Equal(t, results.SearchFound, result.Outcome, "only the capacity limits the rate")
	assert.InDelta(t, 450, result.Rate.Center, 50)

	result, run = search(runtest.Queue{}, 50*time.Millisecond, true)
	assert.Equal(t, results.SearchInconclusive, result.Outcome, "the load generator lags")
	assert.True(t, diagnose(run).GeneratorLimited)
}

// A search gives up on a variant that does not start or completes no operations.
func TestRateSearchGivesUp(t *testing.T) {
	run := runtest.OneLoad(nil)
	run.SLO = &results.SLO{Metric: "p99-latency-ns", LimitNs: 10e6, MaxTrials: 20, Precision: 0.05}
	search := slo.NewRateSearch(run.SLO, &run.Variants[0])
	for range slo.MaxUnusableTrials {
		rate, ok := search.Next()
		require.True(t, ok)
		require.Zero(t, rate, "the closed loop comes first")
		search.Observe(&results.Trial{Variant: "v01", Kind: results.TrialSearch, Problem: "message too large"})
	}
	_, ok := search.Next()
	assert.False(t, ok)

	assert.Equal(t, results.SearchFailed, search.Result().Outcome)
	assert.Equal(t, "message too large", search.Result().Problem)
}

func TestSLOMet(t *testing.T) {
	objective := &results.SLO{Metric: "p99-latency-ns", LimitNs: 10e6}
	trial := func(outcome results.Outcome, problem string, responseP99, serviceP99 int64) *results.Trial {
		return &results.Trial{
			WindowS:    2,
			Outcome:    outcome,
			Problem:    problem,
			Operations: 10000,
			Response:   runtest.Overall(results.Latency{P99Ns: responseP99}),
			Service:    runtest.Overall(results.Latency{P99Ns: serviceP99}),
		}
	}
	withErrors := func(outcome results.Outcome, failed int) *results.Trial {
		t := trial(outcome, "", 0, 0)
		runtest.SetErrors(t, 10000-failed, failed)
		return t
	}
	lostWrite := trial(results.OutcomeOK, "", 9e6, 8e6)
	lostWrite.Violations = []string{"key 1"}

	for name, tt := range map[string]struct {
		trial *results.Trial
		want  string
	}{
		"below the limit":           {trial: trial(results.OutcomeOK, "", 9e6, 8e6), want: "met"},
		"at the limit":              {trial: trial(results.OutcomeOK, "", 10e6, 8e6), want: "missed"},
		"backlog":                   {trial: trial(results.OutcomeFailed, "overloaded", 9e6, 8e6), want: "missed"},
		"0.5% errors":               {trial: withErrors(results.OutcomeOK, 50), want: "met"},
		"2% errors":                 {trial: withErrors(results.OutcomeOK, 200), want: "missed"},
		"2% errors and lag":         {trial: withErrors(results.OutcomeLate, 200), want: "missed"},
		"below the limit, with lag": {trial: trial(results.OutcomeLate, "", 9e6, 8e6), want: "met"},
		"above only due to lag":     {trial: trial(results.OutcomeLate, "", 20e6, 8e6), want: "missed due to lag"},
		"above even without lag":    {trial: trial(results.OutcomeLate, "", 20e6, 11e6), want: "missed"},
		"an event failed":           {trial: trial(results.OutcomeInvalid, "no leader", 9e6, 8e6), want: "no leader"},
		"did not start": {
			trial: &results.Trial{Outcome: results.OutcomeFailed, Problem: "no port"},
			want:  "no port",
		},
		"lost writes": {trial: lostWrite, want: "acknowledged writes were lost"},
	} {
		got := "missed"
		switch met, err := objective.Met(tt.trial); {
		case err != nil:
			got = err.Error()
		case met:
			got = "met"
		case objective.MissedDueToLag(tt.trial):
			got = "missed due to lag"
		}
		assert.Equal(t, tt.want, got, name)
	}
}

// A search reports the latencies at the highest rate that met the SLO or, if the SLO is missed, at
// the lowest.
func TestRepresentativeTrial(t *testing.T) {
	for _, tt := range []struct {
		met     []float64 // the rates that met the SLO
		outcome results.SearchOutcome
		want    float64
	}{
		{met: nil, want: 100},
		{met: []float64{100, 200}, want: 200},
		{met: []float64{100, 300}, want: 300},
		{met: []float64{300}, outcome: results.SearchMissed, want: 100},
	} {
		run := &results.Run{}
		for _, rate := range []float64{200, 100, 300} {
			run.Trials = append(run.Trials, results.Trial{
				Variant: "v01", Kind: results.TrialSearch, Rate: rate, Met: new(slices.Contains(tt.met, rate)), Operations: 1000,
			})
		}
		search := &results.SearchResult{Variant: "v01", Outcome: tt.outcome}
		assert.Equal(t, tt.want, slo.RepresentativeTrial(run, search).Rate, "met at %v", tt.met)
	}
}

// A search adds clients as long as they raise throughput, and reverts an increase that does harm.
func TestRateSearchChoosesClients(t *testing.T) {
	for name, tt := range map[string]struct {
		throughput  map[int]float64 // by number of clients
		clients     int
		clientBound bool
	}{
		"saturates at 64": {throughput: map[int]float64{16: 16e3, 64: 64e3, 256: 64e3}, clients: 256},
		"never saturates": {
			throughput: map[int]float64{16: 16e3, 64: 64e3, 256: 256e3, 1024: 1024e3}, clients: 1024, clientBound: true,
		},
		"collapses above 64":      {throughput: map[int]float64{16: 16e3, 64: 64e3, 256: 9e3}, clients: 64},
		"fails above 16":          {throughput: map[int]float64{16: 16e3}, clients: 16, clientBound: true},
		"already above the limit": {throughput: map[int]float64{16: 100}, clients: 16},
	} {
		objective, err := results.ParseSLO("p99<100ms")
		require.NoError(t, err)
		search := slo.NewRateSearch(objective, &results.Variant{ID: "v01"})
		search.AllowClients(16, 1024)
		for rate, ok := search.Next(); ok && rate == 0; rate, ok = search.Next() {
			trial := runtest.Trial("v01", 1, tt.throughput[search.Clients()])
			trial.WindowS = 1
			search.Observe(&trial)
		}
		assert.Equal(t, tt.clients, search.Clients(), name)
		assert.Equal(t, tt.clientBound, search.Result().ClientBound, name)
	}
}

// The worst outcome of any variant decides.
func TestOutcome(t *testing.T) {
	run := &results.Run{SLO: &results.SLO{}}
	add := func(outcome results.SearchOutcome) error {
		run.SLO.Rates = append(run.SLO.Rates, results.SearchResult{Outcome: outcome})
		return slo.Study{}.Outcome(run, nil)
	}
	var exit *cli.ExitError
	require.NoError(t, add(results.SearchFound))
	require.ErrorAs(t, add(results.SearchInconclusive), &exit)
	assert.Equal(t, study.ExitInconclusive, exit.Code)
	require.ErrorAs(t, add(results.SearchMissed), &exit)
	assert.Equal(t, study.ExitMissed, exit.Code)

	err := add(results.SearchFailed)
	require.Error(t, err)
	assert.NotErrorAs(t, err, &exit, "it is a plain failure")
}
