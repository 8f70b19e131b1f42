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

// WriteKeys puts or removes the keys in order, with random values, by cfg.Clients clients as fast as the target takes them.
// It begins no further key after the time limit, if there is one, and returns how many it has written, or an error that
// repeating didn't help. With an error it returns how many keys it has begun. See also Config.StallTimeout.
func WriteKeys(ctx context.Context, cfg Config, target Target, kind Kind, limit time.Duration) (written int, err error) {
	cfg.Seed = ^cfg.Seed // other values than the run's
	cfg.ReadRatio, cfg.Clients = 0, min(cfg.Clients, cfg.Keys)
	var workloads []*workload
	for client := range cfg.Clients {
		workloads = append(workloads, newWorkload(&cfg, client))
	}
	must := 0
	if limit == 0 {
		must = cfg.Keys
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	return forEachKey(ctx, cfg, target, cfg.Keys, must, limit, func(ctx context.Context, client, key int, s Sender) error {
		err := s(ctx, workloads[client].set(kind, key)).Err
		if err != nil {
			stop(err) // the other keys are of no use without this one
		}
		return err
	})
}

// firstReadBackClient is the number of the first client that reads back: higher than any client of a load.
const firstReadBackClient = 1_000_000

// Reading is a key as ReadBack found it.
type Reading struct {
	Key int
	Access
}

// ReadBack reads the first must keys, at least one, and the others until the time limit, by cfg.Clients
// clients. It returns the keys read, and the first error that repeating didn't help.
// Times in the readings count from since.
func ReadBack(
	ctx context.Context, cfg Config, target Target, keys []int, must int, limit time.Duration, since time.Time,
) ([]Reading, error) {
	readings := make([][]Reading, cfg.Clients)
	must = max(must, 1)
	_, err := forEachKey(ctx, cfg, target, len(keys), must, limit, func(ctx context.Context, client, i int, s Sender) error {
		a := Access{Client: firstReadBackClient + client, Kind: Get, Call: time.Since(since)}
		got := s(ctx, &Op{Kind: Get, Key: cfg.AppendKey(nil, keys[i]), ReadBack: true})
		if got.Err != nil {
			return got.Err
		}
		a.Return, a.Revision, a.Found = time.Since(since), got.ModRevision, got.Found
		if len(got.Value) > 0 {
			a.ValueHash = HashValue(got.Value)
		}
		readings[client] = append(readings[client], Reading{keys[i], a})
		return nil
	})
	return slices.Concat(readings...), err
}

// forEachKey calls do for the numbers from 0 to before n, by cfg.Clients clients whose senders repeat failed operations.
// After the time limit it only begins those below must. An error ends its client: the others may still find a lost
// write. It returns how many it has begun.
func forEachKey(
	ctx context.Context, cfg Config, target Target, n, must int, limit time.Duration,
	do func(ctx context.Context, client, i int, s Sender) error,
) (begun int, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	senders, err := connect(ctx, target, cfg.Clients)
	if err != nil {
		return 0, err
	}
	p := &progressMonitor{stallTimeout: cfg.StallTimeout, completed: cmp.Or(cfg.Completed, new(atomic.Int64))}
	if p.stallTimeout > 0 {
		go func() { cancel(p.watch(ctx, n)) }()
	}
	begin := time.Now()
	var next atomic.Int64
	errs := make([]error, cfg.Clients)
	var wg sync.WaitGroup
	for client, s := range senders {
		wg.Go(func() {
			send := p.withRetries(s)
			for errs[client] == nil && (int(next.Load()) < must || time.Since(begin) < limit) {
				if errs[client] = ctx.Err(); errs[client] != nil { // a sender need not look at ctx
					return
				}
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				errs[client] = do(ctx, client, i, send)
			}
		})
	}
	wg.Wait()
	err = cmp.Or(errs...)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) { // the cause says more than the operations that it cut off
		err = context.Cause(ctx)
	}
	return min(int(next.Load()), n), err
}

// progressMonitor tracks whether unmeasured work gets anywhere.
type progressMonitor struct {
	stallTimeout time.Duration // see Config.StallTimeout
	completed    *atomic.Int64
	lastErr      atomic.Pointer[error] // the latest
}

// watch returns an error once no operation has been acknowledged for the stall time, or when ctx ends.
func (p *progressMonitor) watch(ctx context.Context, total int) error {
	ticker := time.NewTicker(p.stallTimeout / 10)
	defer ticker.Stop()
	completed := p.completed.Load()
	// Ticks count, not the clock: time in which this process was suspended is not the target's fault.
	for idle := 0; idle < 10; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
		idle++
		if now := p.completed.Load(); now != completed {
			completed = now
			idle = 0
		}
	}
	err := fmt.Errorf("no progress for %v after %d of %d keys", p.stallTimeout, completed, total)
	if failure := p.lastErr.Load(); failure != nil {
		err = fmt.Errorf("%w; the last error: %w", err, *failure)
	}
	return err
}

// withRetries returns a sender that repeats an operation unless its error is permanent: a target may fail now and then,
// and only the load counts that. It gives up after a second. But with a stall time, and once the target has
// acknowledged anything, it leaves that to watch, so that a long load survives an election.
func (p *progressMonitor) withRetries(sender Sender) Sender {
	return func(ctx context.Context, op *Op) Result {
		for begin, wait := time.Now(), time.Millisecond; ; wait = min(2*wait, 100*time.Millisecond) {
			r := sender(ctx, op)
			if r.Err == nil {
				p.completed.Add(1)
				return r
			}
			p.lastErr.Store(new(r.Err))
			watched := p.stallTimeout > 0 && p.completed.Load() > 0
			expired := !watched && time.Since(begin) > time.Second
			if expired || IsPermanent(r.Err) || timer.Sleep(ctx, wait) != nil {
				return r
			}
		}
	}
}
