package node

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/replica"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// fakeNetwork has the listeners of nodes by the addresses that they announce.
type fakeNetwork struct{ listeners sync.Map }

// join sets up a node that announces an address and joins others. As behind many routers, it can't reach
// its own address.
func (w *fakeNetwork) join(t *testing.T, address, join string) func(*Options) {
	return func(o *Options) {
		l := testutil.Listen(t)
		w.listeners.Store(address, l.Addr().String())
		o.ClientListener, o.Config.Advertise, o.Config.Join = l, address, join
		o.ClientDial = func(ctx context.Context, to string) (net.Conn, error) {
			there, ok := w.listeners.Load(to)
			if !ok || to == address {
				return nil, &net.AddrError{Err: "nobody is there", Addr: to}
			}
			return new(net.Dialer).DialContext(ctx, "tcp", there.(string))
		}
	}
}

// Nodes with the same first members, in any order, become one cluster, where all vote. One that lost its
// data returns under a new id in place of the old one, also the one that made the cluster.
func TestJoin(t *testing.T) {
	places := []string{"127.0.0.11:1", "127.0.0.12:1", "127.0.0.13:1"}
	orders := map[string]string{
		places[0]: "127.0.0.12:1,127.0.0.13:1, 127.0.0.11:1", places[1]: "127.0.0.12:1,127.0.0.11:1,127.0.0.13:1",
		places[2]: "127.0.0.13:1 ,127.0.0.11:1,127.0.0.12:1",
	}
	w := new(fakeNetwork)
	begin := func(place string) *testNode { return startNode(t, 0, w.join(t, place, orders[place])) }
	ctx := testutil.Context(t)
	members := []*testNode{begin(places[0]), begin(places[1])}
	for _, m := range members {
		require.ErrorContains(t, m.join(), places[2]+" may have a cluster")
		_, err := m.cluster.Init(ctx, &clusterv1.InitRequest{})
		require.ErrorContains(t, err, "makes a cluster with the others")
		require.Zero(t, m.Node.clusterID())
	}
	members = append(members, begin(places[2]))
	vote := func() {
		t.Helper()
		var ids []uint64
		for _, m := range members {
			ids = append(ids, m.ID())
		}
		slices.Sort(ids)
		testutil.Eventually(t, "all vote", func() bool {
			for _, m := range members {
				_ = m.join() // instead of waiting for the ticker
			}
			return !slices.ContainsFunc(members, func(m *testNode) bool {
				is := m.Membership()
				return !slices.Equal(is.GetVoters(), ids) || len(is.GetNodes()) != len(ids) || len(is.GetVotersOutgoing()) != 0
			})
		})
	}
	vote()
	cluster := members[0].Membership().GetClusterId()
	leader, others := waitForLeader(t, members)
	_, err := leader.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k"), Value: []byte("v")})
	require.NoError(t, err)
	moved := proto.CloneOf(others[0].self) // to the address of a member that may have moved too
	moved.Address = others[1].Addr()
	assert.NoError(t, leader.removeReplacedMember(ctx, leader.Membership(), moved))
	lost := members[0].ID()
	stopNode(t, members[0].Node)
	members[0] = begin(places[0])
	vote()
	m := members[0].Membership()
	if members[0].ID() == lost || !slices.Equal(m.GetRemovedIds(), []uint64{lost}) || m.GetClusterId() != cluster {
		t.Errorf("node %d lost its data and is now node %d of %v", lost, members[0].ID(), m)
	}
	testutil.Eventually(t, "the new node has the data", func() bool {
		got, err := members[0].kv.Get(ctx, &kvv1.GetRequest{Key: []byte("k"), Consistency: stale})
		return err == nil && string(got.GetValue()) == "v"
	})

	// With a majority lost, the last member has the only data: no empty cluster may hide it.
	for i := range 2 {
		stopNode(t, members[i].Node)
	}
	for i := range 2 {
		members[i] = begin(places[i])
	}
	for _, m := range members[:2] {
		assert.Error(t, m.join(), m.ID())
		assert.Zero(t, m.Node.clusterID())
	}
}

