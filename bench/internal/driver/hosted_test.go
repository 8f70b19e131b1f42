package driver

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/toystore"
	"raftlab/bench/target"
	"raftlab/internal/host"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
)

// startHosted starts three nodes in virtual time, with a WAL.
func startHosted(t *testing.T, system target.System, cfg cluster.Config) (*Servers, error) {
	t.Helper()
	cfg.Topology = cluster.Simulated
	cfg.Nodes = 3
	cfg.Node.Storage = node.StorageWAL
	cfg.DataRoot = t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := FromSystem(system).In(cfg.Topology).Start(ctx, StartConfig{Cluster: cfg, Settings: system.Settings})
	if err == nil {
		t.Cleanup(func() { assert.NoError(t, s.Cluster.Close()) })
	}
	return s, err
}

// A put of the toy takes two fsyncs and a round trip to the faster follower.
func TestHostedNodesHaveTheirHardware(t *testing.T) {
	const ms = time.Millisecond
	testutil.InVirtualTime(t, func(t *testing.T) {
		s, err := startHosted(t, toystore.System(), cluster.Config{
			Hardware: cluster.Hardware{LinkDelay: 10 * ms, DiskDelay: 5 * ms},
			PerNode:  map[string]string{"link-delay@3": "40ms", "disk-delay@2": "7ms", "client-delay@1": "100ms"},
		})
		require.NoError(t, err)
		c := s.Cluster
		assertPutTakes := func(want time.Duration) {
			t.Helper()
			time.Sleep(time.Second)
			start := time.Now()
			require.NoError(t, s.Direct.Put(t.Context(), []byte("k"), []byte("v")))
			assert.InDelta(t, want, time.Since(start), float64(ms))
		}
		assertPutTakes((200 + 5 + 20 + 7) * ms)
		require.NoError(t, c.SetDiskFaults(t.Context(), c.Node(1), node.DiskFaults{Delay: 50 * ms}))
		assertPutTakes((200 + 55 + 20 + 7) * ms)
		require.NoError(t, c.SetFaultsAround(t.Context(), c.Node(2), cluster.Faults{Partition: true}))
		assertPutTakes((200 + 55 + 80 + 5) * ms)

		o, err := s.Observe(t.Context(), c.Node(1))
		require.NoError(t, err)
		assert.True(t, o.IsLeader)
		assert.EqualValues(t, 3, o.Applied)
		assert.EqualValues(t, 3, o.Counters["wal_fsyncs"])
		_, err = c.Status(t.Context(), c.Node(1))
		assert.ErrorIs(t, err, cluster.ErrUnsupported, "only raftkv has that status")
		assert.Positive(t, o.Totals()[results.CounterWireBytes])

		require.NoError(t, c.Node(2).Kill())
		require.NoError(t, c.Node(3).Kill())
		_, err = c.Restart(t.Context(), 3)
		require.NoError(t, err)
		require.NoError(t, s.Direct.Put(t.Context(), nil, nil)) // makes the leader dial again
		assertPutTakes((200 + 55 + 80 + 5) * ms)
		leader, err := s.State(t.Context(), c.Node(1), true)
		require.NoError(t, err)
		restarted, err := s.State(t.Context(), c.Node(3), true)
		require.NoError(t, err)
		assert.Equal(t, leader, restarted)
		assert.ErrorIs(t, c.TransferLeadership(t.Context(), 3), cluster.ErrUnsupported)
	})
}

