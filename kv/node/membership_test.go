package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// waitForExit waits until a node stops on its own and returns the reason.
func waitForExit(t *testing.T, n *Node) error {
	t.Helper()
	select {
	case <-n.Done():
	case <-time.After(3 * time.Minute):
		t.Fatalf("node %d goes on", n.ID())
	}
	return n.Err()
}

// fakeMember is a server that responds to Status with whatever the test sets.
type fakeMember struct {
	clusterv1.UnimplementedClusterServer

	address string
	status  *clusterv1.StatusResponse
}

func startFakeMember(t *testing.T) *fakeMember {
	t.Helper()
	l := testutil.Listen(t)
	f := &fakeMember{address: l.Addr().String()}
	server := grpc.NewServer()
	clusterv1.RegisterClusterServer(server, f)
	go server.Serve(l) //nolint:errcheck // ends with the test
	t.Cleanup(server.Stop)
	return f
}

func (f *fakeMember) Status(context.Context, *clusterv1.StatusRequest) (*clusterv1.StatusResponse, error) {
	return f.status, nil
}

// Only a known member can tell a node that it was removed; another node at that member's address
// can't. The node's own log isn't enough either, because a member that hasn't received the removal
// may need the node's vote.
func TestOnlyMembersCanReportRemoval(t *testing.T) {
	f := startFakeMember(t)
	n := startNode(t, 2, nil)
	m := &kvv1.Membership{ClusterId: 7, Nodes: []*kvv1.Member{{Id: 1, Incarnation: 11, Address: f.address}, n.self}}
	informed := &kvv1.Membership{ClusterId: 7, Nodes: m.GetNodes()[:1], RemovedIds: []uint64{2}}
	known := &clusterv1.StatusResponse{
		ClusterId: 7, NodeId: 1, Incarnation: 11, Membership: &kvv1.Membership{RemovedIds: []uint64{2}},
	}
	for _, test := range []struct {
		name    string
		change  func(*clusterv1.StatusResponse)
		removed bool
	}{
		{name: "the member", change: func(*clusterv1.StatusResponse) {}, removed: true},
		{name: "the member before it knows", change: func(r *clusterv1.StatusResponse) { r.Membership.RemovedIds = nil }},
		{name: "a node of another cluster", change: func(r *clusterv1.StatusResponse) { r.ClusterId = 8 }},
		{name: "another node", change: func(r *clusterv1.StatusResponse) { r.NodeId = 3 }},
		{name: "another incarnation", change: func(r *clusterv1.StatusResponse) { r.Incarnation = 12 }},
	} {
		f.status = proto.Clone(known).(*clusterv1.StatusResponse)
		test.change(f.status)
		for _, own := range []*kvv1.Membership{m, informed} { // whatever the node's own log contains
			got, _ := n.keeper.fetchMembership(t.Context(), own)
			if removed := got != own && slices.Contains(got.GetRemovedIds(), 2); removed != test.removed {
				t.Errorf("%s: the membership is %v", test.name, got)
			}
		}
	}
}

// If a member hasn't received the removal, the removed node asks the next one.
func TestRemovalCheckQueriesEachMember(t *testing.T) {
	n := startNode(t, 2, nil)
	own := &kvv1.Membership{ClusterId: 7, RemovedIds: []uint64{2}}
	for i, known := range []*kvv1.Membership{{Nodes: []*kvv1.Member{n.self}}, {RemovedIds: []uint64{2}}} {
		f := startFakeMember(t)
		id := uint64(3 + i)
		f.status = &clusterv1.StatusResponse{ClusterId: 7, NodeId: id, Membership: known}
		own.Nodes = append(own.Nodes, &kvv1.Member{Id: id, Address: f.address})
	}
	got, _ := n.keeper.fetchMembership(t.Context(), own)
	require.NotSame(t, own, got)
	require.Contains(t, got.GetRemovedIds(), uint64(2))
}

