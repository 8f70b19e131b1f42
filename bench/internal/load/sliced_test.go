package load

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"raftlab/internal/timer"
)

// runFiveSlices runs slices with a pause after each, as if other targets had their turns.
func runFiveSlices(t *testing.T, s *Session, skip, length time.Duration, before func()) *Recording {
	t.Helper()
	for range 5 {
		before()
		_, err := s.RunSlice(t.Context(), skip, length)
		require.NoError(t, err)
		time.Sleep(time.Second)
	}
	rec := s.Recording()
	s.Close()
	synctest.Wait()
	return rec
}

// TestSessionRecordsSlowOperations: four clients with operations of 7 ms begin 15 each in the 100 ms after the
// first 20 ms. The last operation of each slice takes 500 ms: all of them are recorded, with their
// time.
func TestSessionRecordsSlowOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Int64
		begun := time.Now()
		f := newFakeTarget(func(ctx context.Context, _ time.Duration, _ *Op) Result {
			if at := time.Since(begun); at >= 115*time.Millisecond {
				slow.Add(1)
				return sleep(ctx, 500*time.Millisecond)
			}
			return sleep(ctx, 7*time.Millisecond)
		})
		s, err := NewSession(timer.WithFakeTime(t.Context()), testConfig(), f)
		require.NoError(t, err)
		rec := runFiveSlices(t, s, 20*time.Millisecond, 100*time.Millisecond, func() { begun = time.Now() })
		checkRecording(t, rec, f)
		// Begun at 21, 28, ..., 112, 119: fifteen for each client.
		if want := uint64(5 * 4 * 15); rec.Operations != want || rec.WarmupOperations != 5*4*3 || rec.Window() != 5*(14*7+500)*time.Millisecond {
			t.Errorf("%d operations in %v after %d, want %d after %d", rec.Operations, rec.Window(), rec.WarmupOperations, want, 5*4*3)
		}
		if got := rec.ResponseAll().Max(); slow.Load() != 20 || !isNear(got, 500*time.Millisecond) {
			t.Errorf("the slowest of %d slow operations took %v", slow.Load(), time.Duration(got))
		}
	})
}

// The history of a load in slices has one clock. Else operations of different slices would seem to overlap, and a
// correct store would have violations.
func TestSessionHistoryUsesOneClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Clients, cfg.Keys, cfg.SampledKeys = 1, 1, 1
		s, err := NewSession(t.Context(), cfg, newFakeTarget(fixedLatency(7*time.Millisecond)))
		require.NoError(t, err)
		all := runFiveSlices(t, s, 20*time.Millisecond, 100*time.Millisecond, func() {}).Histories[0].Accesses
		require.Greater(t, len(all), 50)
		for i := range all[1:] {
			require.GreaterOrEqual(t, all[i+1].Call, all[i].Return, "operation %d", i+1)
		}
	})
}

// TestSessionThroughputIsIndependentOfSliceLength: with two clients and operations of 70 ms, the rate is 2/70ms in slices of any length.
func TestSessionThroughputIsIndependentOfSliceLength(t *testing.T) {
	for _, length := range []time.Duration{10, 71, 100, 139, 400} {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig()
			cfg.Clients = 2
			s, err := NewSession(timer.WithFakeTime(t.Context()), cfg, newFakeTarget(fixedLatency(70*time.Millisecond)))
			require.NoError(t, err)
			rec := runFiveSlices(t, s, 15*time.Millisecond, length*time.Millisecond, func() {})
			if rate := rec.OpsPerSecond(); math.Abs(rate-2/0.07) > 1e-6 {
				t.Errorf("slices of %d ms have %.2f operations a second", length, rate)
			}
		})
	}
}

// TestSessionDrainTimeout: operations without an answer are counted when the drain ends.
func TestSessionDrainTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.DrainTimeout = time.Second
		s, err := NewSession(timer.WithFakeTime(t.Context()), cfg, newFakeTarget(fixedLatency(time.Hour)))
		require.NoError(t, err)
		defer s.Close()
		_, err = s.RunSlice(t.Context(), 0, 100*time.Millisecond)
		require.NoError(t, err)
		if rec := s.Recording(); rec.Unfinished != 4 || rec.Operations != 0 {
			t.Errorf("%d unfinished, %d done, %v", rec.Unfinished, rec.Operations, err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(50*time.Millisecond, cancel)
		begun := time.Now()
		if _, err := s.RunSlice(ctx, 0, time.Second); !errors.Is(err, context.Canceled) || time.Since(begun) > 60*time.Millisecond {
			t.Errorf("an interrupted slice ended after %v with %v", time.Since(begun), err)
		}
	})
}
