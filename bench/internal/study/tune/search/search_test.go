package search

import (
	"context"
	"errors"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// measurerFunc adapts a function to the Measurer interface.
type measurerFunc func(context.Context, Stage) (Outcome, error)

func (f measurerFunc) Measure(ctx context.Context, stage Stage) (Outcome, error) {
	return f(ctx, stage)
}

// twoGains has two changes that gain much, one that does nothing, and one that loses.
var twoGains = small("two gains", Config{1, 1}, nil, 1.5, 1.2, 1, 0.6)

var (
	errCrash     = errors.New("crashed")
	errLostWrite = errors.New("lost a write") // the simulatedMeasurer marks it as unsafe
)

// shortOptions makes a search cheap, for tests that need no precision.
var shortOptions = Options{Budget: time.Minute, Seed: 1}

func mustSearch(t *testing.T, space Space, options Options, measurer Measurer) Result {
	t.Helper()
	result, err := Search(t.Context(), space, options, measurer)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestSearchIsReproducible(t *testing.T) {
	noise := readNoise(t)
	first := mustSearch(t, twoGains.space(), shortOptions, newSimulatedMeasurer(twoGains, noise, 1))
	second := mustSearch(t, twoGains.space(), shortOptions, newSimulatedMeasurer(twoGains, noise, 1))
	if !reflect.DeepEqual(first, second) {
		t.Errorf("the same seed gave %+v and %+v", first, second)
	}
}

func TestStagesKeepToTheOptionsAndTheSpace(t *testing.T) {
	// Setting 1 has an effect only beside setting 0, and setting 2 is never valid.
	space := twoGains.space()
	space.Valid = func(c Config) bool { return c[1] <= c[0] && c[2] == 0 }
	space.Hints = []Config{{0, 1, 0, 0}, {0, 0, 0, 0}}
	options := Options{Budget: time.Minute, MaxClusters: 5, MinMeasurement: 400 * time.Millisecond}
	measurer := newSimulatedMeasurer(twoGains, readNoise(t), 1)
	result := mustSearch(t, space, options, measurer)

	clusters := 0
	for _, stage := range measurer.stages {
		clusters += len(stage.Configs)
		if len(stage.Configs) > options.MaxClusters || stage.Measurement < options.MinMeasurement {
			t.Errorf("stage %+v violates the options %+v", stage, options)
		}
		if slices.ContainsFunc(stage.Configs, func(c Config) bool { return !space.Valid(c) }) {
			t.Errorf("stage %+v has an invalid configuration", stage)
		}
	}
	if want := (Config{1, 1, 0, 0}); !slices.Equal(result.Advice, want) {
		t.Errorf("the advice is %v, want %v", result.Advice, want)
	}
	if want := []Change{{Setting: 2, Value: 1}}; !slices.Equal(result.Untested, want) {
		t.Errorf("the untested changes are %v, want %v", result.Untested, want)
	}
	if result.Clusters != clusters || result.Elapsed != measurer.elapsed {
		t.Errorf("the result counts %d clusters in %v, want %d in %v",
			result.Clusters, result.Elapsed, clusters, measurer.elapsed)
	}
}

func TestOnlyTheConfirmationDecides(t *testing.T) {
	// The gains vanish when the confirmation begins, as if the search had been lucky.
	difference := 0.02
	measurer := newSimulatedMeasurer(twoGains, readNoise(t), 1)
	result := mustSearch(t, twoGains.space(), shortOptions, measurerFunc(
		func(ctx context.Context, stage Stage) (Outcome, error) {
			outcome, err := measurer.Measure(ctx, stage)
			for i, c := range stage.Configs {
				if stage.Kind == Confirm {
					outcome.Measurements[i].Score = 0
					if c.distance() > 0 {
						outcome.Measurements[i].Score = difference
						difference = -difference
					}
				}
			}
			return outcome, err
		}))
	if result.Verdict != NothingBetter || result.Advice.distance() > 0 || result.Gain.Lo > 1 || result.Gain.Hi < 1 {
		t.Errorf("the result is %+v, want no advice and an interval around 1", result)
	}
}

func TestFailedConfigurationsAreOut(t *testing.T) {
	tests := []struct {
		name  string
		fails func(StageKind, Config) bool
		want  Config
	}{
		{name: "single change", fails: func(_ StageKind, c Config) bool { return c[0] == 1 }, want: Config{0, 1, 0, 0}},
		{name: "combination", fails: func(_ StageKind, c Config) bool { return c[0]+c[1] == 2 }, want: Config{1, 0, 0, 0}},
		{name: "every change", fails: func(_ StageKind, c Config) bool { return c.distance() > 0 }, want: Config{0, 0, 0, 0}},
		{
			name:  "winner in its confirmation",
			fails: func(kind StageKind, c Config) bool { return kind == Confirm && c[0]+c[1] == 2 },
			want:  Config{1, 0, 0, 0},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			measurer := newSimulatedMeasurer(twoGains, readNoise(t), 1)
			failedIn := map[string]int{}
			measurer.fails = func(kind StageKind, c Config) error {
				if stage, failed := failedIn[c.key()]; failed && stage != len(measurer.stages) {
					t.Errorf("%v was measured again after it had failed", c)
				}
				if !test.fails(kind, c) {
					return nil
				}
				failedIn[c.key()] = len(measurer.stages)
				return errCrash
			}
			options := Options{Budget: 2 * time.Minute, MaxClusters: 8}
			result := mustSearch(t, twoGains.space(), options, measurer)
			if !slices.Equal(result.Advice, test.want) || result.Verdict == Unconfirmed {
				t.Errorf("the advice is %v (%s), want %v", result.Advice, result.Verdict, test.want)
			}
			if len(result.Failures) != len(failedIn) || !errors.Is(result.Failures[0].Err, errCrash) {
				t.Errorf("the failures are %v, want %d crashes", result.Failures, len(failedIn))
			}
		})
	}
}

// TestRandomFailures lets any cluster but those of the starting point fail, including the center.
func TestRandomFailures(t *testing.T) {
	noise := readNoise(t)
	space := twoGains.space()
	space.Hints = []Config{{1, 0, 1, 0}}
	for seed := range uint64(40) {
		measurer := newSimulatedMeasurer(twoGains, noise, seed)
		measurer.fails = func(_ StageKind, c Config) error {
			if c.distance() > 0 && measurer.random.Float64() < float64(seed)/60 {
				return []error{errCrash, errLostWrite}[seed%2]
			}
			return nil
		}
		options := Options{Budget: 30 * time.Second, Seed: seed, MaxClusters: 4 + int(seed%8)}
		result := mustSearch(t, space, options, measurer)
		for _, failure := range result.Failures {
			if slices.Equal(failure.Config, result.Candidate) || slices.Equal(failure.Config, result.Advice) {
				t.Errorf("seed %d: the result %+v proposes a configuration that failed", seed, result)
			}
		}
	}
}

func TestFailureOfTheStartingPoint(t *testing.T) {
	measurer := newSimulatedMeasurer(twoGains, readNoise(t), 1)
	measurer.fails = func(StageKind, Config) error { return errLostWrite }
	_, err := Search(t.Context(), twoGains.space(), shortOptions, measurer)
	if _, ok := errors.AsType[*StartError](err); !ok || !errors.Is(err, errLostWrite) {
		t.Errorf("the error is %v, want a StartError for a lost write", err)
	}
}

func TestCancellationLeavesAnUnconfirmedResult(t *testing.T) {
	for _, kind := range []StageKind{Screen, Mix, Confirm} {
		t.Run(string(kind), func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			measurer := newSimulatedMeasurer(twoGains, readNoise(t), 1)
			measurer.fails = func(current StageKind, _ Config) error {
				if current == kind {
					cancel()
				}
				return ctx.Err()
			}
			result, err := Search(ctx, twoGains.space(), shortOptions, measurer)
			if err != nil {
				t.Fatal(err)
			}
			claimsMore := result.Advice.distance() > 0 || result.Gain.HasInterval() || len(result.Failures) > 0
			if result.Verdict != Unconfirmed || claimsMore {
				t.Errorf("the result is %+v, want no advice, no interval and no failures", result)
			}
			want := twoGains.truth(result.Candidate)
			if (kind != Screen && want < 1.5) || math.Abs(result.Gain.Center/want-1) > 0.2 {
				t.Errorf("the candidate %v gains %.2f, and is said to gain %.2f", result.Candidate, want, result.Gain.Center)
			}
		})
	}
}

