package fault

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// The traffic of a catch-up is the increase of one leader's counters for that node. Without them it
// is unknown, and not zero.
func TestCatchUpTraffic(t *testing.T) {
	status := func(term uint64, counters map[string]uint64) *clusterv1.StatusResponse {
		peers := []*clusterv1.PeerTransport{{Id: 2, Counters: map[string]uint64{"append_chunks_sent": 1000}}}
		if counters != nil {
			peers = append(peers, &clusterv1.PeerTransport{Id: 4, Counters: counters})
		}
		return &clusterv1.StatusResponse{Term: term, Transport: peers}
	}
	early := map[string]uint64{"append_chunks_sent": 3, "entry_resent_bytes": 10}
	late := map[string]uint64{"append_chunks_sent": 8, "entry_resent_bytes": 50}

	for name, tt := range map[string]struct {
		before, after *clusterv1.StatusResponse
		want          *results.CatchUpTraffic
	}{
		"join": {
			before: status(1, nil),
			after:  status(1, late),
			want:   &results.CatchUpTraffic{Messages: 8, ResentBytes: 50},
		},
		"restart": {
			before: status(1, early),
			after:  status(1, late),
			want:   &results.CatchUpTraffic{Messages: 5, ResentBytes: 40},
		},
		"another leader": {before: status(1, early), after: status(2, late)},
		"older build":    {before: status(1, nil), after: status(1, map[string]uint64{"messages_sent": 8})},
	} {
		var inj Injector
		inj.recordTraffic(trafficInStatus(tt.before, 4), trafficInStatus(tt.after, 4))
		var trial results.Trial
		inj.Record(&trial)
		assert.Equal(t, tt.want, trial.CatchUpTraffic, name)
	}
}

// A deposed leader has not caught up before it steps down, even if its own log is longer.
func TestRivalLeaderHasNotCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		store := cluster.Store{FindLeader: func(context.Context) (int, error) { return 1, nil }}
		bed := &testbed.Testbed{Nodes: cluster.Adopt([]string{"old", "new"}, nil, store)}
		bed.Observe = func(_ context.Context, n *cluster.Node) (*target.Observation, error) {
			return &target.Observation{IsLeader: n.ID == 2 || time.Since(start) < 8*time.Second, Applied: 100 / n.ID}, nil
		}
		inj := &Injector{bed: bed, recovery: t.Context()}
		inj.timeReturn(t.Context(), bed.Nodes.Node(1))
		inj.pollers.Wait()
		assert.InDelta(t, 8, inj.catchUpTime.duration.Seconds(), 0.5)
	})
}
