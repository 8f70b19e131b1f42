package rank_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/rank"
	"raftlab/bench/internal/testsupport/labtest"
	"raftlab/bench/target"
)

// simulateRanking runs a ranking in which each trial takes a time longer than planned, and returns the
// number of repetitions of each variant.
func simulateRanking(t *testing.T, delay time.Duration) (*results.Run, map[string]int) {
	s := labtest.NewRunner(t, rank.Study{},
		"each: {peer-transport: unary, codec: zero-copy, lanes: shared, gomaxprocs: 1, tick: 10ms, "+
			"packing: entry, compression: gzip}\n"+
			"measure: {repetitions: 8, slices: long, profile-duration: 0s}\n")
	speed := map[string]float64{
		"peer-transport=unary":         0.2,
		"codec=zero-copy":              1.25,
		"lanes=shared":                 1.25,
		"lanes=shared/codec=zero-copy": 0.7,
		"codec=zero-copy/lanes=shared": 0.7,
		"packing=entry":                0.3,
	}
	random := rand.New(rand.NewPCG(1, 1))
	l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
		time.Sleep(delay)
		noise := 0.02 * random.Float64()
		switch j.Variant.Name {
		case "packing=entry":
			noise = float64(j.Repetition % 2) // its interval stays too wide for an elimination
		case "compression=gzip":
			trial.Downgrade(results.OutcomeFailed, "no leader")
		}
		trial.OpsPerS *= cmp.Or(speed[j.Variant.Name], 1) * (1 + noise)
	}}
	l.Run(t, s)

	repetitions := map[string]int{}
	for _, j := range l.Jobs() {
		repetitions[j.Variant.Name]++
	}
	return s.Run, repetitions
}

// Variants that are clearly worse, that fail or that have only a minor effect are eliminated after
// four repetitions. The settings that help are then measured in combination against the defaults;
// here, the combination is worse.
func TestEliminateVariants(t *testing.T) {
	run, repetitions := simulateRanking(t, 0)
	for name, want := range map[string]int{
		"peer-transport=unary": 4,
		"compression=gzip":     4,
		"tick=10ms":            4,
		"packing=entry":        8,
		"codec=zero-copy":      8,
	} {
		assert.GreaterOrEqual(t, repetitions[name], want, name)
		assert.Less(t, repetitions[name], want+3, name)
	}
	last := run.Variants[len(run.Variants)-1]
	require.Equal(t, results.RoleCombined, last.Role)
	assert.Equal(t, "map[codec:zero-copy lanes:shared]", fmt.Sprint(last.Params))
	measured := map[int]bool{}
	for _, trial := range run.Trials {
		measured[trial.Repetition] = measured[trial.Repetition] || trial.Variant == last.ID
	}
	maps.DeleteFunc(measured, func(_ int, together bool) bool { return !together })
	assert.Len(t, measured, 8, "repetitions of the combination")
	assert.Equal(t, len(run.Trials), run.TrialsPlanned)
	assert.Empty(t, rank.UnconfirmedCombinations(run))

	_, withSlowTrials := simulateRanking(t, 2*time.Second)
	assert.Equal(t, repetitions, withSlowTrials, "the clock does not decide what is measured")
}

// A ranking of another store has few repetitions, and windows that fill a fixed time.
func TestRankingOfAnotherStore(t *testing.T) {
	type settings struct {
		Shards int `setting:"shards"`
	}
	targets := experiment.NewRegistry()
	require.NoError(t, targets.AddSystem(target.System{
		Name:     "mystore",
		Settings: &settings{Shards: 1},
		Start:    func(context.Context, target.Cluster) (*target.Servers, error) { return nil, errors.ErrUnsupported },
		Connect:  func(context.Context, target.Connection) (target.Client, error) { return nil, errors.ErrUnsupported },
	}))
	e, m := labtest.Expand(t, "fixed: {target: mystore, topology: processes}\n"+
		"each: {shards: [2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13]}", targets)
	e.InFile = nil // as in a built-in experiment, whose variants share their warm-up
	s := study.NewRunner(rank.Study{}, study.NewRun(e, m), e, m)

	_, duration := s.Estimate()
	assert.InDelta(t, 225, duration.Seconds(), 5)
	assert.Equal(t, stats.MinRepetitions, s.Plan().Options.Repetitions)
	assert.Equal(t, lab.Medium, s.Plan().Batches[0].Slicing)
}
