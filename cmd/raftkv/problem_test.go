package main

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/clienttest"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func TestStatusNamesBrokenLinks(t *testing.T) {
	const line = "node 2: its link to node 3 at c:2 is broken: timeout"
	for name, test := range map[string]struct {
		counters map[string]uint64
		isNamed  bool
	}{
		"is still being dialed":             {counters: map[string]uint64{"connected": 0}, isNamed: true},
		"drops large packets":               {counters: map[string]uint64{"connected": 1, "link_broken": 1}, isNamed: true},
		"a former leader's failed snapshot": {counters: map[string]uint64{"connected": 1}},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := clienttest.Start(t, 3)
			cluster.Node(2).Transport = []*clusterv1.PeerTransport{
				{Id: 3, PeerAddress: "c:2", Problem: "timeout", Counters: test.counters},
			}
			args := []string{"cluster", "status", "--endpoints", cluster.Node(1).Address}
			text := raftkv(t.Context(), "", args...).stdout
			var fields map[string]json.RawMessage
			require.NoError(t, json.Unmarshal([]byte(raftkv(t.Context(), "", append(args, "-o", "json")...).stdout), &fields))
			assert.JSONEq(t, `"1"`, string(fields["node_id"]))
			if test.isNamed {
				assert.Contains(t, text, "! "+line+"\n")
				assert.JSONEq(t, `[{"node_id":"2","peer_id":"3","description":"`+line+`"}]`, string(fields["problems"]))
			} else {
				assert.NotContains(t, text, "!")
				assert.JSONEq(t, `[]`, string(fields["problems"]))
			}
		})
	}
}

// Each link is one alert, also the leader's. Links to a learner (4) or a stopped voter (5) are none.
func TestWatchReportsEachLink(t *testing.T) {
	cutFrom := func(ids ...uint64) (peers []*clusterv1.PeerTransport) {
		for _, id := range ids {
			peers = append(peers, &clusterv1.PeerTransport{Id: id, PeerAddress: "a:2", Problem: "timeout"})
		}
		return peers
	}
	leader := &clusterv1.StatusResponse{
		NodeId: 1, Membership: &kvv1.Membership{Voters: []uint64{1, 2, 3, 5}}, Transport: cutFrom(2),
	}
	running := statuses{1: leader, 2: {Transport: cutFrom(1, 3, 4, 5)}, 3: {}, 4: {Transport: cutFrom(2)}}
	assert.Equal(t, alerts{
		"resolved: node 1: its link to node 2 is broken": "! node 1: its link to node 2 at a:2 is broken: timeout",
		"resolved: node 2: its link to node 1 is broken": "! node 2: its link to node 1 at a:2 is broken: timeout",
		"resolved: node 2: its link to node 3 is broken": "! node 2: its link to node 3 at a:2 is broken: timeout",
	}, newWatcher().currentAlerts(leader, running, nil))
}

// A cluster must not look healthy only because this host can't ask one of its voters.
func TestStatusNamesUncheckedVoter(t *testing.T) {
	leader := &clusterv1.StatusResponse{
		NodeId:     1,
		Membership: &kvv1.Membership{Voters: []uint64{1, 2}},
		Progress:   []*clusterv1.PeerProgress{{Id: 2, RecentActive: true}},
		Transport:  []*clusterv1.PeerTransport{{Id: 2}},
	}
	problems := peerProblems(leader, statuses{1: leader})
	require.Len(t, problems, 1)
	assert.Contains(t, problems[0].description, "node 2: its links were not checked")
}

// A loop that waits responds to no heartbeat, although the network works. A broken link is still named.
func TestStatusBlamesTheDiskOfALoopThatWaits(t *testing.T) {
	const waits = "node 2: does not respond to the leader, because raft-loop=serial waits for its disk"
	for name, test := range map[string]struct {
		isActive           bool
		waiting, connected uint64
		want               string
	}{
		"waiting":            {waiting: 1, connected: 1, want: waits},
		"between two fsyncs": {isActive: true, waiting: 1, connected: 1},
		"not waiting":        {connected: 1, want: "node 2: no response. It is running, so check that the other nodes"},
		"also disconnected":  {waiting: 1, want: "node 1: its link to node 2 at a:2 is broken"},
	} {
		t.Run(name, func(t *testing.T) {
			leader := &clusterv1.StatusResponse{
				NodeId:     1,
				Membership: &kvv1.Membership{Voters: []uint64{1, 2}},
				Progress:   []*clusterv1.PeerProgress{{Id: 2, RecentActive: test.isActive}},
				Transport: []*clusterv1.PeerTransport{
					{Id: 2, PeerAddress: "a:2", Counters: map[string]uint64{"connected": test.connected}},
				},
			}
			problems := peerProblems(leader, statuses{1: leader, 2: {
				Counters: map[string]uint64{"raft_loop_waiting": test.waiting},
				Config:   map[string]string{"raft-loop": "serial"},
			}})
			if test.want == "" {
				assert.Empty(t, problems)
				return
			}
			require.Len(t, problems, 1)
			assert.Contains(t, problems[0].description, test.want)
		})
	}
}
