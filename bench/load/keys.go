package load

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/transport/timer"
)

// Write puts or removes the keys in order, with random values, by cfg.Clients clients as fast as the target takes them.
// It begins no further key after the time limit, if there is one, and returns how many it has written, or an error that
// repeating didn't help.
func Write(ctx context.Context, cfg Config, target Target, kind Kind, limit time.Duration) (written int, err error) {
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
	return each(ctx, cfg.Clients, target, cfg.Keys, must, limit, func(ctx context.Context, client, key int, s Sender) error {
		return persist(ctx, s, workloads[client].set(kind, key)).Err
	})
}

// afterLoad is the number of the first client that reads back: higher than any client of a load.
const afterLoad = 1_000_000

// Reading is a key as ReadBack found it.
type Reading struct {
	Key int
	Access
}

// ReadBack reads the first must keys, at least one, and the others until the time limit, by cfg.Clients
// clients. It returns the keys read, and the first error that repeating didn't help. Times in the readings count from since.
func ReadBack(
	ctx context.Context, cfg Config, target Target, keys []int, must int, limit time.Duration, since time.Time,
) ([]Reading, error) {
	readings := make([][]Reading, cfg.Clients)
	_, err := each(ctx, cfg.Clients, target, len(keys), max(must, 1), limit, func(ctx context.Context, client, i int, s Sender) error {
		a := Access{Client: afterLoad + client, Kind: Get, Call: time.Since(since)}
		got := persist(ctx, s, &Op{Kind: Get, Key: cfg.AppendKey(nil, keys[i]), ReadBack: true})
		if got.Err != nil {
			return got.Err
		}
		a.Return, a.Revision, a.Found = time.Since(since), got.ModRevision, got.Found
		if len(got.Value) > 0 {
			a.Value = HashValue(got.Value)
		}
		readings[client] = append(readings[client], Reading{keys[i], a})
		return nil
	})
	return slices.Concat(readings...), err
}

// each calls do for the numbers from 0 to before n, by some clients. After the time limit it only begins those below must.
// An error ends its client: the others may still find a lost write. It returns how many it has begun.
func each(
	ctx context.Context, clients int, target Target, n, must int, limit time.Duration,
	do func(ctx context.Context, client, i int, s Sender) error,
) (begun int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	senders, err := connect(ctx, target, clients)
	if err != nil {
		return 0, err
	}
	begin, next, errs := time.Now(), atomic.Int64{}, make([]error, clients)
	var wg sync.WaitGroup
	for client, s := range senders {
		wg.Go(func() {
			for errs[client] == nil && (int(next.Load()) < must || time.Since(begin) < limit) {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				errs[client] = do(ctx, client, i, s)
			}
		})
	}
	wg.Wait()
	return min(int(next.Load()), n), cmp.Or(errs...)
}

// persist repeats a failed operation for a second: a target may fail now and then, and only the load counts that.
func persist(ctx context.Context, sender Sender, op *Op) Result {
	for begin, wait := time.Now(), time.Millisecond; ; wait = min(2*wait, 100*time.Millisecond) {
		r := sender(ctx, op)
		if r.Err == nil || time.Since(begin) > time.Second || timer.Sleep(ctx, wait) != nil {
			return r
		}
	}
}
