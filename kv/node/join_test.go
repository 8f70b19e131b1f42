package node

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/host"
	"raftlab/internal/testutil"
	"raftlab/kv/internal/replica"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// fakeNetwork maps the addresses that nodes advertise to their actual listeners.
type fakeNetwork struct{ listeners sync.Map }

// join returns an option that makes a node advertise address and use the given join setting. As
// behind many NAT routers, the node can't reach its own address.
func (w *fakeNetwork) join(t *testing.T, address, join string) func(*Options) {
	return func(o *Options) {
		l := testutil.Listen(t)
		w.listeners.Store(address, l.Addr().String())
		o.ClientListener = l
		o.Config.Advertise = address
		o.Config.Join = join
		o.ClientDial = func(ctx context.Context, to string) (net.Conn, error) {
			there, ok := w.listeners.Load(to)
			if !ok || to == address {
				return nil, &net.AddrError{Err: "no such node", Addr: to}
			}
			return new(net.Dialer).DialContext(ctx, "tcp", there.(string))
		}
	}
}

// Nodes with the same initial members, in any order, form one cluster in which all of them vote. A
// node that loses its data returns under a new ID and replaces its former self, even if it
// bootstrapped the cluster.
func TestJoin(t *testing.T) {
	addresses := []string{"127.0.0.11:1", "127.0.0.12:1", "127.0.0.13:1"}
	orders := map[string]string{
		addresses[0]: "127.0.0.12:1,127.0.0.13:1, 127.0.0.11:1", addresses[1]: "127.0.0.12:1,127.0.0.11:1,127.0.0.13:1",
		addresses[2]: "127.0.0.13:1 ,127.0.0.11:1,127.0.0.12:1",
	}
	w := new(fakeNetwork)
	launch := func(address string) *testNode { return startNode(t, 0, w.join(t, address, orders[address])) }
	ctx := testutil.Context(t)
	members := []*testNode{launch(addresses[0]), launch(addresses[1])}
	for _, m := range members {
		require.ErrorContains(t, m.keeper.join(t.Context()), addresses[2]+" may have a cluster")
		_, err := m.cluster.Init(ctx, &clusterv1.InitRequest{})
		require.ErrorContains(t, err, "bootstraps a cluster with the other initial members")
		require.Zero(t, m.member.ClusterID())
	}
	members = append(members, launch(addresses[2]))
	waitForVoters := func() {
		t.Helper()
		var ids []uint64
		for _, m := range members {
			ids = append(ids, m.ID())
		}
		slices.Sort(ids)
		testutil.Eventually(t, "all nodes are voters", func() bool {
			for _, m := range members {
				_ = m.keeper.join(t.Context()) // instead of waiting for the ticker
			}
			return !slices.ContainsFunc(members, func(m *testNode) bool {
				got := m.Membership()
				return !slices.Equal(got.GetVoters(), ids) || len(got.GetNodes()) != len(ids) || len(got.GetVotersOutgoing()) != 0
			})
		})
	}
	waitForVoters()
	cluster := members[0].Membership().GetClusterId()
	leader, others := waitForLeader(t, members)
	testutil.Eventually(t, "a write succeeds", func() bool { // the first election may be contested
		_, err := leader.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k"), Value: []byte("v")})
		return err == nil
	})
	moved := proto.CloneOf(others[0].self) // to the address of a member that may have moved too
	moved.Address = others[1].Addr()
	assert.NoError(t, leader.keeper.removeReplacedMember(ctx, leader.Membership(), moved))
	lost := members[0].ID()
	stopNode(t, members[0].Node)
	members[0] = launch(addresses[0])
	waitForVoters()
	m := members[0].Membership()
	if members[0].ID() == lost || !slices.Equal(m.GetRemovedIds(), []uint64{lost}) || m.GetClusterId() != cluster {
		t.Errorf("node %d lost its data and is now node %d of %v", lost, members[0].ID(), m)
	}
	testutil.Eventually(t, "the new node has the data", func() bool {
		got, err := members[0].kv.Get(ctx, &kvv1.GetRequest{Key: []byte("k"), Consistency: stale})
		return err == nil && string(got.GetValue()) == "v"
	})

	// With the quorum lost, the last member has the only copy of the data. The others must not
	// bootstrap an empty cluster that hides it.
	for i := range 2 {
		stopNode(t, members[i].Node)
	}
	for i := range 2 {
		members[i] = launch(addresses[i])
	}
	var attempts sync.WaitGroup // each one may last until it times out
	for _, m := range members[:2] {
		attempts.Go(func() {
			assert.Error(t, m.keeper.join(t.Context()), m.ID())
			assert.Zero(t, m.member.ClusterID())
		})
	}
	attempts.Wait()
}

