package cluster_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"raftlab/bench/cluster"
	"raftlab/internal/testutil"
	"raftlab/internal/timer"
	"raftlab/kv/client"
)

// writers is a group of goroutines that write increasing values, each to its own key, until they
// are stopped.
type writers struct {
	cluster *cluster.Cluster
	cancel  context.CancelFunc
	running sync.WaitGroup

	acknowledged, attempted [4]atomic.Int64 // the latest value of each writer
	total                   atomic.Int64
}

func startWriters(ctx context.Context, t *testing.T, c *cluster.Cluster) *writers {
	t.Helper()
	load, stop := context.WithCancel(ctx)
	w := &writers{cluster: c, cancel: stop}
	cl := newClient(t, c)
	for i := range w.acknowledged {
		w.running.Go(func() {
			for value := int64(1); load.Err() == nil; value++ {
				w.attempted[i].Store(value)
				key := fmt.Append(nil, "writer", i)
				if _, err := cl.Put(load, key, fmt.Append(nil, value)); err != nil {
					_ = timer.Sleep(load, 5*time.Millisecond) // there is no leader
					continue
				}
				w.acknowledged[i].Store(value)
				w.total.Add(1)
				if value%8 > 0 {
					continue
				}
				got, err := cl.Get(load, key, client.ReadLinearizable)
				if err == nil && string(got.GetValue()) != fmt.Sprint(value) {
					t.Errorf("writer %d wrote %d, then read %q", i, value, got.GetValue())
				}
			}
		})
	}
	t.Cleanup(w.stopAndWait)
	w.waitForProgress(t)
	return w
}

// waitForProgress waits for another 100 acknowledged writes.
func (w *writers) waitForProgress(t *testing.T) {
	t.Helper()
	want := w.total.Load() + 100
	testutil.Eventually(t, "100 more writes", func() bool { return w.total.Load() >= want })
}

func (w *writers) stopAndWait() {
	w.cancel()
	w.running.Wait()
}

// verify stops the writers. It checks that each key has its last acknowledged value or a later
// attempted one, and that all nodes have the same state.
func (w *writers) verify(ctx context.Context, t *testing.T) {
	t.Helper()
	w.stopAndWait()
	cl := newClient(t, w.cluster)
	for i := range w.acknowledged {
		got, err := cl.Get(ctx, fmt.Append(nil, "writer", i), client.ReadLinearizable)
		value, _ := strconv.ParseInt(string(got.GetValue()), 10, 64)
		acknowledged := w.acknowledged[i].Load()
		attempted := w.attempted[i].Load()
		if err != nil || value < acknowledged || value > attempted {
			t.Errorf("writer %d: got %q, %v; want a value from %d to %d", i, got.GetValue(), err, acknowledged, attempted)
		}
	}
	waitForSameState(ctx, t, w.cluster)
}
