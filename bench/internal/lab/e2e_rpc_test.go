package lab_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

// The link carries 1 kB per millisecond, and the store holds 10 values of 20 kB.
func TestLongestRPCMatchesArithmetic(t *testing.T) {
	testutil.SkipIfShort(t)
	const (
		roundTrip = 2 * time.Millisecond
		join      = "op: get, events: join at 100ms, "
	)
	for name, tt := range map[string]struct {
		settings  string
		kilobytes int // in the largest RPC
		isCutOff  bool
	}{
		"a chunk":          {settings: "chunk-size: 8kB", kilobytes: 8},
		"not the preload":  {settings: "op: get"},
		"a killed sender":  {settings: "events: kill leader at 990ms", kilobytes: 20},
		"a backlog":        {settings: join + "append-size: 110kB", kilobytes: 100},
		"a whole snapshot": {settings: join + "log-retention: 64KiB", kilobytes: 200},
		"a snapshot chunk": {settings: join + "log-retention: 64KiB, chunk-size: 150kB", kilobytes: 150},
		// Only 150 ms of the window are left for the join and the whole store.
		"cut off": {settings: "op: get, events: join at 850ms", kilobytes: 150, isCutOff: true},
	} {
		t.Run(name, func(t *testing.T) {
			run := execute(t, fmt.Sprintf(`
name: x
fixed: {topology: simulated, cores: 0, peer-transport: unary, link-delay: 1ms, link-bandwidth: 1MB/s,
  value-size: 20kB, keys: 10, rate: 5, arrivals: even, %s}
measure: {warmup: 300ms, duration: 1s, repetitions: 1}`, tt.settings), nil)
			require.Len(t, run.Trials, 1)
			trial := &run.Trials[0]
			assert.Equal(t, tt.isCutOff, trial.Censored(results.MetricLongestRPC))
			want := int64(time.Duration(tt.kilobytes)*time.Millisecond + roundTrip)
			if tt.isCutOff {
				assert.Less(t, trial.LongestRPCNs, want)
				assert.Greater(t, trial.LongestRPCNs, want/3)
			} else {
				assert.InDelta(t, want, trial.LongestRPCNs, float64(roundTrip))
			}
		})
	}
}
