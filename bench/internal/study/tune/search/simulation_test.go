package search

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"gonum.org/v1/gonum/stat"
)

// A scenario is a system whose true throughput is known.
type scenario struct {
	name string
	// effects holds, for each setting, the throughput ratio of each alternative by itself.
	effects [][]float64
	// interact, if set, returns the throughput of a configuration given the product of its effects.
	interact func(c Config, product float64) float64
	// best is a best configuration with as few changes as possible. Missing values are 0.
	best  Config
	hints []Config
	// overhead is the mean time to start, warm up and stop a cluster.
	overhead time.Duration
	// trial, if set, is the shortest measurement of a measurer that cannot interleave.
	trial       time.Duration
	maxClusters int
	// deviation, if set, replaces startDeviation.
	deviation float64
	// maxShortfall is the limit for the mean shortfall against the best configuration.
	maxShortfall float64
}

// truth returns the throughput of a configuration relative to that of the starting point.
func (sc scenario) truth(c Config) float64 {
	product := 1.0
	for setting, value := range c {
		if value > 0 {
			product *= sc.effects[setting][value-1]
		}
	}
	if sc.interact == nil {
		return product
	}
	return sc.interact(c, product)
}

func (sc scenario) pad(c Config) Config {
	return slices.Concat(c, make(Config, len(sc.effects)-len(c)))
}

func (sc scenario) space() Space {
	var space Space
	for i, effects := range sc.effects {
		space.Settings = append(space.Settings, Setting{Name: strconv.Itoa(i), Values: make([]string, 1+len(effects))})
	}
	for _, hint := range sc.hints {
		space.Hints = append(space.Hints, sc.pad(hint))
	}
	return space
}

func (sc scenario) options(seed uint64) Options {
	return Options{Budget: 3 * time.Minute, Seed: seed, MaxClusters: sc.maxClusters, MinMeasurement: sc.trial}
}

// small returns a scenario with one alternative for each setting, and clusters as cheap as raftkv's.
func small(name string, best Config, interact func(Config, float64) float64, effects ...float64) scenario {
	sc := scenario{name: name, best: best, interact: interact, overhead: 300 * time.Millisecond, maxShortfall: 0.03}
	for _, effect := range effects {
		sc.effects = append(sc.effects, []float64{effect})
	}
	return sc
}

// together multiplies the throughput by a factor if two settings are both changed.
func together(a, b int, factor float64) func(Config, float64) float64 {
	return func(c Config, product float64) float64 {
		if c[a] > 0 && c[b] > 0 {
			return product * factor
		}
		return product
	}
}

// masked returns a scenario with 20 settings and 42 alternatives, like raftkv. The first four
// settings start at poor values, each of which caps the throughput, and value 1 lifts the cap.
// Beyond that, one change gains 60% and one gains 8%.
func masked(name string, caps [4]float64, hints ...Config) scenario {
	const uncapped = 8
	sc := small(name, Config{1, 1, 1, 1, 1, 2}, func(c Config, product float64) float64 {
		throughput := uncapped * product
		for setting, limit := range caps {
			if c[setting] == 0 {
				throughput = min(throughput, limit)
			}
		}
		return throughput
	})
	sc.effects = [][]float64{
		{1, 0.8},
		{1},
		{1, 0.93, 0.93, 0.9},
		{1, 0.92},
		{1.6},
		{0.9, 1.08, 1},
		{0.6, 0.75},
		{0.92},
		{0.96},
		{0.87, 1},
		{1, 1, 1},
		{0.97, 1, 1},
		{1, 1},
		{0.77, 0.95, 1, 1},
		{1, 1},
		{1},
		{1, 0.98},
		{1, 1},
		{0.5, 1},
		{1, 1},
	}
	sc.hints = hints
	sc.maxClusters = 12
	return sc
}

var (
	goodTogether = small("good only together", Config{0, 0, 1, 1}, together(2, 3, 1.67/0.91/0.91),
		0.14, 0.6, 0.91, 0.91, 0.85, 1, 0.93, 1, 0.97, 1)
	harmfulPair = small("harmful pair", Config{0, 0, 1, 1, 1}, together(4, 5, 0.67/1.25/1.25),
		0.14, 0.6, 1.25, 1.25, 1.25, 1.25, 0.93, 1, 0.97, 1)
	smallGains = small("four gains of 5%", Config{0, 0, 1, 1, 1, 1}, nil,
		0.14, 0.6, 1.05, 1.05, 1.05, 1.05, 0.95, 0.96, 1, 1)
	saturated = small("saturated bottleneck", Config{0, 0, 1}, func(_ Config, p float64) float64 { return min(p, 1.25) },
		0.14, 0.6, 1.25, 1.2, 1.15, 0.85, 0.93, 1, 0.97, 1)
	noEffect = small("no effect", nil, nil, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1)
	onlyLoss = small("only small losses", nil, nil, 0.99, 0.99, 0.98, 0.98, 0.97, 0.97, 0.96, 0.95, 0.9, 0.8)
	tinyGain = small("two gains of 1%", Config{1, 1}, nil, 1.01, 1.01, 1, 1, 1, 1, 0.97, 0.95, 0.9, 0.6)
	oneGain  = small("one large gain", Config{0, 0, 1, 1}, nil, 0.14, 0.6, 1.5, 1.15, 0.85, 1, 0.93, 1, 0.97, 1)
)