func TestBudgetTooShort(t *testing.T) {
	sc := twoGains
	sc.trial = 5 * time.Second
	sc.overhead = 2 * time.Second
	noise := readNoise(t)
	options := Options{Budget: time.Minute, MinMeasurement: sc.trial, ClusterOverhead: sc.overhead}
	measurer := newSimulatedMeasurer(sc, noise, 1)
	_, err := Search(t.Context(), sc.space(), options, measurer)
	tooShort, ok := errors.AsType[*BudgetError](err)
	if !ok || len(measurer.stages) > 0 {
		t.Fatalf("the error is %v after %d stages, want a BudgetError at once", err, len(measurer.stages))
	}

	// The budget that the error asks for is enough, although the overhead varies.
	options.Budget = tooShort.Needed
	for seed := range uint64(10) {
		measurer = newSimulatedMeasurer(sc, noise, seed)
		result := mustSearch(t, sc.space(), options, measurer)
		if result.Verdict != Improved || len(result.Untested) > 0 || result.Elapsed > options.Budget {
			t.Errorf("seed %d: with budget=%v, the result is %+v, want a gain in time", seed, options.Budget, result)
		}
	}

	// Without a guess of the overhead, the first stage reveals it.
	options.ClusterOverhead = 0
	options.Budget = 100 * time.Second
	measurer = newSimulatedMeasurer(sc, noise, 1)
	_, err = Search(t.Context(), sc.space(), options, measurer)
	if _, ok := errors.AsType[*BudgetError](err); !ok || len(measurer.stages) != 1 {
		t.Errorf("the error is %v after %d stages, want a BudgetError after one", err, len(measurer.stages))
	}
}