// A node that departed is removed, as after the cluster was made smaller. When it returns with its old data,
// it leaves that behind and joins under a new id.
func TestRemovedNodeJoinsAgain(t *testing.T) {
	w, dir, join := new(fakeNetwork), t.TempDir(), "node{1..3}:1"
	begin := func(i int) *testNode {
		return startNode(t, 0, func(o *Options) {
			w.join(t, fmt.Sprintf("node%d:1", i), join)(o)
			withWAL(filepath.Join(dir, fmt.Sprint(i)), 64<<20)(o)
		})
	}
	members := []*testNode{begin(1), begin(2), begin(3)}
	leader, _ := waitForLeader(t, members)
	voters := leader.Membership().GetVoters()
	four := begin(4) // finds the cluster, though the others' join doesn't name it
	votes := func(id uint64) func() bool {
		return func() bool { return slices.Contains(leader.Membership().GetVoters(), id) }
	}
	testutil.Eventually(t, "the fourth votes", votes(four.ID()))
	stopNode(t, four.Node)
	testutil.Eventually(t, "it is a silent learner", func() bool {
		leader, _ = waitForLeader(t, members)
		_, err := leader.cluster.ChangeMembership(testutil.Context(t), &clusterv1.ChangeMembershipRequest{Voters: voters, Retain: true})
		status, _ := leader.replica.Status(t.Context())
		return err == nil && !slices.ContainsFunc(status.Progress, func(p replica.Progress) bool { return p.ID == four.ID() && p.RecentActive })
	})
	assert.False(t, leader.hasDeparted("node4:1", learnerRemovalDelay-1), "it may return")
	assert.False(t, leader.hasDeparted(four.PeerAddr(), learnerRemovalDelay), "an IP address has no name that could end")
	testutil.Eventually(t, "it is removed", func() bool {
		for _, m := range members {
			_ = m.reconcileVoters(func(address string, _ time.Duration) bool { return address == four.Addr() })
		}
		return slices.Contains(leader.Membership().GetRemovedIds(), four.ID())
	})
	again := begin(4)
	require.Equal(t, four.ID(), again.ID())
	require.ErrorIs(t, waitForExit(t, again.Node), ErrRemoved)
	again = begin(4)
	require.NotEqual(t, four.ID(), again.ID())
	testutil.Eventually(t, "it votes again", votes(again.ID()))
}

// Whatever their number, no member leads without a majority of all.
func TestBootstrapIncludesAllInitialMembers(t *testing.T) {
	for _, number := range []int{1, 2, 4, 5} {
		w, members, join := new(fakeNetwork), []*testNode{}, fmt.Sprintf("NODE{1..%d}:1", number)
		for i := range number {
			members = append(members, startNode(t, uint64(9-i), w.join(t, fmt.Sprintf("node%d:1", i+1), join)))
		}
		leader, others := waitForLeader(t, members)
		assert.Len(t, leader.Membership().GetVoters(), number)
		first, err := leader.replica.Status(testutil.Context(t))
		require.NoError(t, err)
		assert.GreaterOrEqual(t, first.Commit, uint64(number), "its log begins with all members")
		for _, m := range others {
			testutil.Eventually(t, "all are in one cluster", func() bool { return m.Node.clusterID() == leader.Node.clusterID() })
		}
	}
}

// Mistakes in the setting join are told, and no cluster forms.
func TestMismatchedJoinSettings(t *testing.T) {
	w := new(fakeNetwork)
	first := startNode(t, 1, w.join(t, "a:1", "a:1,b:1"))
	for join, want := range map[string]string{
		"b:1,c:1": `b:1 has join "b:1,c:1", and this node "a:1,b:1": give all the same`,
		"":        `b:1 has join "", and this node "a:1,b:1"`,
		"b:1,a:1": "b:1 is node 1, like another address in join",
	} {
		id := uint64(2)
		if join == "b:1,a:1" {
			id = 1
		}
		other := startNode(t, id, w.join(t, "b:1", join))
		require.ErrorContains(t, first.join(), want)
		status, err := first.cluster.Status(testutil.Context(t), &clusterv1.StatusRequest{})
		require.NoError(t, err)
		require.Contains(t, status.GetJoinWaitReason(), want)
		require.Zero(t, first.Node.clusterID())
		stopNode(t, other.Node)
	}
}

// Votes of nodes that are gone are taken if fewer failures could then stop the cluster.
func TestVotersToDemote(t *testing.T) {
	for _, test := range []struct{ voters, gone, needless int }{{3, 0, 0}, {3, 1, 0}, {4, 1, 1}, {5, 1, 0}, {5, 2, 2}, {6, 2, 1}, {7, 3, 2}} {
		assert.Len(t, votersToDemote(test.voters, make([]uint64, test.gone)), test.needless, test)
	}
}

