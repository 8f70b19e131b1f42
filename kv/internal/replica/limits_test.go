package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Reports recommend raising a limit by these counters, so each must count only when its limit binds.
func TestBatchLimitCounters(t *testing.T) {
	const linger = time.Second
	type reached struct{ count, size, linger uint64 }
	writeSize := newPut("k", nil, nil).size
	for name, tt := range map[string]struct {
		strategy string
		count    int // batch-count
		size     int // batch-size, in writes
		writes   int
		want     reached
	}{
		"below the limits":     {strategy: BatchGreedy, count: 3, size: 3, writes: 2},
		"exactly batch-count":  {strategy: BatchGreedy, count: 2, size: 9, writes: 2},
		"above batch-count":    {strategy: BatchGreedy, count: 2, size: 9, writes: 3, want: reached{count: 1}},
		"above batch-size":     {strategy: BatchGreedy, count: 9, size: 2, writes: 3, want: reached{size: 1}},
		"full while lingering": {strategy: BatchLinger, count: 2, size: 9, writes: 2, want: reached{count: 1}},
		"lingers in vain":      {strategy: BatchLinger, count: 3, size: 3, writes: 2, want: reached{linger: 1}},
	} {
		env := bootstrappedCluster(t, 1)
		n := env.nodes[0]
		n.setBatching(Batching{Strategy: tt.strategy, MaxCount: tt.count, MaxBytes: tt.size * writeSize, Linger: linger})
		n.core.Enqueue(slices.Repeat([]Write{newPut("k", nil, make(chanWaiter, tt.writes))}, tt.writes), n.time())
		n.runUntilIdle()
		env.now = env.now.Add(2 * linger)
		n.runUntilIdle()
		c := n.core.counters
		assert.Equal(t, tt.want, reached{count: c.BatchCountReached, size: c.BatchSizeReached, linger: c.LingerReached}, name)
	}
}

// With a longer linger, the batch would have been the same.
func TestBatchThatFillsUpAtTheEndDoesNotCountAgainstLinger(t *testing.T) {
	env := bootstrappedCluster(t, 1)
	n := env.nodes[0]
	n.setBatching(Batching{Strategy: BatchLinger, MaxCount: 2, MaxBytes: 1 << 20, Linger: time.Millisecond})
	n.propose(2)
	env.now = env.now.Add(time.Second)
	n.runUntilIdle()
	assert.Zero(t, n.core.counters.LingerReached)
}

// flowLimits says which limits of flow control have been counted.
type flowLimits struct{ appendCount, appendSize, inflightMessages, inflightBytes bool }

func flowLimitsOf(c *core) flowLimits {
	return flowLimits{
		appendCount:      c.counters.AppendCountReached > 0,
		appendSize:       c.counters.AppendSizeReached > 0,
		inflightMessages: c.counters.InflightMessagesReached > 0,
		inflightBytes:    c.counters.InflightBytesReached > 0,
	}
}

// The leader proposes writes of about 100 bytes one by one, and only then gets the first response.
func TestFlowLimitCounters(t *testing.T) {
	for name, tt := range map[string]struct {
		limit  func(*Config)
		writes int
		want   flowLimits
	}{
		"appends that are full but hold nothing back": {
			limit:  func(c *Config) { c.AppendCount, c.AppendSize, c.InflightBytes = 1, 1, 1<<20 },
			writes: 3,
		},
		"exactly inflight-messages": {limit: func(c *Config) { c.InflightMsgs = 3 }, writes: 3},
		"inflight-messages": {
			limit:  func(c *Config) { c.InflightMsgs, c.InflightBytes = 2, 1<<20 },
			writes: 5,
			want:   flowLimits{inflightMessages: true},
		},
		"inflight-bytes": {
			limit:  func(c *Config) { c.AppendSize, c.InflightBytes = 1000, 1000 },
			writes: 12,
			want:   flowLimits{inflightBytes: true},
		},
		"append-count": {
			limit:  func(c *Config) { c.InflightMsgs, c.AppendCount = 1, 2 },
			writes: 6,
			want:   flowLimits{appendCount: true, inflightMessages: true},
		},
		"append-size": {
			limit:  func(c *Config) { c.InflightMsgs, c.AppendSize = 1, 300 },
			writes: 6,
			want:   flowLimits{appendSize: true, inflightMessages: true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			env := newTestCluster(t, 3, 10, 1)
			leader := env.nodes[0]
			cfg := testConfig(1)
			cfg.Send = leader.send
			tt.limit(&cfg)
			leader.manualReplica = newManualReplica(t, cfg, leader.log, leader.store, leader.time)
			env.form()
			env.settle()
			leader.core.counters = Counters{}

			results := make(chanWaiter, tt.writes)
			for range tt.writes {
				leader.core.Enqueue([]Write{newPut("k", make([]byte, 100), results)}, leader.time())
				leader.runUntilIdle()
			}
			env.runWithoutTicks(nil)
			require.Len(t, results, tt.writes)
			assert.Equal(t, tt.want, flowLimitsOf(leader.core))
		})
	}
}

// Each proposal gets an append of its own, however much room the previous one had.
func TestSeveralProposalsAtOnceReachNoLimit(t *testing.T) {
	leader := formedCluster(t, 3).nodes[0]
	leader.core.counters = Counters{}
	leader.core.cfg.AppendSize = 1 << 20
	leader.setBatching(Batching{Strategy: noBatching.Name})
	leader.propose(3)
	leader.advance()
	assert.Zero(t, flowLimitsOf(leader.core))
}

// Neither follower has been sent the newest entry, but only the first is at its limits.
func TestLimitCountsIfItHoldsBackAnyFollowerOfTheQuorum(t *testing.T) {
	c := &core{cfg: Config{InflightMsgs: 1, InflightBytes: 100}}
	c.membership = &kvv1.Membership{Voters: []uint64{1, 2, 3}}
	c.flow = flowMonitor{lastIndex: 9, followers: map[uint64]*followerFlow{
		2: {inFlight: []sentAppend{{bytes: 100}}, bytes: 100},
		3: {},
	}}
	c.countDelayedCommit()
	assert.Equal(t, flowLimits{inflightMessages: true, inflightBytes: true}, flowLimitsOf(c))
}

// The pace of a follower decides whether a leadership transfer goes on.
func TestOnlyAcknowledgedAppendsCountTowardThePace(t *testing.T) {
	f := &followerFlow{inFlight: []sentAppend{{lastIndex: 1, bytes: 10}, {lastIndex: 2, bytes: 20}}, bytes: 30}
	flow := flowMonitor{followers: map[uint64]*followerFlow{2: f}}
	flow.recordResponse(&raftpb.Message{From: new(uint64(2)), Index: new(uint64(2)), Reject: new(true)})
	assert.Zero(t, f.ackedBytes[0], "after a rejection")
	flow.recordResponse(&raftpb.Message{From: new(uint64(2)), Index: new(uint64(1))})
	assert.EqualValues(t, 10, f.ackedBytes[0], "after the first acknowledgment")
}

// Raft carries the context of a ReadIndex round in an entry.
func TestReadOfAFollowerIsNoAppend(t *testing.T) {
	env := formedCluster(t, 3)
	leader, follower := env.nodes[0], env.nodes[1]
	last := leader.core.flow.followers[follower.id].last
	read := new(readResult)
	follower.core.Read(read, 0)
	env.settle()
	require.Equal(t, readResult{calls: 1}, *read)
	assert.Zero(t, follower.Histograms().EntriesPerMessage.Snapshot().Count())
	assert.Equal(t, last, leader.core.flow.followers[follower.id].last)
}
