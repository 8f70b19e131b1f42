package results

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/load"
)

func TestSnapshotLatency(t *testing.T) {
	// An operation is due every millisecond. Those of second n wait for n ms and are then served in 1 ms.
	var completions []load.Completion
	for i := range 4000 {
		second := i / 1000
		completions = append(completions, load.Completion{
			End:       time.Duration(i+second+1) * time.Millisecond,
			WaitUs:    uint32(1000 * second),
			ServiceUs: 1000,
			Failed:    second == 0,
		})
	}
	for name, tt := range map[string]struct {
		transfers []Span
		wantMs    float64
	}{
		"no transfer":    {},
		"one transfer":   {transfers: []Span{{OffsetS: 1, DurationNs: 1e9}}, wantMs: 2},
		"resumed":        {transfers: []Span{{OffsetS: 1, DurationNs: 6e7}, {OffsetS: 2, DurationNs: 6e7}}, wantMs: 3},
		"few operations": {transfers: []Span{{OffsetS: 1, DurationNs: 6e7}}, wantMs: 2},
		"failures":       {transfers: []Span{{OffsetS: 0.9, DurationNs: 1e9}}, wantMs: 60e3},
	} {
		trial := Trial{
			ActivityResult: ActivityResult{Activity: []NodeActivity{{Node: 1, SnapshotsSent: tt.transfers}}},
		}
		trial.ActivityResult = NewActivityResult(trial.Activity, completions)
		value, isKnown := MetricByKey(MetricSnapshotP99).Value(&trial)
		assert.InDelta(t, tt.wantMs, value/1e6, 0.01, name)
		assert.Equal(t, tt.wantMs > 0, isKnown, name)
	}
}
