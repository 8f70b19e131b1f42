package lab

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

func TestMeasureAgain(t *testing.T) {
	first := results.Trial{Variant: "a", Outcome: results.OutcomeOK, OpsPerS: 1}
	second := results.Trial{Variant: "a", Outcome: results.OutcomeOK, OpsPerS: 2}
	crash := results.Trial{Variant: "b", Outcome: results.OutcomeFailed, Problem: "it broke", Logs: []string{"b.log"}}
	notStarted := results.Trial{Variant: "b", Outcome: results.OutcomeFailed, Problem: "it broke"}
	for name, tt := range map[string]struct {
		repeated, want []results.Trial
		err            error
	}{
		"complete":        {repeated: []results.Trial{second, notStarted}, want: []results.Trial{second, crash}},
		"a trial missing": {repeated: []results.Trial{notStarted}, want: []results.Trial{crash}},
		"interrupted":     {err: context.Canceled, want: []results.Trial{crash}},
	} {
		b := Batch{Jobs: make([]Job, 2)}
		got, err := measureAgain(t.Context(), func(_ context.Context, again *Batch) ([]results.Trial, error) {
			assert.Equal(t, []Job{{}, {Failure: "it broke"}}, again.Jobs, "only the first job is started")
			return tt.repeated, tt.err
		}, b, []results.Trial{first, crash})
		assert.Equal(t, tt.want, got, name)
		assert.Equal(t, tt.err, err, name)
		assert.Equal(t, make([]Job, 2), b.Jobs, "the caller's jobs are unchanged")
	}
}
