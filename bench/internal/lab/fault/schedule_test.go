package fault

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
)

// simulation is a script that runs in virtual time, on a cluster whose first leader is node 1.
type simulation struct {
	*Injector

	cluster   *cluster.Cluster
	endWindow context.CancelFunc
}

// simulate starts a script, and passes it to test in a bubble. The window lasts 10 s.
func simulate(t *testing.T, text string, test func(*testing.T, simulation)) {
	t.Helper()
	testutil.InVirtualTime(t, func(t *testing.T) {
		cfg := node.DefaultConfig()
		cfg.Storage = node.StorageWAL
		hardware := cluster.Hardware{LinkDelay: time.Millisecond}
		require.NoError(t, cfg.Set("failure-detector", "timeout"))
		c := clustertest.Start(t, cluster.Config{Topology: cluster.Simulated, Node: cfg, Hardware: hardware})
		require.NoError(t, c.TransferLeadership(t.Context(), 1))

		script, err := eventscript.Parse(text)
		require.NoError(t, err)
		s := &variant.Spec{Events: script}
		bed := newTestbed(c)
		bed.HasStatus = true
		require.NoError(t, Prepare(t.Context(), bed, s))
		window, endWindow := context.WithTimeout(t.Context(), 10*time.Second)
		inj := Start(window, window, time.Now(), bed, newMonitor(c), nil, nil, s)
		defer inj.Wait()
		defer endWindow()
		test(t, simulation{Injector: inj, cluster: c, endWindow: endWindow})
	})
}

// finish waits for the script, which must succeed, and returns its events.
func (s simulation) finish(t *testing.T) []results.Event {
	t.Helper()
	s.Wait()
	var trial results.Trial
	record(&trial, s.Injector)
	require.Empty(t, trial.Problem)
	return trial.Events
}

// timeOf returns the time in seconds of the first event whose description contains text.
func timeOf(t *testing.T, events []results.Event, text string) float64 {
	t.Helper()
	i := slices.IndexFunc(events, func(e results.Event) bool { return strings.Contains(e.Description, text) })
	require.GreaterOrEqual(t, i, 0, "no event %q in %+v", text, events)
	return events[i].OffsetS
}

// lookupTime is enough for a few requests to the nodes, in seconds of virtual time.
const lookupTime = 0.005

func TestNoEventDelaysAnother(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, tt := range map[string]struct {
		script  string
		want    map[string]float64 // seconds, by a part of the description
		mayPoll string             // an event that races with the one that it needs, and may be one poll late
	}{
		"a join waits for a commit": {
			script: "stall-disk leader at 0s for 300ms; join at 100ms; join at 110ms; slow 5 by 1ms at 150ms for 50ms",
			want:   map[string]float64{"stalled": 0, "increased": 0.15, "restored": 0.2, "resumed": 0.3},
		},
		"a transfer waits for its transferee": {
			script: "slow 1 by 100ms at 0s for 150ms; transfer-leadership at 100ms; stall-disk 3 at 110ms for 10ms",
			want:   map[string]float64{"asked": 0.1, "stalled": 0.11, "resumed": 0.12, "restored": 0.15},
		},
		"a fault and its restart wait for a leader": {
			script: "slow 3 by 1ms at 0s for 300ms; kill 1 at 100ms; kill leader at 110ms; restart killed at 120ms; " +
				"restart killed at 130ms; stall-disk follower at 140ms for 10ms",
			want: map[string]float64{"node 1 was restarted": 0.13, "stalled": 0.14, "resumed": 0.15, "restored": 0.3},
		},
		"a transfer waits for a leader": {
			script: "stall-disk 2 at 0s for 300ms; kill leader at 100ms; transfer-leadership at 200ms",
			want:   map[string]float64{"killed": 0.1, "resumed": 0.3},
		},
		"a node is killed with a stalled disk": {
			script: "stall-disk 2 at 0s for 300ms; transfer-leadership at 10ms; kill 2 at 100ms; restart killed at 100ms; " +
				"slow 2 by 1ms at 100ms for 50ms",
			want:    map[string]float64{"restarted": 0.1, "increased": 0.1},
			mayPoll: "increased",
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, tt.script, func(t *testing.T, s simulation) {
				events := s.finish(t)
				for text, want := range tt.want {
					got := timeOf(t, events, text)
					if text == tt.mayPoll && got > want+lookupTime {
						want += pollInterval.Seconds()
					}
					assert.InDelta(t, want, got, lookupTime, "%s in %+v", text, events)
				}
			})
		})
	}
}

