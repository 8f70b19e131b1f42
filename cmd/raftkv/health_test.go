package main

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/clienttest"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func TestStatusExitCode(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		cluster := clienttest.Start(t, 1)
		args := []string{"cluster", "status", "-o", format, "--endpoints", cluster.Node(1).Address}
		assert.Equal(t, exitOK, raftkv(t.Context(), "", args...).code, format)

		cluster.SetLeader(0)
		got := raftkv(t.Context(), "", args...)
		assert.Equal(t, exitFailure, got.code, format)
		assert.Contains(t, got.stdout, cluster.Node(1).Address)
		assert.Equal(t, "raftkv: the cluster has no leader\n", got.stderr)
	}
}

// Node 1 leads, and node 2 lags. No fault of node 2 counts if it is a learner.
func TestCheckHealth(t *testing.T) {
	catchUp := func(s statuses) {
		s[1].Progress[0].MatchIndex = s[1].GetLogLastIndex()
		s[2].LogLastIndex = s[1].GetLogLastIndex()
	}
	for name, test := range map[string]struct {
		change func(statuses)
		want   cause
	}{
		"only lagging":    {change: func(statuses) {}},
		"slow disk":       {change: func(s statuses) { s[2].Counters["append_nanos"] = 2e8 }},
		"overloaded":      {change: func(s statuses) { s[2].Counters["admission_rejecting"] = 1 }},
		"rejects writes":  {change: func(s statuses) { s[2].WriteRejection = "full" }},
		"stalled disk":    {change: func(s statuses) { s[2].Counters["append_nanos"] = 2e9 }, want: causeDiskSlow},
		"dead or frozen":  {change: func(s statuses) { delete(s, 2) }, want: causeUnreachable},
		"silent":          {change: func(s statuses) { s[1].Progress[0].RecentActive = false }, want: causePeerInactive},
		"cannot follow":   {change: func(s statuses) { s[2].Problem = "no room" }, want: causeRole},
		"oversized entry": {change: func(s statuses) { s[1].Transport[0].Problem = "too large" }, want: causePeerStalled},
		"needs a snapshot": {
			change: func(s statuses) { s[1].Progress[0].PendingSnapshotIndex = 900 },
			want:   causeNeedsSnapshot,
		},
		"broken link": {
			change: func(s statuses) { s[2].Transport = []*clusterv1.PeerTransport{{Id: 1}} },
			want:   "its link to node 1 is broken",
		},
		"past problems": {change: func(s statuses) {
			catchUp(s)
			s[1].Transport[0].Problem = "snapshot: timeout"
			s[2].Problem = "gave up leadership"
		}},
		"lost entries": {want: causeRole, change: func(s statuses) {
			catchUp(s)
			s[2].LogLastIndex = 1
			s[2].Problem = "lost entries"
		}},
	} {
		t.Run(name, func(t *testing.T) {
			leader := &clusterv1.StatusResponse{
				NodeId: 1, LeaderId: 1, CommitIndex: 900, LogLastIndex: 1000,
				Progress:  []*clusterv1.PeerProgress{{Id: 2, MatchIndex: 100, RecentActive: true}},
				Transport: []*clusterv1.PeerTransport{{Id: 2, Counters: map[string]uint64{"connected": 1}}},
			}
			running := statuses{1: leader, 2: {NodeId: 2, LogLastIndex: 100, Counters: map[string]uint64{}}}
			test.change(running)
			check := func(members *kvv1.Membership) error {
				leader.Membership = members
				return checkHealth(leader, running, slices.Concat(nodeProblems(running[2]), peerProblems(leader, running)))
			}

			assert.NoError(t, check(&kvv1.Membership{Voters: []uint64{1}, Learners: []uint64{2}}))
			if err := check(&kvv1.Membership{Voters: []uint64{1, 2}}); test.want == "" {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, "(node 2: "+string(test.want)+")")
			}
		})
	}
}

func TestCheckHealthAfterLeaderSteppedDown(t *testing.T) {
	follower := &clusterv1.StatusResponse{NodeId: 2, LeaderId: 1}
	assert.ErrorContains(t, checkHealth(follower, statuses{1: {NodeId: 1}, 2: follower}, nil), "no leader")
}
