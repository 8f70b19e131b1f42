package analysis

import (
	"math/rand/v2"
	"os"
	"slices"
	"sort"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

// stalling is a server of 500 operations a second, in random times (M/M/1). So many times a second it stalls, for a
// shortest time and 80 ms more on average.
type stalling struct {
	stalls   float64
	shortest time.Duration
}

// times returns the response times in seconds. The window follows a warm-up, which begins without a queue. Rate 0 is a
// closed loop.
func (s *stalling) times(random *rand.Rand, rate float64, warmup, window time.Duration) (times []float64) {
	stall := -warmup.Seconds() + random.ExpFloat64()/s.stalls
	for due, free := -warmup.Seconds(), -warmup.Seconds(); due < window.Seconds(); {
		for free = max(free, due); free > stall; stall = free + random.ExpFloat64()/s.stalls {
			free = max(free, stall+s.shortest.Seconds()+0.08*random.ExpFloat64())
		}
		if free += random.ExpFloat64() / 500; due >= 0 {
			times = append(times, free-due)
		}
		if rate == 0 {
			due = free
		} else {
			due += random.ExpFloat64() / rate
		}
	}
	return times
}

// search searches the highest rate of a server. With late, the generator spoils all trials.
func (s *stalling) search(t *testing.T, limit time.Duration, seed uint64, late bool) *results.Run {
	t.Helper()
	run := arms("a", map[string][]float64{"clients=1": nil})
	var err error
	run.SLO, err = results.ParseSLO("p99<" + limit.String())
	require.NoError(t, err)
	warmup, window := run.SLO.TrialDurations(300*time.Millisecond, results.MinSearchWindow)
	run.Experiment.DurationS = window.Seconds()
	random, search := rand.New(rand.NewPCG(seed, 1)), NewRateSearch(run.SLO, &run.Variants[0])
	for rate, more := search.Next(); more; rate, more = search.Next() {
		times := s.times(random, rate, warmup, window)
		slices.Sort(times)
		at := func(part float64) int64 { return int64(1e9 * times[min(int(part*float64(len(times))), len(times)-1)]) }
		trial := results.Trial{
			Variant: "v01", Kind: results.TrialSearch, Rate: rate, WindowS: window.Seconds(), Outcome: results.OutcomeOK,
			Operations: uint64(len(times)), OpsPerS: float64(len(times)) / window.Seconds(),
			Response: map[string]results.Latency{"all": {
				Count: uint64(len(times)), P50Ns: at(0.5), P90Ns: at(0.9), P99Ns: at(0.99), P999Ns: at(0.999), MaxNs: at(1),
			}},
		}
		for _, limit := range run.SLO.Limits() {
			if late {
				limit = 0
			}
			trial.OverLimit = append(trial.OverLimit, uint64(len(times)-sort.SearchFloat64s(times, limit.Seconds())))
		}
		if late && rate > 0 {
			trial.Outcome, trial.Service, trial.Response = results.OutcomeLate, trial.Response, map[string]results.Latency{"all": {P99Ns: results.FailedLatencyNs}}
		}
		if rate > 0 {
			met, err := run.SLO.Met(&trial)
			require.NoError(t, err)
			trial.Met = &met
		}
		search.Observe(&trial)
		run.Trials = append(run.Trials, trial)
	}
	run.SLO.Rates, run.Complete = []results.SearchResult{search.Result()}, true
	return run
}

// TestRateSearch: the interval holds the true rate, or says that no rate is low enough. The truth follows from the laws of
// a queue or, with stalls, from simulated days. RAFTLAB_SEARCHES=200 shows how often.
func TestRateSearch(t *testing.T) {
	searches, err := strconv.Atoi(os.Getenv("RAFTLAB_SEARCHES"))
	if err != nil {
		searches = 2
	}
	for _, tt := range []struct {
		limit time.Duration
		slow  float64 // share of the operations, by stalls at a low rate
		truth float64 // 0 if no rate is low enough
		least float64 // share of the searches that hold it
	}{
		{20, 0, 270, 0.9},
		{200, 0, 477, 0.9},
		{1000, 0, 495, 0.9},
		{50, 0.003, 323, 0.75}, // one search in ten meets no stall
		{200, 0.003, 322, 0.75},
		{50, 0.05, 0, 0.9},
	} {
		limit := tt.limit * time.Millisecond
		held, outcomes, trials := 0, map[results.SearchOutcome]int{}, 0
		var widths []float64
		for seed := range searches {
			server := stalling{tt.slow / 0.08, limit}
			run := server.search(t, limit, uint64(seed), false)
			f := run.SLO.Rates[0]
			if f.Rate.Lo <= tt.truth && tt.truth <= f.Rate.Hi || tt.truth == 0 && f.Outcome != results.SearchFound {
				held++
			}
			outcomes[f.Outcome]++
			trials += len(run.Trials)
			widths = append(widths, f.Rate.Hi/f.Rate.Lo-1)
			assert.LessOrEqual(t, f.Rate.Center, 500.0)
		}
		slices.Sort(widths)
		t.Logf("p99 below %v, %v slow by stalls: in %d of %d searches the interval holds %.0f; its width is %.0f %%, in one of ten %.0f %%; %v; %d trials",
			limit, tt.slow, held, searches, tt.truth, 100*widths[searches/2], 100*widths[searches*9/10], outcomes, trials/searches)
		assert.GreaterOrEqual(t, float64(held), tt.least*float64(searches)-1, "p99 below %v, %v slow by stalls", limit, tt.slow)
	}
}

// TestRateSearchWords: each outcome of a search has an answer with the evidence.
func TestRateSearchWords(t *testing.T) {
	for _, tt := range []struct {
		server   stalling
		limit    time.Duration
		late     bool
		outcome  results.SearchOutcome
		sentence string
	}{
		{stalling{}, time.Millisecond, false, results.SearchMissed, "^p99 below 1ms: No rate is low enough: at .* ops/s, [6-8]. % of the operations took longer, up to "},
		{stalling{1, 20 * time.Millisecond}, 20 * time.Millisecond, false, results.SearchMissed, "took longer, up to .* ms, as when a disk or the machine stalls. .* keep p99 below [1-9]00ms"},
		{stalling{0.11, 50 * time.Millisecond}, 50 * time.Millisecond, false, results.SearchInconclusive, "Not decided: .* Longer measurements tell more: --duration 24s.$"},
		{stalling{}, time.Minute, false, results.SearchFound, "^4.. operations a second keep .*Without a limit, the same clients reached"},
		{stalling{}, 50 * time.Millisecond, true, results.SearchInconclusive, "Not decided: the generator was late in "},
	} {
		run := tt.server.search(t, tt.limit, 1, tt.late)
		assert.Equal(t, tt.outcome, run.SearchOutcome(), "%v: %+v", tt.limit, run.SLO.Rates)
		assert.Regexp(t, tt.sentence, Summarize(run).Results[0].Sentence)
		if tt.outcome == results.SearchInconclusive && !tt.late {
			run.Complete = false
			assert.Regexp(t, "Not decided: .* Let the search finish.$", Summarize(run).Results[0].Sentence)
		}
	}
}

// TestRateSearchGivesUp on a variant that does not start, or does nothing.
func TestRateSearchGivesUp(t *testing.T) {
	run := arms("a", map[string][]float64{"clients=1": nil})
	run.SLO = &results.SLO{Metric: "p99-latency-ns", LimitNs: 10e6, MaxTrials: 20, Precision: 0.05}
	tries, search := 0, NewRateSearch(run.SLO, &run.Variants[0])
	for ; ; tries++ {
		rate, more := search.Next()
		if !more {
			break
		}
		require.EqualValues(t, 0, rate, "tries %v after %d", rate, tries)
		require.LessOrEqual(t, tries, 10, "tries %v after %d", rate, tries)
		search.Observe(&results.Trial{Variant: "v01", Kind: results.TrialSearch, Problem: "message too large"})
	}
	f := search.Result()
	if tries != maxUnusableTrials || f.Outcome != results.SearchFailed || rateWords(run, &f) != "p99 below 10ms: It cannot do the work: message too large." {
		t.Errorf("%d tries, %+v", tries, f)
	}
	run.SLO.Rates = []results.SearchResult{{Outcome: results.SearchMissed}, f}
	assert.Equal(t, results.SearchFailed, run.SearchOutcome())
}

func TestObjectiveMet(t *testing.T) {
	o := &results.SLO{Metric: "p99-latency-ns", LimitNs: 10e6}
	good := func(change func(*results.Trial)) *results.Trial {
		trial := &results.Trial{
			WindowS: 2, Outcome: results.OutcomeOK, Operations: 10000,
			Response: map[string]results.Latency{"all": {P99Ns: 9e6}}, Service: map[string]results.Latency{"all": {P99Ns: 8e6}},
		}
		change(trial)
		return trial
	}
	for _, tt := range []struct {
		name  string
		trial *results.Trial
		want  string
	}{
		{"below", good(func(*results.Trial) {}), "met"},
		{"at the limit", good(func(t *results.Trial) { t.Response["all"] = results.Latency{P99Ns: 10e6} }), "missed"},
		{"backlog", good(func(t *results.Trial) { t.Outcome, t.Problem = results.OutcomeFailed, "cannot follow" }), "missed"},
		{"half a percent failed", good(func(t *results.Trial) { failing(t, 9950, 50) }), "met"},
		{"two percent failed", good(func(t *results.Trial) { failing(t, 9800, 200) }), "missed"},
		{"two percent failed, and late", good(func(t *results.Trial) {
			failing(t, 9800, 200)
			t.Outcome = results.OutcomeLate
		}), "missed"},
		{"late, yet below", good(func(t *results.Trial) { t.Outcome = results.OutcomeLate }), "met"},
		{"events failed", good(func(t *results.Trial) { t.Outcome, t.Problem = results.OutcomeInvalid, "no leader to kill" }), "nothing: no leader to kill"},
		{"above, by lateness", good(func(t *results.Trial) {
			t.Outcome, t.Response["all"] = results.OutcomeLate, results.Latency{P99Ns: 20e6}
		}), "missed late"},
		{"above, and late", good(func(t *results.Trial) {
			t.Outcome, t.Response["all"], t.Service["all"] = results.OutcomeLate, results.Latency{P99Ns: 20e6}, results.Latency{P99Ns: 11e6}
		}), "missed"},
		{"did not start", &results.Trial{Outcome: results.OutcomeFailed, Problem: "no port"}, "nothing: no port"},
		{"lost writes", good(func(t *results.Trial) { t.Violations = []string{"key 1"} }), "nothing: acknowledged writes were lost"},
	} {
		met, err := o.Met(tt.trial)
		got := map[bool]string{true: "met", false: "missed"}[met]
		switch {
		case err != nil:
			got = "nothing: " + err.Error()
		case !met && o.MissedDueToLag(tt.trial):
			got += " late"
		}
		assert.Equal(t, tt.want, got, "%s", tt.name)
	}
}

// A search reports the latencies at the highest rate that met the objective or, if none did, at the lowest.
func TestMeasuredAt(t *testing.T) {
	for _, tt := range []struct {
		met  [3]bool // at 100, 200 and 300 operations a second
		want float64
	}{{[3]bool{}, 100}, {[3]bool{true, true, false}, 200}, {[3]bool{true, false, true}, 300}} {
		run := &results.Run{}
		for _, i := range []int{1, 0, 2} {
			run.Trials = append(run.Trials, results.Trial{
				Variant: "v01", Kind: results.TrialSearch, Rate: float64(100 * (i + 1)), Met: new(tt.met[i]), Operations: 1000,
			})
		}
		assert.InDelta(t, tt.want, representativeTrial(run, "v01").Rate, 0, "met: %v", tt.met)
	}
}

// A search adds clients while they raise throughput, and takes back those that do harm.
func TestSearchChoosesClients(t *testing.T) {
	for name, c := range map[string]struct {
		throughput func(clients int) float64
		clients    int
		bound      bool
	}{
		"saturated at 64":         {func(n int) float64 { return 1000 * float64(min(n, 64)) }, 256, false},
		"never saturated":         {func(n int) float64 { return 1000 * float64(n) }, 1024, true},
		"collapses beyond 64":     {func(n int) float64 { return map[int]float64{16: 16e3, 64: 64e3, 256: 9e3}[n] }, 64, false},
		"fails beyond 16":         {func(n int) float64 { return map[int]float64{16: 16e3}[n] }, 16, true},
		"already above its limit": {func(int) float64 { return 100 }, 16, false},
	} {
		objective, err := results.ParseSLO("p99<100ms")
		require.NoError(t, err)
		search := NewRateSearch(objective, &results.Variant{ID: "v01"})
		search.AllowClients(16, 1024)
		for rate, more := search.Next(); more && rate == 0; rate, more = search.Next() {
			ops := c.throughput(search.Clients())
			search.Observe(&results.Trial{Outcome: results.OutcomeOK, WindowS: 1, OpsPerS: ops, Operations: uint64(ops)})
		}
		assert.Equal(t, c.clients, search.Clients(), name)
		assert.Equal(t, c.bound, search.Result().ClientBound, name)
	}
}
