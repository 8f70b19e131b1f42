package testbed

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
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
			require.Nil(t, d.observe(replicationOf(leaderStatus(1, [3]peerState{before, before, before}))))
			term := uint64(1)
			if tt.newTerm {
				term++
			}
			assert.Equal(t, tt.stalls, d.observe(replicationOf(leaderStatus(term, tt.peers))) != nil)
		})
	}
}

// A lower append-size is a remedy only if no entry can exceed the follower's limit of 1KiB.
func TestStallSuggestsAppendSize(t *testing.T) {
	const rejection = "grpc: received message larger than max (1076 vs. 1024)"
	for leaderLimit, want := range map[string]string{
		"1KiB": "exceed max-message-size=1KiB; set append-size=512, raise that limit",
		"4MiB": "exceed max-message-size=1KiB; raise that limit",
	} {
		var d stallDetector
		require.Nil(t, d.observe(replicationOf(leaderStatus(1, [3]peerState{}))))
		blocked := leaderStatus(1, [3]peerState{{dropped: 2}, {dropped: 2}})
		blocked.Config = map[string]string{"max-message-size": leaderLimit, "compression": "none"}
		blocked.Transport[1].Problem = "message too large: " + rejection + "; raise it"
		stall := d.observe(replicationOf(blocked))
		require.NotNil(t, stall)
		assert.ErrorContains(t, stall, want)
		assert.ErrorContains(t, stall, `"`+rejection+`"`)
	}
}
