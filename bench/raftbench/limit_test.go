package raftbench

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

// What the strategies do at the limit is a result in every format, and not a failure of the run.
// The linger makes sure that the values add up to an append above the limit.
func TestLimitsAreResults(t *testing.T) {
	testutil.SkipIfShort(t)
	const source = `
name: limits
fixed: {topology: multi-process, op: put, clients: 32, max-message-size: 64KiB, batching: linger, linger: 50ms}
include:
  - {value-size: 16KiB, chunking: [fragment, none, reactive]}
  - {value-size: 128KiB, chunking: [fragment, raft]}
measure: {warmup: 100ms, duration: 300ms, repetitions: 1, profile-duration: 0s}
`
	retry(t, func(try *attempt) {
		dir := newRunPath(t)
		code, stdout, stderr := raftbench(t.Context(), "run", experimentFile(t, source), useBuiltServer(), "--out", dir)
		if !assert.Equal(try, exitDone, code, stderr) {
			return
		}
		page, err := os.ReadFile(filepath.Join(dir, page.HTMLFile))
		require.NoError(t, err)
		assert.Regexp(try, `\n +none +– .* stalls on appends above 64KiB\n`, stdout)
		assert.Regexp(try, `\n +raft +– .* rejects values above 63.\d KiB\n`, stdout)
		for _, text := range []string{"stalls on appends", "rejects values", "rejected and retried", "chunks/append"} {
			assert.Contains(try, unwrap(stdout), text)
			assert.Contains(try, string(page), text)
		}

		encoded, err := os.ReadFile(filepath.Join(dir, "results.json"))
		require.NoError(t, err)
		var doc struct {
			Failures []string
			Variants []answer.VariantSummary
		}
		require.NoError(t, json.Unmarshal(encoded, &doc))
		assert.Empty(try, doc.Failures)
		assert.Greater(try, doc.Variants[0].Metrics[results.MetricChunksPerAppend].Center, 1.0)
		stall := &results.Limit{Kind: results.LimitStalls, Bytes: 64 << 10, AppendSize: 32 << 10}
		assert.Equal(try, stall, doc.Variants[1].Limit)
		assert.Positive(try, doc.Variants[2].Metrics[results.MetricRetriedAppends].Center)
	})
	requireNoProcesses(t)
}

func TestCatchUpNeedsEvent(t *testing.T) {
	code, _, stderr := raftbench(t.Context(), "run", "quick", "--metric", "catch-up", "--out", newRunPath(t))
	assert.Equal(t, exitUsage, code)
	assert.Contains(t, stderr, "metric catch-up requires a node that joins or returns")
}
