package node

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
	"raftlab/kv/client"
	"raftlab/kv/internal/storage/storagetest"
)

func TestLeaderThatWaitsForAFrozenDisk(t *testing.T) {
	for _, loop := range []string{"blocking", "serial"} {
		t.Run(loop, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				var isFrozen atomic.Bool
				thawed := make(chan struct{})
				thaw := sync.OnceFunc(func() { close(thawed) })
				defer thaw()
				c := newVirtualCluster(t)
				configure := c.withSettings(t, "storage", StorageWAL, "raft-loop", loop)
				c.members = startCluster(t, 3, func(o *Options) {
					configure(o)
					id := o.Config.ID
					c.disks[id].BeforeOp = func(op storagetest.Op) error {
						if id == 1 && op.Kind == "sync" && isFrozen.Load() {
							<-thawed
						}
						return nil
					}
				})
				time.Sleep(time.Second)
				cl := c.newClient(t, 1, true)
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()

				isFrozen.Store(true)
				first := make(chan error, 1)
				go func() { first <- clientPut(ctx, cl) }()
				time.Sleep(500 * time.Millisecond)
				status, err := c.members[0].replica.Status(ctx)
				require.NoError(t, err)
				assert.GreaterOrEqual(t, time.Duration(status.AppendLatency), 400*time.Millisecond)

				// This put waits in the queue, until the node learns of its successor and forwards it.
				require.NoError(t, clientPut(ctx, cl))
				assert.Greater(t, c.members[0].Leader(), uint64(1))
				require.Error(t, <-first)
				require.NoError(t, ctx.Err(), "the node did not fail the first put itself")

				thaw()
				require.NoError(t, getOp(client.ReadFollower)(ctx, cl, 0))
			})
		})
	}
}

// The status of a node says why the leader does not hear from it, also if it used to be the leader.
func TestStatusShowsALoopThatWaits(t *testing.T) {
	for _, loop := range testutil.FewIfShort(t, []string{"async", "blocking", "serial", "early-apply"}) {
		for role, index := range map[string]int{"leader": 0, "follower": 1} {
			t.Run(loop+" "+role, func(t *testing.T) {
				testutil.InVirtualTime(t, func(t *testing.T) {
					c := startVirtualCluster(t, 3, "storage", StorageWAL, "raft-loop", loop)
					stalled := c.members[index]
					isWaiting := func() bool {
						return stalled.fetchStatus(t.Context(), t).GetCounters()["raft_loop_waiting"] != 0
					}
					stalled.disk.SetFaults(DiskFaults{Stall: true})
					_ = clientPut(t.Context(), c.newClient(t, 1, true)) // a stalled leader may fail it
					time.Sleep(2 * time.Second)
					assert.Equal(t, stalled.cfg.loop().Waits(), isWaiting())

					stalled.disk.SetFaults(DiskFaults{})
					time.Sleep(time.Second)
					assert.False(t, isWaiting())
				})
			})
		}
	}
}

// Eight writes arrive faster than the followers sync. The first waits for one fsync, and the last for eight.
func TestQueueOfASerialFollowerCountsAsDisk(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		const writes = 8
		c := newVirtualCluster(t)
		configure := c.withSettings(t, "storage", StorageWAL, "raft-loop", "serial", "batching", "none")
		c.members = startCluster(t, 3, func(o *Options) {
			configure(o)
			if o.Config.ID != 1 {
				o.Hardware.DiskDelay = diskFsync
			}
		})
		time.Sleep(time.Second)
		cl := c.newClient(t, 1, true)
		var puts sync.WaitGroup
		for range writes {
			puts.Go(func() { assert.NoError(t, clientPut(t.Context(), cl)) })
		}
		puts.Wait()
		synctest.Wait()

		stages := histogramsByName(c.members[0].Stages())
		assert.InEpsilon(t, writes*(writes+1)/2*diskFsync, stages["stage_disk_nanos"].GetSum(), 0.02)
		assert.Less(t, stages["stage_replication_nanos"].GetSum(), uint64(diskFsync))
	})
}

// The small writes always have a queue, and get every other fsync at least.
func TestSerialLoopStarvesNoPacedWrite(t *testing.T) {
	results := virtualLoad{
		settings: slowDisk + "raft-loop=serial batching=none chunking=paced chunk-size=1KiB",
		flows:    []flow{{op: putOp(16), clients: 8}, {op: putOp(4 << 10), clients: 1}},
		duration: time.Second,
	}.run(t)
	assert.Less(t, results[0].percentile(100), 20*diskFsync, "small writes")
	assert.Less(t, results[1].percentile(100), 30*diskFsync, "five chunks")
}

// A blocking loop takes one Ready per fsync, so append-count must not limit the entries to apply.
func TestAppendCountDoesNotSlowABlockingLoop(t *testing.T) {
	results := virtualLoad{
		settings: slowDisk + "raft-loop=blocking packing=entry append-count=1",
		flows:    []flow{{op: putOp(16), rate: 500}},
		duration: 500 * time.Millisecond,
	}.run(t)
	assert.Less(t, results[0].percentile(100), 5*diskFsync)
}
