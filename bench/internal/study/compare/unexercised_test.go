package compare_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
)

func TestNoAdviceOnUnexercisedSettings(t *testing.T) {
	type counters = map[string]uint64
	const (
		chunks    = "vary: {chunk-size: [16KiB, 1MiB]}; baseline: {chunk-size: 16KiB}"
		curve     = "vary: {chunk-size: [512, 16KiB, 1MiB, 4MiB]}; baseline: {chunk-size: 1MiB}"
		counts    = "vary: {batch-count: [64, 4096]}; baseline: {batch-count: 64}"
		snapshots = "fixed: {storage: wal}; vary: {snapshot-threshold-size: [64MiB, 1GiB]}; " +
			"baseline: {snapshot-threshold-size: 64MiB}"
		oneNode  = "vary: {chunk-size@1: [auto, 4KiB]}; baseline: {chunk-size@1: auto}"
		messages = "vary: {max-message-size: [64KiB, 4MiB]}; baseline: {max-message-size: 4MiB}"
		lanes    = "vary: {lanes: [shared, split]}; baseline: {lanes: shared}"
		zstd     = "vary: {compression: [none, zstd]}; baseline: {compression: none}"
	)
	const exercised = "^(Use|Keep) .*: nothing beats it" // the variants are equally fast
	cut := counters{"batch_size_reached": 9, "append_size_reached": 9, "inflight_size_reached": 9}
	split := counters{"chunk_size_reached": 1}
	for _, tt := range []struct {
		name, source string
		counters     counters // are set for the variants in only, or else for all
		only         string   // names of variants, separated by spaces
		missing      string   // a counter that the nodes lack
		slow         string   // names of the variants that have half the throughput
		stalls       string   // name of a variant that stalls
		retries      string   // the variant that has had appends rejected outside its window
		want         string
	}{
		{name: "small values", source: chunks, want: `^No advice on chunk-size: .* split\.\s*$`},
		{name: "split appends", source: chunks, counters: split, only: "chunk-size=16KiB", want: exercised},
		{
			name: "derived append size", source: chunks + "; fixed: {chunking: raft}",
			counters: counters{"append_size_reached": 9}, slow: "chunk-size=16KiB", want: "^Use chunk-size=1MiB",
		},
		{
			name: "largest value is not reached", source: chunks, counters: split,
			only: "chunk-size=16KiB", slow: "chunk-size=16KiB", want: `^Use chunk-size=1MiB\. .* with 16KiB\.\s*$`,
		},
		{
			name: "derived value is reached", source: messages, counters: split,
			slow: "max-message-size=64KiB", want: "^Keep max-message-size=4MiB. With 64KiB",
		},
		{name: "paced", source: chunks, counters: counters{"chunk_entries_proposed": 2}, want: exercised},
		{name: "older build", source: chunks, missing: "chunk_size_reached", want: exercised},
		{name: "slow cluster", source: chunks, slow: "chunk-size=1MiB", want: "^No advice on chunk-size: "},
		{name: "whole curve", source: curve, want: "^No advice on chunk-size: "},
		{
			name: "top of a curve", source: curve, counters: split,
			only: "chunk-size=512B chunk-size=16KiB", slow: "chunk-size=512B chunk-size=16KiB",
			want: `^Keep chunk-size=1MiB\. .* With this load, chunk-size=1MiB is large enough: ` +
				`no append was split\.\s*$`,
		},
		{
			name: "top of a curve is beaten", source: curve, counters: split,
			only: "chunk-size=512B chunk-size=16KiB", slow: "chunk-size=512B chunk-size=1MiB chunk-size=4MiB",
			want: `^Use chunk-size=16KiB\. .* with 1MiB\. No advice on chunk-size=4MiB: `,
		},
		{
			name: "noise between unreached values", source: strings.Replace(curve, "size: 1MiB}", "size: 512}", 1),
			counters: split, only: "chunk-size=512B chunk-size=16KiB",
			slow: "chunk-size=512B chunk-size=16KiB chunk-size=4MiB",
			want: `^Use chunk-size=1MiB\. .* chunk-size=1MiB is large enough`,
		},
		{name: "message size", source: messages, want: "^No advice on max-message-size: "},
		{name: "derived chunk size", source: messages, counters: split, want: exercised},
		{
			name: "equal chunk sizes", source: messages + "; fixed: {chunk-size: 16KiB}", counters: split,
			want: "^No advice on max-message-size: ",
		},
		{
			name: "one node", source: "vary: {batch-size@1: [8MiB, 1MiB]}",
			want: "^No advice on batch-size@1: no batch reached",
		},
		{
			name: "derived on one node", source: oneNode + "; fixed: {chunking: raft}",
			counters: counters{"append_size_reached": 9}, want: exercised,
		},
		{
			name: "not derived on one node", source: oneNode,
			counters: counters{"append_size_reached": 9}, want: "^No advice on chunk-size@1: ",
		},
		{
			name: "chunk size of one node", source: strings.ReplaceAll(messages, "size", "size@1"),
			counters: split, want: exercised,
		},
		{
			name: "bytes for a count", source: "vary: {batch-size: [1, 16, 64]}", counters: cut,
			want: `^Every write exceeds batch-size=1B, 16B and 64B, so batching is off\. Use batch-count `,
		},
		{name: "bytes without a queue", source: "vary: {batch-size@1: [1, 16]}", want: "^Every write exceeds batch-size@1="},
		{
			name: "bytes beside a real size", source: "vary: {batch-size: [1, 16, 1MiB]}", counters: cut,
			slow: "batch-size=1 batch-size=16", want: "1MiB.* Every write exceeds batch-size=1B and 16B,",
		},
		{name: "tiny appends", source: "vary: {append-size: [1, 64]}", counters: cut, want: "^Every .* has one entry"},
		{
			name: "tiny window", source: "fixed: {append-size: 1}; vary: {inflight-bytes: [1, 64]}", counters: cut,
			want: "^Every .* Use inflight-messages",
		},
		{
			name: "some writes fit", source: "fixed: {value-size: 8-1KiB}; vary: {batch-size: [128, 512]}", counters: cut,
			want: exercised,
		},
		{
			name: "chunks fit", source: "fixed: {value-size: 8MiB, chunking: paced}; vary: {append-size: [2MiB, 4MiB]}",
			counters: counters{"append_size_reached": 9, results.CounterPacedChunks: 9}, want: exercised,
		},
		{name: "idle lanes", source: lanes, want: "^No advice on lanes: "},
		{name: "blocked lane", source: lanes, counters: counters{"appends_blocking_lane": 1}, want: exercised},
		{name: "small requests", source: "vary: {max-request-size: [1MiB, 64MiB]}", want: "^No advice on max-request-size: "},
		{name: "no timeout", source: "vary: {attempt-timeout: [0s, 1s]}", want: "^No advice on attempt-timeout: "},
		{name: "strategies", source: "vary: {chunking: [fragment, raft]}", want: "^No advice on chunking: "},
		{
			name: "rejection in the warm-up", source: "vary: {chunking: [fragment, reactive]}",
			retries: "chunking=reactive", want: "^No advice on chunking: after the warm-up, no append was split",
		},
		{name: "short batches", source: counts, want: "^No advice on batch-count: no batch reached"},
		{name: "long batches", source: counts, counters: counters{"batch_count_reached": 9}, want: exercised},
		{
			name: "no writes", source: counts + "; fixed: {op: get}",
			counters: counters{results.CounterCommands: 0}, want: "nothing was written",
		},
		{
			name: "no reads", source: "fixed: {op: mixed, read-ratio: 0}; vary: {read: [stale, lease]}",
			want: "nothing was read",
		},
		{name: "no snapshot", source: snapshots, want: "^No advice on snapshot-threshold-size: "},
		{name: "snapshot", source: snapshots, counters: counters{results.CounterSnapshotsSaved: 1}, want: exercised},
		{
			name:     "compacted before the window",
			source:   "fixed: {op: get}; vary: {log-retention: [64MiB, 1MiB]}; baseline: {log-retention: 64MiB}",
			counters: counters{results.CounterCommands: 0, results.CounterSnapshotsTaken: 1}, want: exercised,
		},
		{
			name: "window", source: "vary: {grpc-window: [8MiB, 64KiB]}",
			want: "^No advice on grpc-window: .* never filled",
		},
		{
			name: "pipelining", source: "vary: {inflight-messages: [256, 2]}",
			want: "^No advice on inflight-messages: no write had to wait",
		},
		{
			name: "random values", source: zstd, counters: counters{results.CounterCompressionSaved: 20e3},
			slow: "compression=zstd", want: "^No advice on compression: the messages hardly shrank",
		},
		{
			name: "compressible values", source: zstd, counters: counters{results.CounterCompressionSaved: 200e3},
			want: exercised,
		},
		{
			name: "one of two settings", slow: "batching=none",
			source: "include: [{batching: [greedy, none]}, {batch-size: 1MiB}]; " +
				"baseline: {batching: greedy, batch-size: 8MiB}",
			counters: counters{"proposals_batched": 100},
			want:     `^Keep .* With none, .* lower. No advice on batch-size=1MiB: `,
		},
		{
			name: "beside a stall", source: "vary: {chunking: [fragment, reactive, none]}; baseline: {chunking: fragment}",
			stalls: "chunking=none", want: `^chunking=none stalls .* No advice on chunking: `,
		},
		{
			name: "sent snapshots", source: "fixed: {peer-transport: unary}; vary: {chunking: [fragment, none]}",
			counters: counters{results.CounterSnapshotsTaken: 1},
			want:     `^No advice on chunking: .* because chunking=none does not apply`,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			source := "name: x\n" + strings.ReplaceAll(tt.source, "; ", "\n")
			e, err := experiment.Parse([]byte(source), "x.yaml", experiment.NewRegistry())
			require.NoError(t, err)
			run := studytest.Simulate(t, e, 1)
			run.Complete = true
			matrix, err := experiment.Expand(e)
			require.NoError(t, err)
			run.Experiment.Evidence = matrix.Evidence()
			for i := range run.Trials {
				trial := &run.Trials[i]
				name := strings.TrimSuffix(run.Variant(trial.Variant).Name, results.ControlSuffix)
				trial.OpsPerS = float64(1000 + i%3)
				if slices.Contains(strings.Fields(tt.slow), name) {
					trial.OpsPerS /= 2
				}
				trial.BytesPerS = 256 * trial.OpsPerS
				trial.Response = runtest.Overall(results.Latency{P99Ns: int64(1e9 / trial.OpsPerS)})
				if name == tt.retries {
					trial.Oversized = &results.OversizedAppends{Retried: 2}
				}
				if name == tt.stalls {
					trial.Downgrade(results.OutcomeFailed, "replication stalls")
					trial.Limit = &results.Limit{Kind: results.LimitStalls, Bytes: 4 << 20}
				}

				trial.Counters = counters{results.CounterCommands: 800, results.CounterWireBytes: 480e3}
				for _, declared := range run.Experiment.Evidence {
					for _, counter := range declared {
						trial.Counters[counter] += 0
					}
				}
				if tt.only == "" || slices.Contains(strings.Fields(tt.only), name) {
					maps.Copy(trial.Counters, tt.counters)
				}
				delete(trial.Counters, tt.missing)
			}
			assert.Regexp(t, tt.want, studytest.Wording(t, run))
		})
	}
}