// Two clusters add the same new node at once. It joins one, and its log has nothing of the other.
func TestConcurrentAddByTwoClusters(t *testing.T) {
	for range 10 {
		ctx := testutil.Context(t)
		a, b, fresh := startCluster(t, 1, nil)[0], startCluster(t, 1, nil)[0], startNode(t, 2, nil)
		var added sync.WaitGroup
		for _, m := range []*testNode{a, b} {
			_, err := m.kv.Put(ctx, &kvv1.PutRequest{Key: []byte(m.Addr())})
			require.NoError(t, err)
			added.Go(func() { _, _ = m.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: fresh.Addr()}) })
		}
		added.Wait()
		testutil.Eventually(t, "it has a key", func() bool { return fresh.Store().State().Keys > 0 })
		own, other := a, b
		if fresh.Node.clusterID() == b.Node.clusterID() {
			own, other = b, a
		}
		for _, m := range []*testNode{own, other} {
			_, err := m.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("after")})
			require.NoError(t, err)
		}
		testutil.Eventually(t, "it follows", func() bool { return fresh.Store().State() == own.Store().State() })
		_, err := fresh.kv.Get(ctx, &kvv1.GetRequest{Key: []byte(own.Addr()), Consistency: stale})
		require.NoError(t, err)
	}
}

// A node is of the cluster whose log begins in it, even if its folder has no more than that when it is killed.
func TestFirstEntryBindsNodeToCluster(t *testing.T) {
	for _, set := range []func(*Options){nil, withWAL(t.TempDir(), 64<<20)} {
		n := startNode(t, 2, set).Node
		require.NoError(t, n.runInCluster(7, true, func() { assert.True(t, n.disk == nil || n.disk.ClusterID() == 7) }))
		assert.ErrorContains(t, n.runInCluster(8, true, func() { t.Error("it took the log of another") }), "has joined cluster 0000000000000007")
	}
}

// While a new node catches up, others can be added: it gets its vote later.
func TestSlowLearnerDoesNotBlockChanges(t *testing.T) {
	testutil.SkipIfShort(t)
	w := new(fakeNetwork)
	leader, _ := waitForLeader(t, []*testNode{startNode(t, 1, w.join(t, "a:1", "a:1"))})
	ctx := testutil.Context(t)
	for i := range 1000 {
		_, err := leader.kv.Put(ctx, &kvv1.PutRequest{Key: fmt.Append(nil, i), Value: make([]byte, 1000)})
		require.NoError(t, err)
	}
	require.NoError(t, leader.SetFaults(nil, transport.Faults{Bandwidth: 10_000})) // it takes 100 s
	for id := uint64(2); id <= 3; id++ {
		address := fmt.Sprintf("node%d:1", id)
		startNode(t, id, w.join(t, address, ""))
		testutil.Eventually(t, "it is added", func() bool {
			_, err := leader.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: id, Address: address})
			return err == nil
		})
		time.Sleep(2 * membershipCheckInterval) // the leader tries to give it a vote
	}
	require.NoError(t, leader.SetFaults(nil, transport.Faults{})) // or connections would take seconds to close
}

// A node without an id has that of its data folder.
func TestIDComesFromDataDir(t *testing.T) {
	dir := t.TempDir()
	begin := func() *testNode {
		return startNode(t, 0, func(o *Options) {
			withWAL(dir, 64<<20)(o)
			o.Config.Advertise, o.Config.Join = "127.0.0.1:1", "127.0.0.1:1"
		})
	}
	first := begin()
	stopNode(t, first.Node)
	if again := begin(); again.ID() != first.ID() || first.ID() == 0 {
		t.Errorf("node %d returns as node %d", first.ID(), again.ID())
	}
}

// The address of a pod needs brackets only with IPv6. A manifest writes them always.
func TestAdvertisedWithoutNeedlessBrackets(t *testing.T) {
	for value, want := range map[string]string{"[10.0.0.1]:21001": "10.0.0.1:21001", "[fd00::1]:21001": "[fd00::1]:21001"} {
		got, err := advertisedAddress("addr", "", "advertise", value, nil)
		require.Equal(t, want, got, "%s becomes %s", value, got)
		require.NoError(t, err, "%s becomes %s", value, got)
	}
}