// The node that joins gets the log over a link with the usual bandwidth, and stays a learner when it restarts.
func TestHostedNodeJoins(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		system := toystore.System()
		start := system.StartNode
		system.StartNode = func(h *target.Host) (target.Node, error) {
			assert.Equal(t, h.ID == 4, h.Joins, "node %d", h.ID)
			assert.Len(t, h.Peers, max(3, h.ID), "node %d", h.ID)
			return start(h)
		}
		s, err := startHosted(t, system, cluster.Config{Hardware: cluster.Hardware{LinkBandwidth: 1e6}})
		require.NoError(t, err)
		c := s.Cluster
		appliedAfter := func(wait time.Duration) uint64 {
			time.Sleep(wait)
			o, err := s.Observe(t.Context(), c.Node(4))
			require.NoError(t, err)
			return o.Applied
		}
		require.NoError(t, s.Direct.Put(t.Context(), nil, make([]byte, 1e6)))
		_, err = c.AddLearner(t.Context())
		require.NoError(t, err)
		assert.Zero(t, appliedAfter(950*time.Millisecond))
		assert.EqualValues(t, 1, appliedAfter(100*time.Millisecond))

		for _, id := range []uint64{1, 4} {
			require.NoError(t, c.Node(id).Kill())
			_, err = c.Restart(t.Context(), id)
			require.NoError(t, err)
		}
		require.NoError(t, s.Direct.Put(t.Context(), nil, nil))
		assert.EqualValues(t, 2, appliedAfter(100*time.Millisecond))
	})
}

// scriptedJoiner treats a request to add a node like a put.
type scriptedJoiner struct{ target.Node }

func (n scriptedJoiner) AddLearner(ctx context.Context, _ int, _ string) error {
	return n.Put(ctx, nil, nil)
}

func TestJoinOutlastsErrorsAndADeposedLeader(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		busy := errors.New("busy")
		sc := script{failures: []error{busy}}
		s, err := startHosted(t, target.System{Name: "joiner", StartNode: func(h *target.Host) (target.Node, error) {
			if h.ID == 1 {
				return scriptedJoiner{cutOffLeader{scriptedNode{script: &sc, id: 1}}}, nil
			}
			return scriptedJoiner{scriptedNode{script: &sc, id: h.ID}}, nil
		}}, cluster.Config{})
		require.NoError(t, err)
		time.AfterFunc(time.Second, func() {
			sc.term.Store(2)
			sc.leader.Store(3)
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err = s.Cluster.AddLearner(ctx)
		require.NoError(t, err)
		assert.Equal(t, []int{3, 3}, sc.requests)

		sc.failures = slices.Repeat([]error{busy}, 1e4)
		ctx, cancel = context.WithTimeout(t.Context(), 1005*time.Millisecond)
		defer cancel()
		_, err = s.Cluster.AddLearner(ctx)
		assert.EqualError(t, err, "add node 5: busy")
	})
}

func TestJoinWithoutAJoinerFailsAtOnce(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		var sc script
		sc.leader.Store(1)
		s, err := startHosted(t, sc.system(nil), cluster.Config{})
		require.NoError(t, err)
		_, err = s.Cluster.AddLearner(t.Context())
		assert.ErrorIs(t, err, cluster.ErrUnsupported)
	})
}

// script decides what scripted nodes do, and records what they were asked.
type script struct {
	leader   atomic.Int64
	term     atomic.Uint64
	stopTime time.Duration

	mu       sync.Mutex
	failures []error // of the next requests
	requests []int   // the IDs of the nodes that got them
	running  int
}

type scriptedNode struct {
	*script

	id int
}

func (s *script) system(onStart func(*target.Host) error) target.System {
	return target.System{Name: "scripted", StartNode: func(h *target.Host) (target.Node, error) {
		if onStart != nil {
			if err := onStart(h); err != nil {
				return nil, err
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.running++
		return scriptedNode{script: s, id: h.ID}, nil
	}}
}

func (n scriptedNode) Put(context.Context, []byte, []byte) (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.requests = append(n.requests, n.id)
	if len(n.failures) > 0 {
		err, n.failures = n.failures[0], n.failures[1:]
	}
	return err
}

func (n scriptedNode) Get(ctx context.Context, _ []byte) ([]byte, bool, error) {
	return nil, false, n.Put(ctx, nil, nil)
}

func (n scriptedNode) Status() target.Status {
	return target.Status{IsLeader: n.leader.Load() == int64(n.id), Term: n.term.Load()}
}

func (n scriptedNode) Stop() {
	time.Sleep(n.stopTime)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.running--
}

func TestDirectClientFollowsTheLeader(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		var sc script
		sc.leader.Store(3)
		s, err := startHosted(t, sc.system(nil), cluster.Config{})
		require.NoError(t, err)
		assert.Nil(t, s.State, "the nodes have no hash")
		put := func() error { return s.Direct.Put(t.Context(), nil, nil) }
		require.NoError(t, put())

		sc.leader.Store(2) // node 3 would still accept a put, as a follower that forwards does
		time.Sleep(libraryStatusInterval)
		require.NoError(t, put())

		require.NoError(t, s.Cluster.Node(2).Kill())
		time.AfterFunc(time.Second, func() { sc.leader.Store(1) })
		require.NoError(t, put())
		assert.Equal(t, []int{3, 2, 1}, sc.requests)

		sc.leader.Store(0)
		time.Sleep(libraryStatusInterval)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.ErrorIs(t, s.Direct.Put(ctx, nil, nil), context.DeadlineExceeded)
	})
}

