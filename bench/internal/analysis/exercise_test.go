package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// Advice must not rest on the noise between two variants whose difference had no effect. If it may have had one,
// however, they must be judged. The load writes values of 256 bytes.
func TestUnexercised(t *testing.T) {
	const (
		split     = "chunk_size_reached"
		full      = "batch_size_reached"
		oversized = "max_message_size_reached"
		saved     = results.CounterCompressionSaved
	)
	count := func(id, counter string, n uint64) edit {
		return inTrials(id, func(t *results.Trial) { t.Counters[counter] = n })
	}
	omit := func(counter string) edit {
		return inRepetition(variantID, 1, func(t *results.Trial) { delete(t.Counters, counter) })
	}
	lacks := func(setting, counter string) *answer.Unexercised {
		return &answer.Unexercised{Variants: []string{baselineID, variantID}, Setting: setting, Lacks: counter}
	}
	tooSmall := &answer.Unexercised{Variants: []string{baselineID, variantID}, Setting: "batch-size", IsTooSmall: true}

	chunkSizes := [2]string{"chunk-size=1MiB", "chunk-size=2MiB"}
	compressions := [2]string{"compression=gzip", "compression=none"}
	tinyBatches := [2]string{"batch-size=100", "batch-size=200"}
	messageSizes := [2]string{"max-message-size=4MiB", "max-message-size=8MiB"}
	noWrites := count(bothIDs, results.CounterCommands, 0)
	fullBatches := count(bothIDs, full, 1000)
	derivedChunkSize := configure(variantID, "chunk-size=4MiB")
	for _, tt := range []struct {
		name     string
		variants [2]string
		edits    []edit
		want     *answer.Unexercised
	}{
		{name: "no append was split", variants: chunkSizes, want: lacks("chunk-size", split)},
		{name: "an append was split", variants: chunkSizes, edits: []edit{count(variantID, split, 1)}},
		{name: "a trial lacks the counter", variants: chunkSizes, edits: []edit{omit(split)}},
		{name: "the first variant failed", variants: chunkSizes, edits: []edit{giveUpOn(baselineID)}},
		{name: "the second variant failed", variants: chunkSizes, edits: []edit{giveUpOn(variantID)}},
		{name: "the counters are those of raftkv", variants: chunkSizes, edits: []edit{configure(bothIDs, "target=etcd")}},
		{name: "a setting without a counter", variants: [2]string{"codec=proto", "codec=zero-copy"}},
		{name: "the same settings", variants: [2]string{"chunk-size=1MiB", "chunk-size=1MiB"}},
		{
			name:     "above all, the load has to write",
			variants: chunkSizes,
			edits:    []edit{noWrites},
			want:     lacks("chunk-size", results.CounterCommands),
		},
		{
			name:     "reads can fill a window too",
			variants: [2]string{"grpc-window=1MiB", "grpc-window=2MiB"},
			edits:    []edit{noWrites},
			want:     lacks("grpc-window", "grpc_window_reached"),
		},

		{
			name:     "only keys and headers shrink",
			variants: compressions,
			edits:    []edit{count(baselineID, saved, 50)},
			want:     lacks("compression", saved),
		},
		{name: "the values shrink", variants: compressions, edits: []edit{count(baselineID, saved, 500)}},
		{name: "a trial lacks the saving", variants: compressions, edits: []edit{omit(saved)}},

		{name: "each write fills a batch", variants: tinyBatches, edits: []edit{fullBatches}, want: tooSmall},
		{
			name:     "only the first variant has room for two writes",
			variants: [2]string{"batch-size=1KiB", "batch-size=200"},
			edits:    []edit{fullBatches},
		},
		{
			name:     "only the second variant has room for two writes",
			variants: [2]string{"batch-size=200", "batch-size=1KiB"},
			edits:    []edit{fullBatches},
		},
		{
			name:     "paced chunks are smaller than their write",
			variants: tinyBatches,
			edits:    []edit{fullBatches, count(bothIDs, results.CounterPacedChunks, 4000)},
		},
		{
			name:     "no limit is too small without writes",
			variants: tinyBatches,
			edits:    []edit{noWrites},
			want:     lacks("batch-size", results.CounterCommands),
		},

		{
			name:     "a derived default had an effect",
			variants: messageSizes,
			edits:    []edit{derivedChunkSize, count(bothIDs, split, 1)},
		},
		{
			name:     "a derived default had no effect either",
			variants: messageSizes,
			edits:    []edit{derivedChunkSize},
			want:     lacks("max-message-size", oversized),
		},
		{
			name:     "only a setting that both share had an effect",
			variants: messageSizes,
			edits:    []edit{count(bothIDs, split, 1)},
			want:     lacks("max-message-size", oversized),
		},
	} {
		run := runtest.New(
			[]results.Variant{runtest.Baseline(baselineID, tt.variants[0]), runtest.Variant(variantID, tt.variants[1])},
			runtest.Throughputs{baselineID: runtest.Quiet, variantID: runtest.Quiet},
		)
		run.Experiment.Evidence = map[string][]string{
			"chunk-size": {split}, "batch-size": {full}, "max-message-size": {oversized}, "compression": {saved},
			"grpc-window": {"grpc_window_reached"},
		}
		for i, name := range tt.variants {
			run.Variants[i].Config = map[string]string{"value-size": "256"}
			configure(run.Variants[i].ID, name)(run)
		}
		runtest.EditTrials(run, bothIDs, func(t *results.Trial) {
			t.Counters = map[string]uint64{
				results.CounterCommands: 1000, results.CounterWireBytes: 1000, results.CounterPacedChunks: 0,
				split: 0, full: 0, oversized: 0, saved: 0, "grpc_window_reached": 0,
			}
		})
		assert.Equal(t, tt.want, analyze(edited(run, tt.edits...)).Unexercised(baselineID, variantID), tt.name)
	}
}
