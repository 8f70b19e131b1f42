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
	"raftlab/kv/client"
)

// writers put rising values until they are stopped, each under its own key.
type writers struct {
	cluster *cluster.Cluster
	stop    context.CancelFunc
	running sync.WaitGroup

	acknowledged, attempted [4]atomic.Int64 // values
	total                   atomic.Int64
}

func startWriters(ctx context.Context, t *testing.T, c *cluster.Cluster) *writers {
	t.Helper()
	load, stop := context.WithCancel(ctx)
	w := &writers{cluster: c, stop: stop}
	cl := newClient(t, c)
	for i := range w.acknowledged {
		w.running.Go(func() {
			for value := int64(1); load.Err() == nil; value++ {
				w.attempted[i].Store(value)
				key := fmt.Append(nil, "writer", i)
				if _, err := cl.Put(load, key, fmt.Append(nil, value)); err != nil {
					_ = testutil.Sleep(load, 5*time.Millisecond) // there is no leader
					continue
				}
				w.acknowledged[i].Store(value)
				w.total.Add(1)
				if value%8 > 0 {
					continue
				}
				if got, err := cl.Get(load, key, client.ReadLinearizable); err == nil && string(got.GetValue()) != fmt.Sprint(value) {
					t.Errorf("writer %d wrote %d, then read %q", i, value, got.GetValue())
				}
			}
		})
	}
	t.Cleanup(w.end)
	w.more(t)
	return w
}

// more waits for another 100 acknowledged writes.
func (w *writers) more(t *testing.T) {
	t.Helper()
	want := w.total.Load() + 100
	testutil.Eventually(t, "100 more writes", func() bool { return w.total.Load() >= want })
}

func (w *writers) end() {
	w.stop()
	w.running.Wait()
}

// check stops the writers. Each key must have its last acknowledged value or a later attempted one,
// and all nodes the same state.
func (w *writers) check(ctx context.Context, t *testing.T) {
	t.Helper()
	w.end()
	cl := newClient(t, w.cluster)
	for i := range w.acknowledged {
		got, err := cl.Get(ctx, fmt.Append(nil, "writer", i), client.ReadLinearizable)
		value, _ := strconv.ParseInt(string(got.GetValue()), 10, 64)
		if least, most := w.acknowledged[i].Load(), w.attempted[i].Load(); err != nil || value < least || value > most {
			t.Errorf("writer %d: %q is there, %d was acknowledged, %d attempted, %v", i, got.GetValue(), least, most, err)
		}
	}
	sameState(ctx, t, w.cluster)
}