// cutOffLeader still believes that it leads in the first term, and completes no put.
type cutOffLeader struct{ scriptedNode }

func (cutOffLeader) Status() target.Status { return target.Status{IsLeader: true, Term: 1} }

func (cutOffLeader) Put(ctx context.Context, _, _ []byte) error {
	<-ctx.Done()
	return ctx.Err()
}

// resigningLeader steps down at a given time, and still holds its puts.
type resigningLeader struct {
	cutOffLeader

	stepsDown time.Time
}

func (n resigningLeader) Status() target.Status {
	return target.Status{IsLeader: time.Now().Before(n.stepsDown), Term: 1}
}

func TestDirectClientLeavesADeposedLeader(t *testing.T) {
	t.Run("that still leads", func(t *testing.T) { testLeavesADeposedLeader(t, time.Hour) })
	t.Run("that has stepped down", func(t *testing.T) { testLeavesADeposedLeader(t, 500*time.Millisecond) })
}

func testLeavesADeposedLeader(t *testing.T, tenure time.Duration) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		var sc script
		system := sc.system(nil)
		start := system.StartNode
		system.StartNode = func(h *target.Host) (target.Node, error) {
			if h.ID == 1 {
				node := cutOffLeader{scriptedNode{script: &sc, id: 1}}
				return resigningLeader{cutOffLeader: node, stepsDown: time.Now().Add(tenure)}, nil
			}
			return start(h)
		}
		s, err := startHosted(t, system, cluster.Config{})
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		time.AfterFunc(time.Second, func() {
			sc.term.Store(2)
			sc.leader.Store(3)
		})
		require.ErrorIs(t, s.Direct.Put(ctx, nil, nil), host.ErrAbandoned)
		require.NoError(t, s.Direct.Put(ctx, nil, nil))

		sc.failures = []error{errors.New("busy")} // makes the client try node 1 again
		require.Error(t, s.Direct.Put(ctx, nil, nil))
		require.NoError(t, s.Direct.Put(ctx, nil, nil))
		assert.Equal(t, []int{3, 3, 3}, sc.requests)
	})
}

// The lab would otherwise miss an election that the leader wins again.
func TestTermsCountAsElections(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		var sc script
		sc.leader.Store(1)
		s, err := startHosted(t, sc.system(nil), cluster.Config{})
		require.NoError(t, err)
		electionsOf := func(id uint64) uint64 {
			o, err := s.Observe(t.Context(), s.Cluster.Node(id))
			require.NoError(t, err)
			return o.Counters[results.CounterElections]
		}
		assert.EqualValues(t, 1, electionsOf(1))
		sc.term.Store(5)
		assert.EqualValues(t, 2, electionsOf(1))
		assert.Zero(t, electionsOf(2))
	})
}

// A put that is repeated could be applied twice, with another one in between.
func TestDirectClientRepeatsOnlyGets(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		var sc script
		sc.leader.Store(1)
		s, err := startHosted(t, sc.system(nil), cluster.Config{})
		require.NoError(t, err)
		deposed, tooLarge := errors.New("leadership lost"), target.Permanent(errors.New("too large"))

		sc.failures = []error{deposed}
		require.ErrorIs(t, s.Direct.Put(t.Context(), nil, nil), deposed)
		sc.failures = []error{deposed, deposed, tooLarge}
		_, _, err = s.Direct.Get(t.Context(), nil)
		require.ErrorIs(t, err, tooLarge)
		assert.Equal(t, []int{1, 1, 1, 1}, sc.requests)
	})
}

