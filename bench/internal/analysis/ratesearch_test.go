package analysis_test

import (
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

const (
	serviceRate = 500  // of a queueServer, in ops/s
	meanStallS  = 0.08 // by how much a stall exceeds queueServer.minStall on average
)

// queueServer simulates an M/M/1 queue whose server stalls at random times.
type queueServer struct {
	stallsPerS float64
	minStall   time.Duration
}

// simulate returns the latencies in a measurement window, in seconds. The warm-up before the window
// starts with an empty queue. A rate of 0 means a closed loop.
func (s *queueServer) simulate(random *rand.Rand, rate float64, warmup, window time.Duration) []float64 {
	var latencies []float64
	arrival := -warmup.Seconds()
	idleAt := arrival
	nextStall := arrival + random.ExpFloat64()/s.stallsPerS
	for arrival < window.Seconds() {
		idleAt = max(idleAt, arrival)
		for idleAt > nextStall {
			idleAt = max(idleAt, nextStall+s.minStall.Seconds()+meanStallS*random.ExpFloat64())
			nextStall = idleAt + random.ExpFloat64()/s.stallsPerS
		}
		idleAt += random.ExpFloat64() / serviceRate
		if arrival >= 0 {
			latencies = append(latencies, idleAt-arrival)
		}
		if rate == 0 {
			arrival = idleAt
		} else {
			arrival += random.ExpFloat64() / rate
		}
	}
	return latencies
}

// summarizeLatencies returns the percentiles of sorted latencies, which are in seconds.
func summarizeLatencies(sorted []float64) results.Latency {
	at := func(quantile float64) int64 {
		return int64(1e9 * sorted[min(int(quantile*float64(len(sorted))), len(sorted)-1)])
	}
	return results.Latency{
		Count: uint64(len(sorted)), P50Ns: at(0.5), P90Ns: at(0.9), P99Ns: at(0.99), P999Ns: at(0.999), MaxNs: at(1),
	}
}

// search runs a whole rate search against the server. If generatorLags is set, every open-loop
// trial misses the SLO because the load generator falls behind.
func (s *queueServer) search(t *testing.T, limit time.Duration, seed uint64, generatorLags bool) *results.Run {
	t.Helper()
	slo, err := results.ParseSLO("p99<" + limit.String())
	require.NoError(t, err)
	warmup, window := slo.TrialDurations(300*time.Millisecond, results.MinSearchWindow)
	run := oneLoad(nil)
	run.SLO = slo
	run.Experiment.DurationS = window.Seconds()

	random := rand.New(rand.NewPCG(seed, 1))
	search := analysis.NewRateSearch(slo, &run.Variants[0])
	for rate, ok := search.Next(); ok; rate, ok = search.Next() {
		latencies := s.simulate(random, rate, warmup, window)
		slices.Sort(latencies)
		trial := results.Trial{
			Variant:    "v01",
			Kind:       results.TrialSearch,
			Outcome:    results.OutcomeOK,
			Rate:       rate,
			WindowS:    window.Seconds(),
			Operations: uint64(len(latencies)),
			OpsPerS:    float64(len(latencies)) / window.Seconds(),
			Response:   overall(summarizeLatencies(latencies)),
		}
		for _, limit := range slo.Limits() {
			overLimit := len(latencies)
			if !generatorLags {
				overLimit -= sort.SearchFloat64s(latencies, limit.Seconds())
			}
			trial.OverLimit = append(trial.OverLimit, uint64(overLimit))
		}
		if generatorLags && rate > 0 {
			trial.Outcome = results.OutcomeLate
			trial.Service = trial.Response
			trial.Response = overall(results.Latency{P99Ns: results.FailedLatencyNs})
		}
		if rate > 0 {
			met, err := slo.Met(&trial)
			require.NoError(t, err)
			trial.Met = &met
		}
		search.Observe(&trial)
		run.Trials = append(run.Trials, trial)
	}
	slo.Rates = []results.SearchResult{search.Result()}
	return run
}

// The interval covers the true rate, or the search finds no rate if there is none. The true rates
// follow from queueing theory or, with stalls, from simulating several days. Set
// RAFTLAB_SEARCHES=200 to log the coverage.
func TestRateSearchCoverage(t *testing.T) {
	searches := simulations("RAFTLAB_SEARCHES", 2)
	for _, tt := range []struct {
		limit       time.Duration
		stalled     float64 // the fraction of operations that stalls delay at a low rate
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
	} {
		var covered, trials int
		var widths []float64
		outcomes := map[results.SearchOutcome]int{}
		for seed := range searches {
			server := queueServer{stallsPerS: tt.stalled / meanStallS, minStall: tt.limit}
			run := server.search(t, tt.limit, uint64(seed), false)
			found := run.SLO.Rates[0]
			inInterval := found.Rate.Lo <= tt.truth && tt.truth <= found.Rate.Hi
			if inInterval || tt.truth == 0 && found.Outcome != results.SearchFound {
				covered++
			}
			outcomes[found.Outcome]++
			trials += len(run.Trials)
			widths = append(widths, found.Rate.Hi/found.Rate.Lo-1)
			assert.LessOrEqual(t, found.Rate.Center, float64(serviceRate))
		}
		slices.Sort(widths)
		t.Logf("p99<%v, %v stalled: %d of %d intervals cover %.0f; width %.0f%% (median), %.0f%% (p90); %v; %d trials",
			tt.limit, tt.stalled, covered, searches, tt.truth,
			100*widths[searches/2], 100*widths[searches*9/10], outcomes, trials/searches)
		assert.GreaterOrEqual(t, float64(covered), tt.minCoverage*float64(searches)-1,
			"p99<%v, %v stalled", tt.limit, tt.stalled)
	}
}

// Each outcome of a search has a conclusion that gives the evidence.
func TestRateSearchConclusions(t *testing.T) {
	for _, tt := range []struct {
		server        queueServer
		limit         time.Duration
		generatorLags bool
		outcome       results.SearchOutcome
		want          string
	}{
		{
			limit:   time.Millisecond,
			outcome: results.SearchMissed,
			want:    `^No rate meets the SLO p99<1ms: even at .* ops/s, [6-8].% of operations exceeded the limit \(max `,
		},
		{
			server:  queueServer{stallsPerS: 1, minStall: 20 * time.Millisecond},
			limit:   20 * time.Millisecond,
			outcome: results.SearchMissed,
			want:    `\(max .* ms\), which suggests that the disk or the machine stalls\. Throughput at the SLO p99<[1-9]00ms`,
		},
		{
			server:  queueServer{stallsPerS: 0.11, minStall: 50 * time.Millisecond},
			limit:   50 * time.Millisecond,
			outcome: results.SearchInconclusive,
			want:    `^Inconclusive for the SLO p99<50ms: .* Run longer trials with --duration 24s\.$`,
		},
		{
			limit:   time.Minute,
			outcome: results.SearchFound,
			want:    `^Throughput at the SLO p99<1m0s: 4.. ops/s .* Closed-loop throughput: `,
		},
		{
			limit:         50 * time.Millisecond,
			generatorLags: true,
			outcome:       results.SearchInconclusive,
			want:          `^Inconclusive for the SLO p99<50ms: the load generator fell behind in `,
		},
	} {
		run := tt.server.search(t, tt.limit, 1, tt.generatorLags)
		assert.Equal(t, tt.outcome, run.SearchOutcome(), "p99<%v: %+v", tt.limit, run.SLO.Rates)
		assert.Regexp(t, tt.want, describe(t, run).Conclusion)
		if tt.outcome == results.SearchInconclusive && !tt.generatorLags {
			run.Complete = false
			assert.Regexp(t, `^Inconclusive .* Let the search finish\.$`, describe(t, run).Conclusion)
		}
	}
}

// A search gives up on a variant that does not start or completes no operations.
func TestRateSearchGivesUp(t *testing.T) {
	run := oneLoad(nil)
	run.SLO = &results.SLO{Metric: "p99-latency-ns", LimitNs: 10e6, MaxTrials: 20, Precision: 0.05}
	search := analysis.NewRateSearch(run.SLO, &run.Variants[0])
	for range analysis.MaxUnusableTrials {
		rate, ok := search.Next()
		require.True(t, ok)
		require.Zero(t, rate, "the closed loop comes first")
		search.Observe(&results.Trial{Variant: "v01", Kind: results.TrialSearch, Problem: "message too large"})
	}
	_, ok := search.Next()
	assert.False(t, ok)

	run.SLO.Rates = []results.SearchResult{search.Result()}
	assert.Equal(t, "No rate could be tested against the SLO p99<10ms: message too large.", describe(t, run).Conclusion)
	run.SLO.Rates = []results.SearchResult{{Outcome: results.SearchMissed}, search.Result()}
	assert.Equal(t, results.SearchFailed, run.SearchOutcome())
}

func TestSLOMet(t *testing.T) {
	slo := &results.SLO{Metric: "p99-latency-ns", LimitNs: 10e6}
	trial := func(outcome results.Outcome, problem string, responseP99, serviceP99 int64) *results.Trial {
		return &results.Trial{
			WindowS:    2,
			Outcome:    outcome,
			Problem:    problem,
			Operations: 10000,
			Response:   overall(results.Latency{P99Ns: responseP99}),
			Service:    overall(results.Latency{P99Ns: serviceP99}),
		}
	}
	withErrors := func(outcome results.Outcome, failed int) *results.Trial {
		t := trial(outcome, "", 0, 0)
		setErrors(t, 10000-failed, failed)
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
		switch met, err := slo.Met(tt.trial); {
		case err != nil:
			got = err.Error()
		case met:
			got = "met"
		case slo.MissedDueToLag(tt.trial):
			got = "missed due to lag"
		}
		assert.Equal(t, tt.want, got, name)
	}
}

// A search reports the latencies at the highest rate that met the SLO or, if none did, at the
// lowest.
func TestRepresentativeTrial(t *testing.T) {
	for _, tt := range []struct {
		met  []float64 // the rates that met the SLO
		want float64
	}{
		{met: nil, want: 100},
		{met: []float64{100, 200}, want: 200},
		{met: []float64{100, 300}, want: 300},
	} {
		run := &results.Run{}
		for _, rate := range []float64{200, 100, 300} {
			run.Trials = append(run.Trials, results.Trial{
				Variant: "v01", Kind: results.TrialSearch, Rate: rate, Met: new(slices.Contains(tt.met, rate)), Operations: 1000,
			})
		}
		assert.Equal(t, tt.want, analysis.RepresentativeTrial(run, "v01").Rate, "met at %v", tt.met)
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
		slo, err := results.ParseSLO("p99<100ms")
		require.NoError(t, err)
		search := analysis.NewRateSearch(slo, &results.Variant{ID: "v01"})
		search.AllowClients(16, 1024)
		for rate, ok := search.Next(); ok && rate == 0; rate, ok = search.Next() {
			trial := newTrial("v01", 1, tt.throughput[search.Clients()])
			trial.WindowS = 1
			search.Observe(&trial)
		}
		assert.Equal(t, tt.clients, search.Clients(), name)
		assert.Equal(t, tt.clientBound, search.Result().ClientBound, name)
	}
}