func scenarios() []scenario {
	defaults := Config{1, 1, 1, 1}
	slowStarts := oneGain
	slowStarts.name = "slow starts"
	slowStarts.overhead = 2 * time.Second
	longTrials := oneGain
	longTrials.name = "long trials"
	longTrials.trial = 3 * time.Second

	// The budget is too short for these two to come within 3% of the best.
	noisyTrials := longTrials
	noisyTrials.name = "long and noisy trials"
	noisyTrials.deviation = 0.15
	noisyTrials.maxShortfall = 0.15
	noHint := masked("masked in turn, no hint", [4]float64{4.5, 1, 3, 2})
	noHint.maxShortfall = 0.05

	return []scenario{
		goodTogether, harmfulPair, smallGains, saturated, noEffect, onlyLoss, tinyGain,
		masked("masked, with hint", [4]float64{1, 1.03, 1.06, 1.1}, defaults),
		noHint, slowStarts, longTrials, noisyTrials,
	}
}

// A tally summarizes the runs of a scenario.
type tally struct {
	shortfalls []float64
	// harmful counts advice that is worse than the starting point.
	harmful int
	advised int
	// covered counts intervals that contain the true gain of the candidate.
	covered int
	// bounds holds each MaxGain, and exceeded counts those below the best gain that was measured.
	bounds   []float64
	exceeded int
	// needless counts advised changes that could be undone without any loss, and unmarked those of
	// them that are not listed as doubtful. doubted counts the other changes that are.
	needless int
	unmarked int
	doubted  int
	longest  time.Duration
}

func simulate(t *testing.T, sc scenario, noise []float64, runs int) tally {
	t.Helper()
	var sum tally
	best := sc.truth(sc.pad(sc.best))
	for seed := range uint64(runs) {
		measurer := newSimulatedMeasurer(sc, noise, seed)
		result, err := Search(t.Context(), sc.space(), sc.options(seed), measurer)
		if err != nil || result.Verdict == Unconfirmed {
			t.Fatalf("seed %d: verdict %s, error %v", seed, result.Verdict, err)
		}
		advised := sc.truth(result.Advice)
		if advised > best*(1+1e-9) {
			t.Fatalf("seed %d: %v is better than the scenario's best configuration", seed, result.Advice)
		}
		sum.shortfalls = append(sum.shortfalls, max(0, 1-advised/best))
		if advised < 1 {
			sum.harmful++
		}
		if result.Verdict == Improved {
			sum.advised++
		}
		if gain := sc.truth(result.Candidate); result.Gain.Lo <= gain && gain <= result.Gain.Hi {
			sum.covered++
		}
		if result.MaxGain > 0 {
			sum.bounds = append(sum.bounds, result.MaxGain-1)
			if measurer.bestMeasured() > result.MaxGain {
				sum.exceeded++
			}
		}
		for _, change := range result.Advice.changesFrom(sc.pad(nil)) {
			isNeedless := sc.truth(result.Advice.with(Change{Setting: change.Setting})) >= advised
			if isNeedless {
				sum.needless++
			}
			switch isMarked := slices.Contains(result.Doubtful, change); {
			case isNeedless && !isMarked:
				sum.unmarked++
			case isMarked && !isNeedless:
				sum.doubted++
			}
		}
		sum.longest = max(sum.longest, measurer.elapsed)
	}
	slices.Sort(sum.shortfalls)
	slices.Sort(sum.bounds)
	return sum
}

// TestSimulation runs each scenario with one seed. With RAFTLAB_TUNE_RUNS=200 it computes the table
// in docs/tuning-method.md, and also checks the rates, which a single run cannot show.
func TestSimulation(t *testing.T) {
	runs := 1
	if text := os.Getenv("RAFTLAB_TUNE_RUNS"); text != "" {
		var err error
		if runs, err = strconv.Atoi(text); err != nil || runs < 1 {
			t.Fatalf("RAFTLAB_TUNE_RUNS=%s must be a positive number", text)
		}
	}
	noise := readNoise(t)
	for _, sc := range scenarios() {
		t.Run(sc.name, func(t *testing.T) {
			sum := simulate(t, sc, noise, runs)
			shortfall := stat.Mean(sum.shortfalls, nil)
			coverage := float64(sum.covered) / float64(runs)
			bounds := "none"
			if len(sum.bounds) > 0 {
				bounds = fmt.Sprintf("median %.1f%%, exceeded in %d of %d",
					100*sum.bounds[len(sum.bounds)/2], sum.exceeded, len(sum.bounds))
			}
			t.Logf("shortfall: mean %.1f%%, p95 %.1f%%, max %.1f%%; advised %d, harmful %d; coverage %.1f%%; "+
				"needless changes %.2f, unmarked %.2f; useful but marked %.2f; longest %.0f s; bounds: %s",
				100*shortfall, 100*sum.shortfalls[runs*95/100], 100*sum.shortfalls[runs-1], sum.advised, sum.harmful,
				100*coverage, float64(sum.needless)/float64(runs), float64(sum.unmarked)/float64(runs),
				float64(sum.doubted)/float64(runs), sum.longest.Seconds(), bounds)

			if shortfall > sc.maxShortfall {
				t.Errorf("the mean shortfall is %.1f%%, want at most %.0f%%", 100*shortfall, 100*sc.maxShortfall)
			}
			if sum.harmful > 0 {
				t.Errorf("%d runs advised a configuration that is worse than the starting point", sum.harmful)
			}
			if budget := sc.options(0).Budget; sum.longest > budget {
				t.Errorf("a run took %v, want at most %v", sum.longest, budget)
			}
			if sum.exceeded > runs/20 {
				t.Errorf("the best gain exceeded MaxGain in %d of %d runs", sum.exceeded, runs)
			}
			if runs >= 200 && coverage < 0.93 {
				t.Errorf("%.1f%% of the intervals contain the true gain, want at least 93%%", 100*coverage)
			}
		})
	}
}
