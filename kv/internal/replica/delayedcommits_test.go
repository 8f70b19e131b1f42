package replica

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
)

// countMessages starts a cluster with ticks of a second, and counts some of its messages.
func countMessages(t *testing.T, these func(*raftpb.Message) bool) (*network, []*Replica, *atomic.Int64) {
	count := new(atomic.Int64)
	net, all := startReplicas(t, 3, func(c *Config) {
		c.Tick = time.Second
		send := c.Send
		c.Send = func(ms []*raftpb.Message) {
			for _, m := range ms {
				if these(m) {
					count.Add(1)
				}
			}
			send(ms)
		}
	})
	formCluster(t, all)
	return net, all, count
}

// In a series of writes, each append carries the commit of the one before. After the last
// write, followers learn of its commit soon, without waiting for a heartbeat.
func TestCommitIndexPiggybacksOnNextAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, all, empty := countMessages(t, func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgApp && len(m.GetEntries()) == 0 })
		time.Sleep(10 * time.Millisecond)
		empty.Store(0)
		var index uint64
		for range 100 {
			r, err := put(all[0], "key", "value")
			require.NoError(t, err)
			index = r.Index
			time.Sleep(commitDelay / 4)
		}
		n := empty.Load()
		assert.True(t, n <= 0, "%d appends without entries between 100 writes", n)
		time.Sleep(commitDelay)
		synctest.Wait()
		for _, r := range all {
			if applied := r.store.State().Index; applied != index {
				t.Errorf("node %d has applied %d, not %d", r.cfg.ID, applied, index)
			}
		}
	})
}

// An append with a commit index leaves after commitDelay, whatever else the node does meanwhile.
func TestDelayedCommitKeepsItsDeadline(t *testing.T) {
	c := &core{now: time.Now(), membershipState: membershipState{lastSentIndex: map[uint64]uint64{2: 5}}}
	due := c.now.Add(commitDelay)
	var d delayedCommits
	d.filter([]*raftpb.Message{{Type: raftpb.MsgApp.Enum(), To: new(uint64(2)), Index: new(uint64(5))}}, c)
	c.now = c.now.Add(commitDelay / 2)
	d.filter([]*raftpb.Message{{Type: raftpb.MsgHeartbeat.Enum(), To: new(uint64(3))}}, c)
	ms := d.takeDue(due)
	assert.Equal(t, 1, len(ms), "%d messages leave when they are due", len(ms))
}
