package runner

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// peerState is what a leader reports about one peer.
type peerState struct{ match, dropped, snapshot uint64 }

// leaderStatus returns the status of node 1, whose peers are the voters 2 and 3 and the learner 4.
func leaderStatus(term uint64, peers [3]peerState) *clusterv1.StatusResponse {
	st := &clusterv1.StatusResponse{Term: term, Membership: &kvv1.Membership{Voters: []uint64{1, 2, 3}}}
	for i, p := range peers {
		id := uint64(i) + 2
		st.Progress = append(st.Progress,
			&clusterv1.PeerProgress{Id: id, MatchIndex: p.match, PendingSnapshotIndex: p.snapshot})
		st.Transport = append(st.Transport, &clusterv1.PeerTransport{
			Id:       id,
			Counters: map[string]uint64{"messages_dropped_too_large": p.dropped, "receive_limit_bytes": 1024},
		})
	}
	return st
}

func TestStallDetector(t *testing.T) {
	before := peerState{match: 10, dropped: 5}
	blocked := peerState{match: 10, dropped: 7}
	for name, tt := range map[string]struct {
		peers         [3]peerState
		newTerm       bool
		needsAllPeers bool
		stalls        bool
	}{
		"both followers are blocked":     {peers: [3]peerState{blocked, blocked, before}, stalls: true},
		"slow, but nothing is dropped":   {peers: [3]peerState{before, before, before}, needsAllPeers: true},
		"a quorum remains":               {peers: [3]peerState{blocked, before, blocked}},
		"one follower makes progress":    {peers: [3]peerState{blocked, {match: 11, dropped: 9}, before}},
		"one follower was not retried":   {peers: [3]peerState{blocked, {match: 10, dropped: 6}, before}},
		"one follower gets a snapshot":   {peers: [3]peerState{blocked, {match: 10, dropped: 9, snapshot: 50}, before}},
		"the counters of another leader": {peers: [3]peerState{blocked, blocked, before}, newTerm: true},
		"the learner has to catch up": {
			peers:         [3]peerState{before, before, blocked},
			needsAllPeers: true,
			stalls:        true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := stallDetector{needsAllPeers: tt.needsAllPeers}
			require.Nil(t, d.observe(leaderStatus(1, [3]peerState{before, before, before})))
			term := uint64(1)
			if tt.newTerm {
				term++
			}
			assert.Equal(t, tt.stalls, d.observe(leaderStatus(term, tt.peers)) != nil)
		})
	}
}

func TestStallDoesNotEndSearch(t *testing.T) {
	b := testbed{runner: new(runner), system: targets.Lookup(results.TargetRaftkv)}
	b.variant.Settings.Node.Chunking = transport.ChunkingNone
	assert.True(t, b.endsAtStall())
	b.runner.SLO = new(results.SLO)
	assert.False(t, b.endsAtStall())
}

// A stall and a rejection end their variant long before its window would, and it is not tried again.
func TestLimitsEndVariant(t *testing.T) {
	testutil.SkipIfShort(t)
	run, _, err := tryExecute(t, `
fixed: {op: put, clients: 64, max-message-size: 8KiB, batching: linger, linger: 50ms}
vary: {chunking: [none], value-size: [4KiB, 16KiB]}
measure: {warmup: 0s, duration: 1h, repetitions: 3, profile-duration: 0s}`, nil)

	require.ErrorContains(t, err, "replication stalls")
	assert.Len(t, run.Trials, 2)
	assert.Equal(t, &results.Limit{Kind: results.LimitStalls, Bytes: 8 << 10}, run.LimitOf("v01"))
	rejection := run.LimitOf("v02")
	require.NotNil(t, rejection)
	assert.Equal(t, results.LimitRejectsValues, rejection.Kind)
	assert.InDelta(t, 8<<10-256, rejection.Bytes, 255)
}

// A learner joins with a backlog of four times the limit. The preload has too few clients to exceed
// that limit.
func TestCatchUpAboveLimit(t *testing.T) {
	testutil.SkipIfShort(t)
	const backlog = 256 << 10
	const source = `
metric: catch-up
fixed: {op: get, read: stale, rate: 200, clients: 4, keys: 64, value-size: 4KiB, max-message-size: 64KiB,
  election-ticks: 100, events: join at 1ms}
vary: {chunking: [%s]}
measure: {warmup: 0s, duration: %v, repetitions: 1, profile-duration: 0s}`

	// The stall ends the trial, however long it takes to appear.
	run, _, err := tryExecute(t, fmt.Sprintf(source, transport.ChunkingNone, time.Hour), nil)
	require.ErrorContains(t, err, "replication stalls")
	assert.Equal(t, &results.Limit{Kind: results.LimitStalls, Bytes: 64 << 10}, run.LimitOf("v01"))

	// The node has to join within the window, so a slow machine gets a longer one.
	catchUp := func(chunking string) *results.Trial {
		for window := 500 * time.Millisecond; ; window *= 4 {
			run, _, err := tryExecute(t, fmt.Sprintf(source, chunking, window), nil)
			require.NotNil(t, run, err)
			require.NotEmpty(t, run.Trials, err)
			trial := &run.Trials[len(run.Trials)-1]
			if trial.CatchUpTraffic != nil && trial.Oversized != nil {
				return trial
			}
			require.Less(t, window, 30*time.Second, "chunking=%s: %s", chunking, trial.Problem)
		}
	}
	reactive := catchUp(transport.ChunkingReactive)
	assert.Positive(t, reactive.CatchUpS)
	// The first probe may fit within the limit, depending on how the preload's puts were packed into
	// entries. Everything after it is rejected and sent again.
	const maxProbe = 64 << 10
	assert.GreaterOrEqual(t, reactive.CatchUpTraffic.ResentBytes, uint64(backlog-maxProbe))

	raft := catchUp(transport.ChunkingRaft)
	assert.Greater(t, raft.CatchUpTraffic.Messages, uint64(4))
	assert.Equal(t, &results.OversizedAppends{}, raft.Oversized)
	assert.Equal(t, &results.Join{Keys: 64, ValueBytes: backlog, Seconds: raft.CatchUpS}, raft.Join)
}