// isPartitioned reports whether a node drops what it sends to a peer.
func (s simulation) isPartitioned(t *testing.T, from, to uint64) bool {
	t.Helper()
	st, err := s.cluster.Status(t.Context(), s.cluster.Node(from))
	require.NoError(t, err)
	for _, p := range st.GetTransport() {
		if p.GetId() == to {
			return strings.HasPrefix(p.GetProblem(), "partition")
		}
	}
	require.Failf(t, "unknown peer", "node %d has no link to node %d", from, to)
	return false
}

// A fault that has to wait for a leader records its true start, and keeps its length even if it now
// overlaps with the next fault of the same links.
func TestFaultThatWaitsForALeader(t *testing.T) {
	testutil.SkipIfShort(t)
	const script = "kill 1 at 0s; partition leader at 10ms for 4s; slow follower by 1ms at 4010ms for 10ms"
	simulate(t, script, func(t *testing.T, s simulation) {
		time.Sleep(4100 * time.Millisecond)
		assert.True(t, s.isPartitioned(t, 2, 3))
		assert.True(t, s.isPartitioned(t, 3, 2))
		events := s.finish(t)
		start := timeOf(t, events, "partitioned")
		assert.Greater(t, start, 0.5)
		late := slices.DeleteFunc(slices.Clone(events), func(e results.Event) bool { return e.LateS == 0 })
		require.Len(t, late, 1)
		assert.InDelta(t, start-0.01, late[0].LateS, 1e-9)
		assert.InDelta(t, 4.01, timeOf(t, events, "increased"), lookupTime)
		later := slices.DeleteFunc(events, func(e results.Event) bool { return e.OffsetS < 4.1 })
		assert.InDelta(t, start+4, timeOf(t, later, "restored"), lookupTime)
	})
}

func TestPartitionIncludesNodesThatStartDuringIt(t *testing.T) {
	const script = "partition 2 at 0s for 1s; kill 2 at 10ms; restart killed at 20ms; join at 30ms"
	simulate(t, script, func(t *testing.T, s simulation) {
		time.Sleep(900 * time.Millisecond)
		assert.True(t, s.isPartitioned(t, 2, 1))
		assert.True(t, s.isPartitioned(t, 4, 2))
		assert.Greater(t, timeOf(t, s.finish(t), "node 2 caught up"), 1.0)
		assert.False(t, s.isPartitioned(t, 2, 1))
	})
}

func TestFollowerPrefersAHealthyOne(t *testing.T) {
	for script, want := range testutil.OnlyIfShort(t, map[string]string{
		"partition follower at 0s for 20ms; kill follower at 10ms; restart killed at 30ms": "partition 2, kill 3, restart 3",
		"slow follower by 1ms at 0s for 20ms; kill follower at 0s":                         "slow 2, kill 3",
		"stall-disk 2 at 0s for 20ms; partition follower at 10ms for 20ms":                 "stall-disk 2, partition 3",
		"kill follower at 0s; reconnect at 10ms":                                           "kill 3, reconnect 2",
		"partition 2 at 0s for 10ms; kill follower at 11ms":                                "partition 2, kill 2",
		"partition 2 at 0s for 20ms; transfer-leadership at 0s; kill leader at 15ms":       "partition 2, kill 3",
		"join at 0s; kill 3 at 20ms; partition 2 at 20ms for 1s; kill follower at 30ms":    "kill 3, partition 2, kill 2",
	}, "partition follower at 0s for 20ms; kill follower at 10ms; restart killed at 30ms") {
		simulate(t, script, func(t *testing.T, s simulation) {
			time.Sleep(100 * time.Millisecond)
			s.endWindow()
			var got []string
			for _, e := range s.finish(t) {
				if e.Action != "" && e.Action != eventscript.ActionJoin && e.Action != eventscript.ActionTransferLeadership {
					got = append(got, fmt.Sprint(e.Action, " ", e.Node))
				}
			}
			assert.Equal(t, want, strings.Join(got, ", "), script)
		})
	}
}