// slowNode takes a second for each request.
type slowNode struct{ scriptedNode }

func (n slowNode) Put(ctx context.Context, key, value []byte) error {
	defer time.Sleep(time.Second)
	return n.scriptedNode.Put(ctx, key, value)
}

// The leader may have replicated the put before it was killed.
func TestDirectClientDoesNotRepeatAPutAfterAKill(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		var sc script
		sc.leader.Store(1)
		s, err := startHosted(t, target.System{Name: "slow", StartNode: func(h *target.Host) (target.Node, error) {
			return slowNode{scriptedNode{script: &sc, id: h.ID}}, nil
		}}, cluster.Config{})
		require.NoError(t, err)
		time.AfterFunc(time.Second/2, func() {
			assert.NoError(t, s.Cluster.Node(1).Kill())
			sc.leader.Store(2)
		})
		assert.ErrorIs(t, s.Direct.Put(t.Context(), nil, nil), host.ErrReset)
		time.Sleep(time.Minute)
		sc.mu.Lock() // nothing has waited for the killed node
		defer sc.mu.Unlock()
		assert.Equal(t, []int{1}, sc.requests)
	})
}

func TestRestartKeepsSavedAndDir(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		sc := script{stopTime: time.Second}
		sc.leader.Store(1)
		restarts := 0
		s, err := startHosted(t, sc.system(func(h *target.Host) error {
			file := filepath.Join(h.Dir, "log")
			if h.Saved == nil {
				assert.NoFileExists(t, file)
				h.Saved = h.ID
				return os.WriteFile(file, nil, 0o600)
			}
			restarts++
			assert.Equal(t, h.ID, h.Saved)
			assert.FileExists(t, file)
			assert.Equal(t, 2, sc.running, "the previous node must have stopped")
			return nil
		}), cluster.Config{})
		require.NoError(t, err)
		for range 2 {
			require.NoError(t, s.Cluster.Node(2).Kill())
			_, err = s.Cluster.Restart(t.Context(), 2)
			require.NoError(t, err)
		}
		assert.Equal(t, 2, restarts)
		require.NoError(t, s.Cluster.Close())
		assert.Zero(t, sc.running)
	})
}

func TestHostedNodesFailToStart(t *testing.T) {
	for want, onStart := range map[string]func(*target.Host) error{
		"no node reported that it leads": nil,
		"node 2 did not start: bad option": func(h *target.Host) error {
			if h.ID == 2 {
				return errors.New("bad option")
			}
			return nil
		},
	} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			var sc script
			_, err := startHosted(t, sc.system(onStart), cluster.Config{})
			require.ErrorContains(t, err, want)
			assert.True(t, load.IsPermanent(err))
			assert.Zero(t, sc.running)
		})
	}
}

func TestSupportDependsOnTheTopology(t *testing.T) {
	system := toystore.System()
	assert.Equal(t, []string{cluster.Simulated, cluster.InProcess}, FromSystem(system).Topologies)

	system.Program = &target.Program{Executable: "toy"}
	both := FromSystem(system)
	for topology, isHosted := range map[string]bool{
		cluster.MultiProcess: false, cluster.Simulated: true, cluster.InProcess: true,
	} {
		d := both.In(topology)
		assert.Contains(t, d.Topologies, topology)
		assert.Equal(t, isHosted, d.Kind == Hosted, topology)
	}
}

func TestHostedNodesServeNoStaleGets(t *testing.T) {
	_, err := FromSystem(toystore.System()).NewClient(Options{
		Endpoints: []string{"127.1.0.1:7000"}, Direct: new(directClient), Read: "stale",
	})
	assert.ErrorContains(t, err, "all gets go to the leader")
}
