package compare_test

import (
	"cmp"
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/studytest"
)

func TestNoAdviceOnUnexercisedSettings(t *testing.T) {
	type counters = map[string]uint64
	const chunks = "vary: {chunk-size: [16KiB, 1MiB]}; baseline: {chunk-size: 16KiB}"
	const curve = "vary: {chunk-size: [64KiB, 256KiB, 1MiB]}; baseline: {chunk-size: 1MiB}"
	const counts = "vary: {batch-count: [64, 4096]}; baseline: {batch-count: 64}"
	const snapshots = "fixed: {storage: wal}; each: {snapshot-threshold-size: 1GiB}"
	for _, tt := range []struct {
		name, source string
		counters     counters // replace those of batches of 8 small writes
		slow         string   // the variant that has less throughput
		loss         float64  // how much less; half by default
		want         string
	}{
		{name: "small values", source: chunks, want: `^No advice on chunk-size: .* split\. Try value-size=1MiB\.\s*$`},
		{name: "split appends", source: chunks, counters: counters{results.CounterAppendChunks: 300}, want: "^Keep"},
		{name: "large appends", source: chunks, counters: counters{results.CounterWireBytes: 8e6}, want: "^Keep"},
		{name: "cut before the append", source: chunks + "; fixed: {value-size: 4KiB}", want: "^Keep"},
		{name: "rare large values", source: chunks + "; fixed: {value-size: '1:999+1MiB:1'}", want: "^Keep"},
		{name: "clear effect", source: chunks, slow: "chunk-size=16KiB", want: "^Use chunk-size=1MiB"},
		{name: "slow cluster", source: chunks, slow: "chunk-size=1MiB", loss: 0.12, want: "^No advice on chunk-size: "},
		{name: "whole curve", source: curve, want: "^No advice on chunk-size: "},
		{
			name: "top of a curve", source: curve + "; fixed: {value-size: 250KiB}", slow: "chunk-size=64KiB",
			counters: counters{results.CounterCommands: 100}, want: "^No advice on chunk-size=256KiB to 1MiB: ",
		},
		{name: "one node", source: "each: {batch-size@1: 1MiB}", want: "^No advice on batch-size@1: "},
		{name: "strategies", source: "vary: {chunking: [fragment, raft]}", want: "^No advice on chunking: "},
		{name: "short batches", source: counts, want: "^No advice on batch-count: .* Try more clients"},
		{name: "long batches", source: counts, counters: counters{results.CounterCommands: 9000}, want: "^Keep"},
		{
			name: "no writes", source: counts + "; fixed: {op: get}",
			counters: counters{results.CounterCommands: 0, results.CounterAppends: 0}, want: "Try op=put",
		},
		{name: "no reads", source: "fixed: {op: mixed, read-ratio: 0}; each: {read: lease}", want: "Try op=get"},
		{name: "no snapshot", source: snapshots, want: "^No advice on snapshot-threshold-size: "},
		{name: "snapshot", source: snapshots, counters: counters{results.CounterSnapshotsSaved: 1}, want: "^Keep"},
		{
			name: "ranking", source: "each: {batching: none, batch-size: 1MiB}", slow: "batching=none",
			want: `^Largest slowdown: batching=none .* No advice on batch-size=1MiB: `,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			source := "name: x\n" + strings.ReplaceAll(tt.source, "; ", "\n")
			e, err := experiment.Parse([]byte(source), "x.yaml", experiment.NewRegistry())
			require.NoError(t, err)
			run := studytest.Simulate(t, e, 1)
			run.Complete = true
			run.Experiment.OneAtATime = e.OneAtATime
			for i := range run.Trials {
				trial := &run.Trials[i]
				trial.OpsPerS = float64(1000 + i%3)
				if run.Variant(trial.Variant).Name == tt.slow || run.Variant(trial.Variant).Name == tt.slow+"/arm=aa" {
					trial.OpsPerS *= 1 - cmp.Or(tt.loss, 0.5)
				}
				trial.BytesPerS = 256 * trial.OpsPerS
				trial.Counters = counters{
					results.CounterCommands: 800, results.CounterProposals: 100,
					results.CounterAppends: 200, results.CounterAppendChunks: 200, results.CounterWireBytes: 480e3,
				}
				maps.Copy(trial.Counters, tt.counters)
			}
			assert.Regexp(t, tt.want, studytest.Wording(t, run))
		})
	}
}