// A node that has departed, as after scaling down, is removed. When it returns with its old data,
// it discards that data and joins under a new ID.
func TestRemovedNodeJoinsAgain(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	w := new(fakeNetwork)
	dir := t.TempDir()
	join := "node{1..3}:1"
	launch := func(i int) *testNode {
		return startNode(t, 0, func(o *Options) {
			w.join(t, fmt.Sprintf("node%d:1", i), join)(o)
			withWAL(filepath.Join(dir, fmt.Sprint(i)), 64<<20)(o)
		})
	}
	members := []*testNode{launch(1), launch(2), launch(3)}
	leader, _ := waitForLeader(t, members)
	voters := leader.Membership().GetVoters()
	four := launch(4) // finds the cluster although it isn't an initial member
	votes := func(id uint64) func() bool {
		return func() bool { return slices.Contains(leader.Membership().GetVoters(), id) }
	}
	testutil.Eventually(t, "the fourth node is a voter", votes(four.ID()))
	stopNode(t, four.Node)
	testutil.Eventually(t, "the stopped node is an inactive learner", func() bool {
		leader, _ = waitForLeader(t, members)
		_, err := leader.cluster.ChangeMembership(testutil.Context(t),
			&clusterv1.ChangeMembershipRequest{Voters: voters, Retain: true})
		status, _ := leader.replica.Status(t.Context())
		return err == nil && !slices.ContainsFunc(status.Progress, func(p replica.Progress) bool {
			return p.ID == four.ID() && p.RecentActive
		})
	})
	assert.False(t, hasDeparted(t.Context(), "node4:1", learnerRemovalDelay-1), "a learner that may still return")
	assert.False(t, hasDeparted(t.Context(), four.PeerAddr(), learnerRemovalDelay), "an IP address can't stop resolving")
	isFour := func(address string, _ time.Duration) bool { return address == four.Addr() }
	testutil.Eventually(t, "the departed node is removed", func() bool {
		for _, m := range members {
			_ = m.keeper.reconcileVoters(t.Context(), isFour)
		}
		return slices.Contains(leader.Membership().GetRemovedIds(), four.ID())
	})
	again := launch(4)
	require.Equal(t, four.ID(), again.ID())
	require.ErrorIs(t, waitForExit(t, again.Node), ErrRemoved)
	again = launch(4)
	require.NotEqual(t, four.ID(), again.ID())
	testutil.Eventually(t, "the node is a voter again", votes(again.ID()))
}

// For any number of initial members, all are voters from the start, so none can lead without a
// quorum.
func TestBootstrapIncludesAllInitialMembers(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	for _, number := range []int{1, 2, 4, 5} {
		w := new(fakeNetwork)
		members := []*testNode{}
		join := fmt.Sprintf("NODE{1..%d}:1", number)
		for i := range number {
			members = append(members, startNode(t, uint64(9-i), w.join(t, fmt.Sprintf("node%d:1", i+1), join)))
		}
		leader, others := waitForLeader(t, members)
		assert.Len(t, leader.Membership().GetVoters(), number)
		first, err := leader.replica.Status(testutil.Context(t))
		require.NoError(t, err)
		assert.GreaterOrEqual(t, first.Commit, uint64(number), "the log must begin with all members")
		for _, m := range others {
			testutil.Eventually(t, "all are in one cluster", func() bool {
				return m.member.ClusterID() == leader.member.ClusterID()
			})
		}
	}
}

// Mistakes in the join setting are reported, and no cluster forms.
func TestMismatchedJoinSettings(t *testing.T) {
	w := new(fakeNetwork)
	first := startNode(t, 1, w.join(t, "a:1", "a:1,b:1"))
	for join, want := range map[string]string{
		"b:1,c:1": `b:1 has join="b:1,c:1", but this node has join="a:1,b:1": use the same list on all nodes`,
		"":        `b:1 has join="", but this node has join="a:1,b:1"`,
		"b:1,a:1": "b:1 is node 1, and so is another address in join",
	} {
		id := uint64(2)
		if join == "b:1,a:1" {
			id = 1
		}
		other := startNode(t, id, w.join(t, "b:1", join))
		require.ErrorContains(t, first.keeper.join(t.Context()), want)
		// The node's own periodic attempt may have begun before the other node started, and then
		// overwrites the reason until the next attempt.
		testutil.Eventually(t, "the status gives the reason", func() bool {
			status, err := first.cluster.Status(testutil.Context(t), &clusterv1.StatusRequest{})
			return err == nil && strings.Contains(status.GetJoinWaitReason(), want)
		})
		require.Zero(t, first.member.ClusterID())
		stopNode(t, other.Node)
	}
}

