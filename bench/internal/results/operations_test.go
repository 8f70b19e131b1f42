package results

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
	"raftlab/internal/timer"
)

// putsBy is a target whose gets take a millisecond, and whose puts do what the function does.
type putsBy func(ctx context.Context) error

func (put putsBy) Open(context.Context, int) (load.Sender, error) {
	return func(ctx context.Context, op *load.Op) load.Result {
		time.Sleep(time.Millisecond)
		if op.Kind == load.Put {
			return load.Result{Err: put(ctx)}
		}
		return load.Result{Found: true}
	}, nil
}

// mixedTrial measures a load with 0.5% puts. The recording passes through JSON, as that of a remote generator does.
func mixedTrial(t *testing.T, rate float64, put putsBy) Trial {
	t.Helper()
	var sent []byte
	synctest.Test(t, func(t *testing.T) {
		cfg := load.Config{Clients: 64, Rate: rate, Keys: 10, ValueSize: 8, ReadRatio: 0.995, Duration: 2 * time.Second, Seed: 1}
		rec, err := load.Run(timer.WithFakeTime(t.Context()), cfg, put, nil)
		require.NoError(t, err)
		sent, err = json.Marshal(rec)
		require.NoError(t, err)
	})
	var rec load.Recording
	require.NoError(t, json.Unmarshal(sent, &rec))
	trial := Trial{
		Variant: "v01", Kind: TrialMeasured, Outcome: OutcomeOK, WindowS: 2,
		Operations: rec.Operations, OpsPerS: rec.OpsPerSecond(), Errors: rec.Errors, Unfinished: rec.Unfinished,
	}
	trial.SetLatencies(&rec, &SLO{LimitNs: 100e6})
	return trial
}

// Rare puts that are slow, fail or hang show in the latencies of puts only, and miss an objective that all operations
// together meet.
func TestLatenciesByOperation(t *testing.T) {
	for name, c := range map[string]struct {
		put   putsBy
		p99   float64
		fails bool
	}{
		"slow":    {func(context.Context) error { time.Sleep(199 * time.Millisecond); return nil }, 200e6, false},
		"failing": {func(context.Context) error { return errors.New("read-only") }, float64(FailedLatencyNs), true},
		"hanging": {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, float64(FailedLatencyNs), true},
	} {
		t.Run(name, func(t *testing.T) {
			trial := mixedTrial(t, 2000, c.put)
			assert.InEpsilon(t, 1e6, trial.ResponsePercentile("p99-latency-ns"), 0.01)
			assert.InEpsilon(t, 1e6, trial.ResponsePercentile("get-max-latency-ns"), 0.01)
			assert.InEpsilon(t, c.p99, trial.ResponsePercentile("put-p99-latency-ns"), 0.01)

			puts, failedPuts := trial.Counts("put")
			assert.Equal(t, c.fails, failedPuts > 0)
			assert.Equal(t, trial.Failed(), failedPuts)
			assert.Equal(t, puts+failedPuts, trial.CountOverLimit("put", 0))
			assert.Zero(t, trial.CountOverLimit("get", 0))

			for text, want := range map[string]bool{"p99<100ms": false, "put-p99<100ms": false, "get-p99<100ms": true} {
				o, err := ParseSLO(text)
				require.NoError(t, err)
				met, err := o.Met(&trial)
				require.NoError(t, err)
				assert.Equal(t, want, met, text)
			}
		})
	}
}

// results.txt has the metrics of each operation type for mixed loads only.
func TestResultsByOperation(t *testing.T) {
	trial := mixedTrial(t, 2000, func(context.Context) error { return nil })
	for op, want := range map[string]bool{"mixed": true, "put": false} {
		run := &Run{Variants: []Variant{{ID: "v01", Config: map[string]string{"op": op}}}, Trials: []Trial{trial}}
		var out strings.Builder
		require.NoError(t, writeBenchfmt(&out, run))
		for _, unit := range []string{"put-p99-latency-ns", "get-p50-latency-ns", "put-ops/s"} {
			assert.Equal(t, want, strings.Count(out.String(), " "+unit+" ") == 2, "op=%s: %s and its Unit line", op, unit)
		}
	}
}
