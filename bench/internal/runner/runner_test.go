package runner

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// A group with an invalid trial is retried, up to maxRetries times per run. A group with a
// consistency violation is never retried.
func TestDiscardForRetry(t *testing.T) {
	trial := func(outcome results.Outcome, violations ...string) results.Trial {
		return results.Trial{Kind: results.TrialMeasured, Outcome: outcome, Violations: violations}
	}
	ok := trial(results.OutcomeOK)
	late := trial(results.OutcomeLate)
	for _, test := range []struct {
		group    []results.Trial
		retries  int
		wantKept int // number of trials kept if the group is retried; 0 if it is not
	}{
		{group: []results.Trial{ok, ok}},
		{group: []results.Trial{ok, late, ok}, wantKept: 1},
		{group: []results.Trial{ok, trial(results.OutcomeInvalid)}, retries: 1, wantKept: 1},
		{group: []results.Trial{ok, late}, retries: maxRetries},
		{group: []results.Trial{late, trial(results.OutcomeInvalid, "a lost write")}},
	} {
		r := &runner{
			run:     &results.Run{Trials: append([]results.Trial{ok}, test.group...), TrialsPlanned: 10},
			retries: test.retries,
		}
		assert.Equal(t, test.wantKept > 0, r.discardForRetry(1), "%+v", test)
		if test.wantKept > 0 {
			assert.Equal(t, append([]results.Trial{ok}, test.group[1]), r.run.Trials)
			assert.Equal(t, 10+test.wantKept, r.run.TrialsPlanned)
			assert.Equal(t, test.retries+1, r.retries)
		}
	}
}