// Unreachable voters are demoted only if the cluster then tolerates more failures.
func TestVotersToDemote(t *testing.T) {
	for _, test := range []struct{ voters, unreachable, demoted int }{{voters: 3, unreachable: 0, demoted: 0}, {
		voters:      3,
		unreachable: 1,
		demoted:     0,
	}, {
		voters:      4,
		unreachable: 1,
		demoted:     1,
	}, {
		voters:      5,
		unreachable: 1,
		demoted:     0,
	}, {
		voters:      5,
		unreachable: 2,
		demoted:     2,
	}, {
		voters:      6,
		unreachable: 2,
		demoted:     1,
	}, {
		voters:      7,
		unreachable: 3,
		demoted:     2,
	}} {
		assert.Len(t, votersToDemote(test.voters, make([]uint64, test.unreachable)), test.demoted, test)
	}
}

// If two clusters add the same new node at once, it joins one of them, and its log contains nothing
// from the other.
func TestConcurrentAddByTwoClusters(t *testing.T) {
	for range 10 {
		ctx := testutil.Context(t)
		a := startCluster(t, 1, nil)[0]
		b := startCluster(t, 1, nil)[0]
		fresh := startNode(t, 2, nil)
		var added sync.WaitGroup
		for _, m := range []*testNode{a, b} {
			_, err := m.kv.Put(ctx, &kvv1.PutRequest{Key: []byte(m.Addr())})
			require.NoError(t, err)
			added.Go(func() { _, _ = m.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: fresh.Addr()}) })
		}
		added.Wait()
		testutil.Eventually(t, "the new node has a key", func() bool { return fresh.Store().State().Keys > 0 })
		own := a
		other := b
		if fresh.member.ClusterID() == b.member.ClusterID() {
			own = b
			other = a
		}
		for _, m := range []*testNode{own, other} {
			_, err := m.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("after")})
			require.NoError(t, err)
		}
		testutil.Eventually(t, "the new node has caught up", func() bool {
			return fresh.Store().State() == own.Store().State()
		})
		_, err := fresh.kv.Get(ctx, &kvv1.GetRequest{Key: []byte(own.Addr()), Consistency: stale})
		require.NoError(t, err)
	}
}

// A node belongs to the cluster whose first entry it receives. The cluster ID is persisted first,
// so this survives a crash.
func TestFirstEntryBindsNodeToCluster(t *testing.T) {
	for _, set := range []func(*Options){nil, withWAL(t.TempDir(), 64<<20)} {
		n := startNode(t, 2, set).Node
		require.NoError(t, n.member.runInCluster(7, true, func() {
			assert.True(t, n.disk == nil || n.disk.ClusterID() == 7)
		}))
		err := n.member.runInCluster(8, true, func() { t.Error("the node accepted the log of another cluster") })
		assert.ErrorContains(t, err, "has joined cluster 0000000000000007")
	}
}

// While a new node is catching up, other nodes can be added. It is promoted later.
func TestSlowLearnerDoesNotBlockChanges(t *testing.T) {
	testutil.SkipIfShort(t)
	w := new(fakeNetwork)
	leader, _ := waitForLeader(t, []*testNode{startNode(t, 1, w.join(t, "a:1", "a:1"))})
	ctx := testutil.Context(t)
	for i := range 1000 {
		_, err := leader.kv.Put(ctx, &kvv1.PutRequest{Key: fmt.Append(nil, i), Value: make([]byte, 1000)})
		require.NoError(t, err)
	}
	require.NoError(t, leader.links.SetFaults(nil, host.Faults{Bandwidth: 10_000})) // catching up takes 100 s
	for id := uint64(2); id <= 3; id++ {
		address := fmt.Sprintf("node%d:1", id)
		startNode(t, id, w.join(t, address, ""))
		testutil.Eventually(t, "the node is added", func() bool {
			_, err := leader.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: id, Address: address})
			return err == nil
		})
		time.Sleep(2 * membershipCheckInterval) // the leader tries to promote it
	}
	require.NoError(t, leader.links.SetFaults(nil, host.Faults{})) // otherwise connections take seconds to close
}

// A node that is started without an ID uses the one in its data directory.
func TestIDComesFromDataDir(t *testing.T) {
	dir := t.TempDir()
	launch := func() *testNode {
		return startNode(t, 0, func(o *Options) {
			withWAL(dir, 64<<20)(o)
			o.Config.Advertise = "127.0.0.1:1"
			o.Config.Join = "127.0.0.1:1"
		})
	}
	first := launch()
	stopNode(t, first.Node)
	if again := launch(); again.ID() != first.ID() || first.ID() == 0 {
		t.Errorf("node %d returns as node %d", first.ID(), again.ID())
	}
}

// A Kubernetes manifest always puts the pod's IP address in brackets, although only IPv6 needs
// them.
func TestAdvertisedWithoutNeedlessBrackets(t *testing.T) {
	for value, want := range map[string]string{
		"[10.0.0.1]:21001": "10.0.0.1:21001", "[fd00::1]:21001": "[fd00::1]:21001",
	} {
		got, err := advertisedAddress("addr", "", "advertise", value, nil)
		require.Equal(t, want, got, "%s becomes %s", value, got)
		require.NoError(t, err, "%s becomes %s", value, got)
	}
}
