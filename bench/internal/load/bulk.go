package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/internal/timer"
)

// Bulk paces and monitors [WriteKeys] and [ReadBack]. The zero value sets no limits.
type Bulk struct {
	// Rate limits the requests, including their retries.
	Rate RateLimit `json:",omitempty"`
	// StallTimeout is how long the call continues without any acknowledged operation. If it is 0,
	// there is no such limit.
	StallTimeout time.Duration
	// Completed, if not nil, counts the keys that are finished. It may be read during the call.
	Completed *atomic.Int64 `json:"-"`

	// QueueDelay, if not 0, makes WriteKeys keep so few puts in flight that they queue in the target
	// for only about that long. It is not for deletes or a Subset.
	QueueDelay time.Duration `json:",omitempty"`
	// Subset, if not empty, restricts WriteKeys to these of the first Config.Keys keys.
	Subset KeySet `json:",omitempty"`
}

// WriteKeys puts or deletes all cfg.Keys keys in ascending order, with cfg.Clients clients in a
// closed loop. Puts have random values.
//
// Failed operations are retried; see also Bulk.StallTimeout. If retrying does not help, WriteKeys
// returns the error.
func WriteKeys(ctx context.Context, cfg Config, bulk Bulk, target Target, kind Kind) error {
	cfg.Seed = ^cfg.Seed // so that the values differ from those of the measured load
	cfg.ReadRatio = 0
	cfg.ScanRatio = 0
	cfg.Clients = min(cfg.Clients, cfg.Keys)
	workloads := newWorkloads(&cfg)
	ramp, err := newRamp(ctx, &cfg, bulk, target)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	write := func(ctx context.Context, client, key int, send Sender) error {
		if len(bulk.Subset) > 0 && !bulk.Subset.Has(key) {
			return nil
		}
		if err := ramp.admit(ctx, key); err != nil {
			return err
		}
		if err := send(ctx, workloads[client].create(kind, key)).Err; err != nil {
			cancel(err) // a data set with a gap is useless, so stop the other clients too
			return err
		}
		ramp.acknowledge()
		return nil
	}
	return forEachKey(ctx, cfg.Clients, bulk, target, cfg.Keys, cfg.Keys, 0, write)
}

// firstReadBackClient is the Access.Client of the first client of ReadBack. It is higher than the
// number of any client of a measured load.
const firstReadBackClient = 1_000_000

// Reading is the result of reading one key back.
type Reading struct {
	// Key is the index of the key.
	Key int
	Access
}

// ReadBack reads the keys with the given indexes, using cfg.Clients clients. It always reads the
// first minKeys keys (at least one), and reads the others until timeLimit has passed. The times in
// the readings are offsets from origin.
//
// Failed operations are retried; see also Bulk.StallTimeout. If retrying does not help, ReadBack
// returns the error together with the readings of all other keys.
func ReadBack(
	ctx context.Context, cfg Config, bulk Bulk, target Target,
	keys []int, minKeys int, timeLimit time.Duration, origin time.Time,
) ([]Reading, error) {
	readings := make([][]Reading, cfg.Clients)
	read := func(ctx context.Context, client, i int, send Sender) error {
		access := Access{Client: firstReadBackClient + client, Kind: Get, Call: time.Since(origin)}
		result := send(ctx, &Op{Kind: Get, Key: cfg.AppendKey(nil, keys[i]), ReadBack: true})
		if result.Err != nil {
			return result.Err
		}
		access.Return = time.Since(origin)
		access.Revision = result.ModRevision
		access.Found = result.Found
		if len(result.Value) > 0 {
			access.ValueHash = HashValue(result.Value)
		}
		readings[client] = append(readings[client], Reading{Key: keys[i], Access: access})
		return nil
	}
	err := forEachKey(ctx, cfg.Clients, bulk, target, len(keys), max(minKeys, 1), timeLimit, read)
	return slices.Concat(readings...), err
}

