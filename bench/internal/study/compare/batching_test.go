package compare_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/studytest"
)

// compareWithFirst returns the wording of a run in which the first value of a setting is the baseline,
// and stalls.
func compareWithFirst(t *testing.T, fixed, name, values string) string {
	t.Helper()
	first, _, _ := strings.Cut(values, ",")
	source := "name: x\nfixed: {" + fixed + "}\nvary: {" + name + ": [" + values + "]}\n" +
		"baseline: {" + name + ": " + first + "}"
	e, err := experiment.Parse([]byte(source), "x.yaml", experiment.NewRegistry())
	require.NoError(t, err)
	run := studytest.Simulate(t, e, 1)
	run.Complete = true
	for i := range run.Trials {
		trial := &run.Trials[i]
		trial.OpsPerS = float64(1000 + i%3)
		if run.Variant(trial.Variant).Params[name] == first {
			trial.Downgrade(results.OutcomeFailed, "replication stalls")
			trial.Limit = &results.Limit{Kind: results.LimitStalls, Bytes: 64 << 10, AppendSize: 32 << 10}
		}
		trial.BytesPerS = 256 * trial.OpsPerS
	}
	return studytest.Wording(t, run)
}

func TestSmallerProposalsAreNoCureForAStall(t *testing.T) {
	for _, tt := range []struct{ name, values string }{
		{name: "batch-count", values: "32,4"},
		{name: "batch-count", values: "32,4,2,1"},
		{name: "batch-size", values: "1MiB,16KiB"},
		{name: "batching", values: "greedy,none"},
	} {
		text := compareWithFirst(t, "chunking: none", tt.name, tt.values)
		assert.Regexp(t, `which append-size=32KiB avoids\. Inconclusive: \S+ can stall too`, text)
		assert.NotRegexp(t, "Use|Keep|best", text)
	}
	assert.Contains(t, compareWithFirst(t, "chunking: none", "append-size", "1MiB,16KiB"), "Use append-size=16KiB")
}
