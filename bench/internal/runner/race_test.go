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

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// simulateRanking runs the experiment of TestRanking with simulated speeds, and returns the number of blocks of each variant. spent
// is the part of the planned time that has passed whenever the run looks.
func simulateRanking(t *testing.T, spent float64) (*runner, map[string]int) {
	r := newTestRunner(t, "name: x\nfixed: {topology: processes}\neach: {peer-transport: unary, codec: proto, lanes: shared, gomaxprocs: 1, tick: 10ms, packing: entry, compression: gzip}\n"+
		"ceiling: none\nmeasure: {repetitions: 8, profile-duration: 0s}\n")
	speed := map[string]float64{"peer-transport=unary": 0.2, "codec=proto": 1.25, "lanes=shared": 1.25, "lanes=shared/codec=proto": 0.7, "codec=proto/lanes=shared": 0.7, "packing=entry": 0.3}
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
			factor, noise, outcome := cmp.Or(speed[v.Name], 1), 0.02, results.OutcomeOK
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

// TestEliminateVariants: settings that are clearly worse, fail or hardly matter leave after four blocks. Those that gain are then measured together, beside the defaults: here the two together lose.
func TestEliminateVariants(t *testing.T) {
	r, repetitions := simulateRanking(t, 0.001)
	for name, want := range map[string]int{"peer-transport=unary": 4, "compression=gzip": 4, "tick=10ms": 4, "packing=entry": 8, "codec=proto": 8} {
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
	assert.Len(t, measured, confirmationRepetitions, "blocks of the two together")
	assert.Equal(t, len(r.run.Trials), r.run.TrialsPlanned)
	assert.Empty(t, analysis.UnconfirmedCombinations(r.run))

	_, repetitions = simulateRanking(t, 0.75) // operations are slow: a third of what was done fits into the time
	assert.Less(t, repetitions["codec=proto"], 8)
}
