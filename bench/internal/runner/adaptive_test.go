package runner

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/rank"
)

// simulateRanking runs a ranking with simulated throughputs, and returns the number of repetitions
// of each variant. spent is the fraction of the planned duration that has elapsed whenever the
// schedule is adapted.
func simulateRanking(t *testing.T, spent float64) (*runner, map[string]int) {
	r := newTestRunner(t, "name: x\nfixed: {topology: processes}\n"+
		"each: {peer-transport: unary, codec: proto, lanes: shared, gomaxprocs: 1, tick: 10ms, packing: entry, "+
		"compression: gzip}\n"+
		"ceiling: none\nmeasure: {repetitions: 8, profile-duration: 0s}\n")
	speed := map[string]float64{
		"peer-transport=unary":     0.2,
		"codec=proto":              1.25,
		"lanes=shared":             1.25,
		"lanes=shared/codec=proto": 0.7,
		"codec=proto/lanes=shared": 0.7,
		"packing=entry":            0.3,
	}
	r.plannedDuration = time.Hour
	r.run = &results.Run{
		Started: time.Now().Add(-time.Duration(spent * float64(r.plannedDuration))), TrialsPlanned: 72,
		Experiment: results.ExperimentInfo{Repetitions: 8, OneAtATime: true, Axes: r.Matrix.Axes, Margin: 0.05},
	}
	for _, v := range r.Matrix.Variants {
		r.run.Variants = append(r.run.Variants, v.Variant)
	}
	random := rand.New(rand.NewPCG(1, 1))
	repetitions := map[string]int{}
	for done := 0; done < len(r.groups); {
		for _, j := range r.groups[done] {
			v := r.Matrix.Variants[j.variant]
			factor := cmp.Or(speed[v.Name], 1)
			noise := 0.02
			outcome := results.OutcomeOK
			switch v.Name {
			case "packing=entry":
				noise = 1
			case "compression=gzip":
				outcome = results.OutcomeFailed
			}
			repetitions[v.Name]++
			r.run.Trials = append(r.run.Trials, results.Trial{
				Variant: v.ID, Repetition: j.repetition, Kind: j.kind, Outcome: outcome, Operations: 1000, WindowS: 1,
				OpsPerS: 1000 * factor * (1 + noise*random.Float64()),
			})
		}
		done++
		r.adaptSchedule(done)
	}
	return r, repetitions
}

// Variants that are clearly worse, that fail or that have only a minor effect are eliminated after
// four repetitions. The settings that help are then measured in combination against the defaults;
// here, the combination is worse.
func TestEliminateVariants(t *testing.T) {
	r, repetitions := simulateRanking(t, 0.001)
	for name, want := range map[string]int{
		"peer-transport=unary": 4,
		"compression=gzip":     4,
		"tick=10ms":            4,
		"packing=entry":        8,
		"codec=proto":          8,
	} {
		assert.GreaterOrEqual(t, repetitions[name], want, name)
		assert.Less(t, repetitions[name], want+3, name)
	}
	last := r.run.Variants[len(r.run.Variants)-1]
	require.Equal(t, results.RoleCombined, last.Role)
	assert.Equal(t, "map[codec:proto lanes:shared]", fmt.Sprint(last.Params))
	measured := map[int]bool{}
	for _, trial := range r.run.Trials {
		measured[trial.Repetition] = measured[trial.Repetition] || trial.Variant == last.ID
	}
	maps.DeleteFunc(measured, func(_ int, together bool) bool { return !together })
	assert.Len(t, measured, confirmationRepetitions, "repetitions of the combination")
	assert.Equal(t, len(r.run.Trials), r.run.TrialsPlanned)
	assert.Empty(t, rank.UnconfirmedCombinations(r.run))

	// With slow trials, the remaining time suffices for only a third as many as have been run.
	_, repetitions = simulateRanking(t, 0.75)
	assert.Less(t, repetitions["codec=proto"], 8)
}
