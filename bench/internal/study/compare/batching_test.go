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
// and either stalls or has half the throughput of the others.
func compareWithFirst(t *testing.T, fixed, name, values string, stalls bool) string {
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
		switch {
		case run.Variant(trial.Variant).Params[name] != first:
		case stalls:
			trial.Downgrade(results.OutcomeFailed, "replication stalls")
			trial.Limit = &results.Limit{Kind: results.LimitStalls, Bytes: 64 << 10, AppendSize: 32 << 10}
		default:
			trial.OpsPerS /= 2
		}
		trial.BytesPerS = 256 * trial.OpsPerS
	}
	return studytest.Wording(t, run)
}

func TestVerdictsOnBatchingStateTheirScope(t *testing.T) {
	const waiting = "The gain from waiting vanishes"
	for _, tt := range []struct{ name, values, want string }{
		{name: "batch-count", values: "1,16", want: "batch-count limits only proposals"},
		{name: "batch-count@1", values: "1,16", want: "batch-count limits only proposals"},
		{name: "batch-size", values: "1KiB,4KiB,16KiB", want: "batch-size limits only proposals"},
		{name: "batching", values: "none,greedy", want: "batching=none limits only proposals"},
		{name: "batching", values: "greedy,adaptive", want: waiting},
		{name: "batching", values: "greedy,linger", want: waiting},
	} {
		assert.Contains(t, compareWithFirst(t, "storage: wal", tt.name, tt.values, false), tt.want)
	}
	assert.NotRegexp(t, "proposals|waiting", compareWithFirst(t, "storage: wal", "batching", "adaptive,greedy", false))
}

func TestSmallerProposalsAreNoCureForAStall(t *testing.T) {
	for _, tt := range []struct{ name, values string }{
		{name: "batch-count", values: "32,4"},
		{name: "batch-count", values: "32,4,2,1"},
		{name: "batch-size", values: "1MiB,16KiB"},
		{name: "batching", values: "greedy,none"},
	} {
		text := compareWithFirst(t, "chunking: none", tt.name, tt.values, true)
		assert.Regexp(t, `which append-size=32KiB avoids\. Inconclusive: \S+ can stall too`, text)
		assert.NotRegexp(t, "Use|Keep|best", text)
	}
	assert.Contains(t, compareWithFirst(t, "chunking: none", "append-size", "1MiB,16KiB", true), "Use append-size=16KiB")
}
