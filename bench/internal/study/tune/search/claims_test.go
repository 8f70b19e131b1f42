package search

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// However late the last stage of the search ends, a large gain is confirmed.
func TestLateSearchIsStillConfirmed(t *testing.T) {
	sc := small("threefold gain", Config{1}, nil, 3, 1)
	sc.trial = 3 * time.Second
	sc.overhead = time.Second
	noise := readNoise(t)
	onTime := newSimulatedMeasurer(sc, noise, 1)
	mustSearch(t, sc.space(), sc.options(1), onTime)
	searchStages := slices.IndexFunc(onTime.stages, func(stage Stage) bool { return stage.Kind == Confirm })

	for delay := 5 * time.Second; delay <= time.Minute; delay += 10 * time.Second {
		measurer := newSimulatedMeasurer(sc, noise, 1)
		result := mustSearch(t, sc.space(), sc.options(1), measurerFunc(
			func(ctx context.Context, stage Stage) (Outcome, error) {
				outcome, err := measurer.Measure(ctx, stage)
				if len(measurer.stages) == searchStages {
					outcome.Overhead += delay
					outcome.Elapsed += delay
				}
				return outcome, err
			}))
		assert.Equal(t, Improved, result.Verdict, "%v late", delay)
		assert.InEpsilon(t, 3, result.Gain.Center, 0.15, "%v late", delay)
		assert.LessOrEqual(t, result.Elapsed, sc.options(1).Budget+delay, "%v late", delay)
	}
}

// A change without effect is dropped or marked, even if the budget has no room for pruning. The
// change that brings most of the gain is neither.
func TestNeedlessChangesAreDroppedOrMarked(t *testing.T) {
	sc := small("three without effect", Config{1, 1}, nil, 2.3, 1.33, 1, 1, 1)
	sc.trial = time.Second
	sc.deviation = 0.02
	noise := readNoise(t)
	needless := 0
	for seed := range uint64(10) {
		options := Options{Budget: time.Minute, Seed: seed, MinMeasurement: sc.trial}
		result := mustSearch(t, sc.space(), options, newSimulatedMeasurer(sc, noise, seed))
		shown := result.Advice
		for _, change := range result.Doubtful {
			shown = shown.with(Change{Setting: change.Setting})
		}
		needless += result.Advice[2:].distance()
		assert.Equal(t, 1, shown[0], "seed %d", seed)
		assert.Equal(t, Config{0, 0, 0}, shown[2:], "seed %d", seed)
	}
	assert.Positive(t, needless, "no seed exercises the marking")
}

// A setting that rarely loses a write may pass many clusters, and become part of the center, before
// it fails beside an innocent change.
func TestLostWriteMakesEveryChangeSuspect(t *testing.T) {
	sc := small("unsafe gain", nil, nil, 1.6, 1, 1.15)
	sc.effects[0] = append(sc.effects[0], 1.5)
	noise := readNoise(t)
	for _, hints := range [][]Config{nil, {{1, 0, 0}}} {
		t.Run(fmt.Sprint("hints=", hints), func(t *testing.T) {
			sc.hints = hints
			measurer := newSimulatedMeasurer(sc, noise, 1)
			lostIn := 0
			measurer.fails = func(_ StageKind, c Config) error {
				if lostIn > 0 || !slices.Equal(c, Config{1, 1, 0}) {
					return nil
				}
				lostIn = len(measurer.stages)
				return errLostWrite
			}
			result := mustSearch(t, sc.space(), sc.options(1), measurer)
			require.Positive(t, lostIn)
			for _, stage := range measurer.stages[lostIn:] {
				for _, c := range stage.Configs {
					require.Equal(t, Config{0, 0}, c[:2], "a suspect was measured again")
				}
			}
			assert.Equal(t, []int{0, 1}, result.Suspects)
			assert.Equal(t, Config{0, 0, 1}, result.Advice)
		})
	}
}
