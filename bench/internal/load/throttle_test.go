package load

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/timer"
)

// requestLog is a target with a latency of 1 ms that records when each request arrives.
type requestLog struct {
	respond func(request int, at time.Duration) error // requests count from 0

	begin time.Time
	mu    sync.Mutex
	times []time.Duration
}

func newRequestLog(respond func(request int, at time.Duration) error) *requestLog {
	return &requestLog{respond: respond, begin: time.Now()}
}

func (l *requestLog) Open(context.Context, int) (Sender, error) {
	return func(context.Context, *Op) Result {
		at := time.Since(l.begin)
		l.mu.Lock()
		err := l.respond(len(l.times), at)
		l.times = append(l.times, at)
		l.mu.Unlock()
		time.Sleep(time.Millisecond)
		return Result{Err: err}
	}, nil
}

func (l *requestLog) count(from, to time.Duration) (n int) {
	for _, at := range l.times {
		if at >= from && at < to {
			n++
		}
	}
	return n
}

// forEachPhase runs a test for every kind of load, in fake time.
func forEachPhase(t *testing.T, test func(t *testing.T, run func(Target) error)) {
	for name, phase := range map[string]func(context.Context, Config, Target) (any, error){
		"closed loop": func(ctx context.Context, cfg Config, target Target) (any, error) {
			return Run(ctx, cfg, target, nil)
		},
		"open loop": func(ctx context.Context, cfg Config, target Target) (any, error) {
			cfg.Rate = 1000
			return Run(ctx, cfg, target, nil)
		},
		"preload": func(ctx context.Context, cfg Config, target Target) (any, error) {
			return WriteKeys(ctx, cfg, target, Put, 0)
		},
		"read-back": func(ctx context.Context, cfg Config, target Target) (any, error) {
			return ReadBack(ctx, cfg, target, make([]int, cfg.Keys), cfg.Keys, 0, time.Now())
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := Config{Clients: 4, Keys: 500, Duration: 5 * time.Second, Throttle: &Throttle{}}
				test(t, func(target Target) error {
					_, err := phase(timer.WithFakeTime(t.Context()), cfg, target)
					return err
				})
			})
		})
	}
}

func TestEveryPhaseBacksOff(t *testing.T) {
	forEachPhase(t, func(t *testing.T, run func(Target) error) {
		const overloadTime = 2 * time.Second
		log := newRequestLog(func(_ int, at time.Duration) error {
			if at < overloadTime {
				return status.Error(codes.ResourceExhausted, "too many requests")
			}
			return nil
		})
		require.NoError(t, run(log))
		assert.LessOrEqual(t, log.count(0, overloadTime), 40)
		assert.GreaterOrEqual(t, log.count(overloadTime, time.Hour), 500, "the load did not resume")
	})
}

// One response with Retry-After stops all clients.
func TestEveryPhaseObservesRetryAfter(t *testing.T) {
	forEachPhase(t, func(t *testing.T, run func(Target) error) {
		log := newRequestLog(func(request int, _ time.Duration) error {
			if request == 0 {
				return &OverloadError{Err: errors.New("429"), RetryAfter: 3 * time.Second}
			}
			return nil
		})
		require.NoError(t, run(log))
		assert.Zero(t, log.count(2*time.Millisecond, 3*time.Second))
		assert.Positive(t, log.count(3*time.Second, time.Hour))
	})
}

func TestOpenLoopCountsWhatItDrops(t *testing.T) {
	for _, throttle := range []*Throttle{nil, {}} {
		synctest.Test(t, func(t *testing.T) {
			log := newRequestLog(func(request int, _ time.Duration) error {
				if request == 0 {
					return &OverloadError{Err: errors.New("429"), RetryAfter: time.Second}
				}
				return nil
			})
			cfg := Config{Clients: 4, Keys: 10, Rate: 100, Duration: 2 * time.Second, Throttle: throttle}
			rec, err := Run(timer.WithFakeTime(t.Context()), cfg, log, nil)
			require.NoError(t, err)
			wantErrors := 1 // a store that the run has started is measured as it is
			if throttle != nil {
				wantErrors = 101
			}
			assert.EqualValues(t, wantErrors, rec.Errors)
			assert.EqualValues(t, 200-wantErrors, rec.Operations)
			assert.Equal(t, throttle != nil, rec.BackedOff)
		})
	}
}

func TestRateBoundsUnmeasuredWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newRequestLog(func(request int, _ time.Duration) error {
			if request%3 == 1 {
				return errors.New("retries count too")
			}
			return nil
		})
		cfg := Config{Clients: 256, Keys: 300, StallTimeout: time.Second, Throttle: &Throttle{Rate: 50}}
		written, err := WriteKeys(t.Context(), cfg, log, Put, 0)
		require.NoError(t, err)
		assert.Equal(t, cfg.Keys, written)
		for _, at := range log.times {
			require.LessOrEqual(t, log.count(at, at+time.Second), 50)
		}

		// The time limit holds although every client could claim a key at once.
		log = newRequestLog(func(int, time.Duration) error { return nil })
		readings, err := ReadBack(t.Context(), cfg, log, make([]int, cfg.Keys), 0, time.Second, time.Now())
		require.NoError(t, err)
		assert.Len(t, readings, 50)
	})
}

// Waiting for the throttle is no stall, but a store that never relents is given up on.
func TestStallTimeoutAllowsForTheThrottle(t *testing.T) {
	overload := &OverloadError{Err: errors.New("429"), RetryAfter: 30 * time.Second}
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{Clients: 1, Keys: 3, StallTimeout: 10 * time.Second, Throttle: &Throttle{Rate: 0.01}}
		_, err := WriteKeys(t.Context(), cfg, noopTarget{}, Delete, 0)
		require.NoError(t, err)

		cfg.Throttle = &Throttle{}
		_, err = WriteKeys(t.Context(), cfg, failsBetween(0, time.Second, overload), Delete, 0)
		require.NoError(t, err)
		_, err = WriteKeys(t.Context(), cfg, failsBetween(0, time.Hour, overload), Delete, 0)
		require.ErrorContains(t, err, "no progress for 10s after 0 of 3 keys; last error: 429")
	})
}

func TestOpenLoopIgnoresSporadicOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newRequestLog(func(request int, _ time.Duration) error {
			if request%100 == 0 {
				return &OverloadError{Err: errors.New("503")}
			}
			return nil
		})
		cfg := Config{Clients: 4, Keys: 10, Rate: 500, Duration: 2 * time.Second, Throttle: &Throttle{}}
		rec, err := Run(timer.WithFakeTime(t.Context()), cfg, log, nil)
		require.NoError(t, err)
		assert.EqualValues(t, 10, rec.Errors)
		assert.False(t, rec.BackedOff)
	})
}

// The backoff itself must not use up the stall timeout.
func TestCleanupOutlastsSeveralRejections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newRequestLog(func(request int, _ time.Duration) error {
			if request < 8 {
				return &OverloadError{Err: errors.New("429")}
			}
			return nil
		})
		cfg := Config{Clients: 1, Keys: 1, StallTimeout: 10 * time.Second, Throttle: &Throttle{}}
		_, err := WriteKeys(t.Context(), cfg, log, Delete, 0)
		require.NoError(t, err)
	})
}

func TestLongPauseEndsUnmeasuredWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newRequestLog(func(int, time.Duration) error {
			return &OverloadError{Err: errors.New("429"), RetryAfter: time.Hour}
		})
		cfg := Config{Clients: 1, Keys: 3, StallTimeout: 10 * time.Second, Throttle: &Throttle{}}
		for _, kind := range []Kind{Put, Delete} {
			_, err := WriteKeys(t.Context(), cfg, log, kind, 0)
			require.EqualError(t, err, "the store wants no requests for 1h0m0s: 429")
		}
		assert.Len(t, log.times, 1)
		assert.Less(t, time.Since(log.begin), time.Second)
	})
}
