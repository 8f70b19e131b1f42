package analysis

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

// One block in which it failed does not condemn a variant, nor do many apart.
func TestFailedVariants(t *testing.T) {
	outcomes := map[rune]results.Outcome{'v': results.OutcomeOK, 'i': results.OutcomeInvalid, 'x': results.OutcomeFailed}
	for letters, want := range map[string]bool{ // one a block
		"": false, "v": false, "i": false, "vxvxv": false, "xv": false, "vx": false, "xixix": false, "x": true, "xx": true, "vvxx": true,
	} {
		run := &results.Run{}
		for _, letter := range letters {
			run.Trials = append(run.Trials, results.Trial{Variant: "v01", Kind: results.TrialMeasured, Outcome: outcomes[letter], Problem: string(letter)})
		}
		problem, failed := run.FailedVariants()["v01"]
		assert.Equal(t, want, failed, letters)
		assert.Equal(t, want, problem == "x", letters)
	}
}

// TestOneBadBlock: a variant that fails in some blocks keeps its results from the others, and
// the report names the failures.
func TestOneBadBlock(t *testing.T) {
	run := arms("a", map[string][]float64{"clients=1": quiet, "clients=2": quiet})
	bad := &run.Trials[2]
	bad.Outcome, bad.Problem = results.OutcomeFailed, "1 operations had no answer"
	s := Summarize(run).Variants[0]
	if s.Failed || s.Trials != len(quiet)-1 || s.Metrics["ops/s"].N != len(quiet)-1 || s.Metrics["ops/s"].Center != 1000 {
		t.Errorf("%+v", s)
	}
	invalid := run.InvalidTrials()
	require.Equal(t, 1, len(invalid), "%d invalid trials", len(invalid))
	require.True(t, invalid[0] == bad, "%d invalid trials", len(invalid))
	got := Summarize(run).Warnings[0].Text
	assert.True(t, strings.HasPrefix(got, "invalid measurements are left out, 1 of 12"), "warnings %q", got)
	c := compare(builds(arms("b", map[string][]float64{"clients=1": quiet}), run), 0.05)
	if c.Status != GatePassed || c.Rows[0].Problem != "" {
		t.Errorf("gate %s: %+v", c.Status, c.Rows)
	}

	// A variant that is given up gets no more trials, but keeps its earlier results.
	const problem = "no operation was acknowledged"
	for i := 3; i < len(quiet); i++ {
		run.Trials[i].Outcome, run.Trials[i].Problem = results.OutcomeFailed, problem
	}
	if s = Summarize(run).Variants[0]; !s.Failed || s.Error != problem || s.Trials != 2 || s.Metrics["ops/s"].Center == 0 {
		t.Errorf("%+v", s)
	}
	n := len(run.InvalidTrials())
	assert.Equal(t, 0, n, "%d invalid trials of a variant that cannot", n)
}
