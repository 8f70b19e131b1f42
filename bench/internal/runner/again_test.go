package runner

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// A turn with an invalid trial is repeated, twice in a run. Violations stay, and end it.
func TestDiscardForRetry(t *testing.T) {
	trial := func(outcome results.Outcome, violations ...string) results.Trial {
		return results.Trial{Kind: results.TrialMeasured, Outcome: outcome, Violations: violations}
	}
	ok, late := trial(results.OutcomeOK), trial(results.OutcomeLate)
	for _, test := range []struct {
		turn     []results.Trial
		repeated int
		left     int // trials; 0 if the turn counts
	}{
		{[]results.Trial{ok, ok}, 0, 0},
		{[]results.Trial{ok, late, ok}, 0, 1},
		{[]results.Trial{ok, trial(results.OutcomeInvalid)}, 1, 1},
		{[]results.Trial{ok, late}, maxRetries, 0},
		{[]results.Trial{late, trial(results.OutcomeInvalid, "a lost write")}, 0, 0},
	} {
		r := &runner{run: &results.Run{Trials: append([]results.Trial{ok}, test.turn...), TrialsPlanned: 10}, retries: test.repeated}
		assert.Equal(t, test.left > 0, r.discardForRetry(1), "%+v", test)
		if test.left > 0 {
			assert.Equal(t, append([]results.Trial{ok}, test.turn[1]), r.run.Trials)
			assert.Equal(t, 10+test.left, r.run.TrialsPlanned)
			assert.Equal(t, test.repeated+1, r.retries)
		}
	}
}