// forEachKey calls fn for each i in [0, total), spread over so many clients, whose senders retry
// failed operations. After timeLimit, it starts only the indexes below minKeys.
//
// An error stops only the client that encountered it, because the others may still discover a lost
// write.
func forEachKey(
	ctx context.Context, clients int, bulk Bulk, target Target, total, minKeys int, timeLimit time.Duration,
	fn func(ctx context.Context, client, i int, send Sender) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	senders, err := connect(ctx, target, clients)
	if err != nil {
		return err
	}
	if bulk.Rate.TimeFor(total) > max(timeLimit, 0) {
		// Each client would claim an index within the time limit, and then wait for its slot beyond it.
		total = min(total, max(minKeys, 1, int(timeLimit.Seconds()*float64(bulk.Rate))))
	}
	monitor := &progressMonitor{
		stallTimeout: bulk.StallTimeout,
		limiter:      rateLimiter{interval: bulk.Rate.TimeFor(1)},
		completed:    cmp.Or(bulk.Completed, new(atomic.Int64)),
	}
	if monitor.stallTimeout > 0 {
		go func() { cancel(monitor.watch(ctx, cmp.Or(bulk.Subset.Len(), total))) }()
	}

	start := time.Now()
	var next atomic.Int64
	runClient := func(client int, send Sender) error {
		for int(next.Load()) < minKeys || time.Since(start) < timeLimit {
			if err := ctx.Err(); err != nil { // a sender that never blocks may ignore ctx
				return err
			}
			i := int(next.Add(1)) - 1
			if i >= total {
				return nil
			}
			if err := fn(ctx, client, i, send); err != nil {
				return err
			}
		}
		return nil
	}
	errs := make([]error, clients)
	var wg sync.WaitGroup
	for client, sender := range senders {
		wg.Go(func() { errs[client] = runClient(client, monitor.withRetries(sender)) })
	}
	wg.Wait()

	err = cmp.Or(errs...)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		err = context.Cause(ctx) // more informative than the errors of the canceled operations
	}
	return err
}

// progressMonitor detects that WriteKeys or ReadBack has stalled.
type progressMonitor struct {
	stallTimeout time.Duration // see Bulk.StallTimeout
	limiter      rateLimiter
	completed    *atomic.Int64
	lastErr      atomic.Pointer[error]
}

// watch blocks until no operation has been acknowledged for the stall timeout, or until ctx is
// done. It always returns an error.
func (m *progressMonitor) watch(ctx context.Context, total int) error {
	// Count ticks instead of reading the clock, so that time during which this process was
	// suspended is not held against the target.
	const ticksPerTimeout = 10
	tick := m.stallTimeout / ticksPerTimeout
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	completed := m.completed.Load()
	for idleTicks := 0; idleTicks < ticksPerTimeout+int(m.limiter.interval/tick); {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
		idleTicks++
		if current := m.completed.Load(); current != completed {
			completed = current
			idleTicks = 0
		}
	}

	err := fmt.Errorf("no progress for %v after %d of %d keys", m.stallTimeout, completed, total)
	if lastErr := m.lastErr.Load(); lastErr != nil {
		err = fmt.Errorf("%w; last error: %w", err, *lastErr)
	}
	return err
}

// withRetries wraps a sender so that it retries an operation unless the error is permanent. A
// target may fail occasionally, and only the measured load has to count those failures.
//
// The sender gives up after one second. If there is a stall timeout and the target has acknowledged
// at least one operation, it leaves that decision to watch, so that a long preload survives a
// leader election.
func (m *progressMonitor) withRetries(sender Sender) Sender {
	const retryTimeout = time.Second
	return func(ctx context.Context, op *Op) Result {
		var start time.Time // of the first attempt, which the rate limit may delay
		for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
			if err := m.limiter.wait(ctx); err != nil {
				return Result{Err: err}
			}
			if start.IsZero() {
				start = time.Now()
			}
			result := sender(ctx, op)
			if result.Err == nil {
				m.completed.Add(1)
				return result
			}
			m.lastErr.Store(new(result.Err))
			watched := m.stallTimeout > 0 && m.completed.Load() > 0
			expired := !watched && time.Since(start) > retryTimeout
			if expired || IsPermanent(result.Err) || timer.Sleep(ctx, backoff) != nil {
				return result
			}
		}
	}
}