// A member that restarts at new addresses remains a member, even if there is no quorum without its
// vote. A copy of its data directory is rejected.
func TestMemberMoves(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	dataDir := func(id uint64) func(*Options) { return withWAL(filepath.Join(dir, string('0'+rune(id))), 1) }
	ctx := testutil.Context(t)
	members := startCluster(t, 3, func(o *Options) { dataDir(o.Config.ID)(o) })
	for _, m := range members[1:] {
		stopNode(t, m.Node)
	}
	// The kernel may hand out the old ports again, unless they are in use.
	var oldPorts []net.Listener
	for _, addr := range []string{members[1].Addr(), members[1].PeerAddr()} {
		if l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr); err == nil { // or else another test has it
			oldPorts = append(oldPorts, l)
		}
	}
	moved := startNode(t, 2, dataDir(2))
	for _, l := range oldPorts {
		require.NoError(t, l.Close())
	}
	recorded := func(n *testNode) func() bool {
		return func() bool { return proto.Equal(n.Membership().Member(2), moved.self) }
	}
	testutil.Eventually(t, "the other member knows the addresses", recorded(members[0]))
	testutil.Eventually(t, "the moved member knows its addresses", recorded(moved))
	require.NotEqual(t, members[1].Addr(), moved.Addr(), "the member did not move")
	require.NotEqual(t, members[1].PeerAddr(), moved.PeerAddr())
	testutil.Eventually(t, "the moved member is the leader", func() bool { // a busy node may miss an election timeout
		_, err := members[0].cluster.TransferLeadership(ctx, &clusterv1.TransferLeadershipRequest{To: 2})
		return err == nil || moved.Leader() == 2
	})

	stopNode(t, moved.Node)
	require.NoError(t, os.CopyFS(filepath.Join(dir, "c"), os.DirFS(filepath.Join(dir, "2"))))
	moved = startNode(t, 2, dataDir(2))
	testutil.Eventually(t, "the member moves again", recorded(members[0]))
	o := Options{Config: testConfig(2)}
	withWAL(filepath.Join(dir, "c"), 64<<20)(&o)
	copied, err := New(o)
	require.NoError(t, err)
	require.NoError(t, copied.Start())
	err = waitForExit(t, copied)
	require.ErrorContains(t, err, "node 2 is already running at "+moved.Addr())
	assert.True(t, recorded(members[0])(), "the copy replaced the original")
}

// Members that use host names find each other again after all their IP addresses have changed at
// once.
func TestAllMembersMove(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipWithOneLoopbackAddress(t)
	dir := t.TempDir()
	ip := "127.0.0.1"
	ports := map[string]string{} // the client and peer port of each node
	listener := func(port string) net.Listener {
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(ip, cmp.Or(ports[port], "0")))
		require.NoError(t, err)
		_, ports[port], _ = net.SplitHostPort(l.Addr().String())
		return l
	}
	onNames := func(o *Options) {
		dataDir := fmt.Sprint(o.Config.ID)
		withWAL(filepath.Join(dir, dataDir), 64<<20)(o)
		o.Config.Addr = "localhost:0"
		o.Config.PeerAddr = "localhost:0"
		o.ClientListener = listener("client" + dataDir)
		o.PeerListener = listener("peer" + dataDir)
		now := ip
		o.ClientDial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", strings.Replace(address, "localhost", now, 1))
		}
		o.PeerDial = o.ClientDial
	}
	members := startCluster(t, 3, onNames)
	for _, m := range members {
		stopNode(t, m.Node)
	}
	ip = "127.0.0.2"
	for i := range members {
		members[i] = startNode(t, uint64(i)+1, onNames)
	}
	leader, _ := waitForLeader(t, members)
	_, err := leader.kv.Put(testutil.Context(t), &kvv1.PutRequest{Key: []byte("k")})
	assert.NoError(t, err)
}

// A host name that is given to AddLearner replaces the node's advertised IP address on both ports,
// as long as it resolves to that address.
func TestLearnerKeepsItsName(t *testing.T) {
	leader := startCluster(t, 1, nil)[0]
	ctx := testutil.Context(t)
	withHost := func(host, address string) string { return host + address[strings.LastIndex(address, ":"):] }
	for id, ip := range map[uint64]string{2: "127.0.0.1", 3: "127.0.0.2"} {
		n := startNode(t, id, func(o *Options) {
			o.ClientListener, o.PeerListener = testutil.Listen(t), testutil.Listen(t)
			o.Config.Advertise = withHost(ip, o.ClientListener.Addr().String())
			o.Config.AdvertisePeer = withHost(ip, o.PeerListener.Addr().String())
		})
		named := func(address string) string { return withHost("localhost", address) }
		want := &kvv1.Member{
			Id: id, Incarnation: n.self.GetIncarnation(), Address: named(n.Addr()), PeerAddress: named(n.PeerAddr()),
		}
		got := withHostName(n.self, want.GetAddress())
		assert.True(t, proto.Equal(got, want), "node %d becomes %v, want %v", id, got, want)
		if resolves := id == 2; n.keeper.hasCurrentAddresses(t.Context(), want) != resolves {
			t.Errorf("the name resolves to node %d: %v, want %v", id, !resolves, resolves)
		} else if !resolves {
			continue
		}
		r, err := leader.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: id, Address: want.GetAddress()})
		assert.NoError(t, err)
		assert.True(t, proto.Equal(r.GetMembership().Member(id), want))
	}
}