func TestBadInput(t *testing.T) {
	settings := []Setting{{Name: "codec", Values: []string{"a", "b"}}}
	returns := func(outcome Outcome, err error) Measurer {
		return measurerFunc(func(context.Context, Stage) (Outcome, error) { return outcome, err })
	}
	infinite := Outcome{Measurements: []Measurement{{Score: math.Inf(-1)}, {}}, Elapsed: time.Second}
	tests := []struct {
		space       Space
		maxClusters int
		measurer    Measurer
		want        string
	}{
		{space: Space{}, want: ErrNothingToSearch.Error()},
		{space: Space{Settings: []Setting{{Name: "codec"}}}, want: "codec has no values"},
		{space: Space{Settings: settings, Hints: []Config{{1, 1}}}, want: "has 2 values"},
		{space: Space{Settings: settings, Hints: []Config{{2}}}, want: "value 2 of setting codec"},
		{space: Space{Settings: settings}, maxClusters: 3, want: "MaxClusters=3"},
		{space: Space{Settings: settings}, measurer: returns(Outcome{}, nil), want: "0 measurements"},
		{space: Space{Settings: settings}, measurer: returns(infinite, nil), want: "score -Inf"},
		{space: Space{Settings: settings}, measurer: returns(Outcome{}, errors.New("disk full")), want: "disk full"},
	}
	for _, test := range tests {
		_, err := Search(t.Context(), test.space, Options{Budget: time.Minute, MaxClusters: test.maxClusters}, test.measurer)
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("the error is %v, want one with %q", err, test.want)
		}
	}
}
