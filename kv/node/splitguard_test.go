package node

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/kv/internal/storage/storagetest"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	home      = "/home"
	elsewhere = "/elsewhere"

	// settlingTime is long enough for every check of a node that starts, and for an election.
	settlingTime = 15 * time.Second
)

// site is a virtual network whose hosts each run at most one node, and keep their files between runs.
type site struct {
	t        *testing.T
	network  *simnet.Network
	disks    map[uint64]*storagetest.FS
	runs     map[uint64]*run // the latest one on each host
	fixedIDs bool            // a node's ID is the number of its host, instead of a random one
}

// run is one start of a node.
type run struct {
	*Node

	host uint64
	join []uint64
}

func atSite(t *testing.T, f func(*testing.T, *site)) {
	t.Helper()
	testutil.InVirtualTime(t, func(t *testing.T) {
		s := &site{
			t: t, network: newVirtualCluster(t).Network, disks: map[uint64]*storagetest.FS{}, runs: map[uint64]*run{},
		}
		t.Cleanup(func() {
			for host := range s.runs {
				s.kill(host)
			}
		})
		f(t, s)
	})
}

// start replaces the node on a host by one that has the given directory, and the given hosts in join.
func (s *site) start(host uint64, dir string, join ...uint64) *run {
	s.kill(host)
	if s.disks[host] == nil {
		s.disks[host] = storagetest.New()
	}
	var addresses []string
	for _, other := range join {
		addresses = append(addresses, hostOf(other)+":1")
	}
	cfg := DefaultConfig()
	if s.fixedIDs {
		cfg.ID = host
	}
	cfg.Addr = hostOf(host) + ":1"
	cfg.PeerAddr = hostOf(host) + ":2"
	cfg.Join = strings.Join(addresses, ",")
	cfg.Storage = StorageWAL
	cfg.DataDir = dir
	cfg.StreamWorkers = 0
	o := Options{
		Config:         cfg,
		ClientListener: s.network.Listen(cfg.Addr),
		PeerListener:   s.network.Listen(cfg.PeerAddr),
		ClientDial:     s.network.Dialer(hostOf(host)),
		PeerDial:       s.network.Dialer(hostOf(host)),
		fs:             s.disks[host],
		segmentSize:    64 << 10,
	}
	if testing.Verbose() {
		o.Logger = slog.New(slog.NewTextHandler(s.t.Output(), nil)).With("host", host)
	}
	n, err := New(o)
	require.NoError(s.t, err)
	require.NoError(s.t, n.Start())
	s.runs[host] = &run{Node: n, host: host, join: join}
	return s.runs[host]
}

func (s *site) kill(hosts ...uint64) {
	for _, host := range hosts {
		if r := s.runs[host]; r != nil {
			s.network.Disconnect(hostOf(host), false)
			r.Kill()
		}
	}
}

// form starts a cluster on the hosts, and returns its ID once all of them vote.
func (s *site) form(dir string, join []uint64, hosts ...uint64) uint64 {
	for _, host := range hosts {
		s.start(host, dir, join...)
	}
	first := s.runs[hosts[0]]
	for start := time.Now(); len(first.Membership().GetVoters()) < len(hosts); time.Sleep(100 * time.Millisecond) {
		require.Less(s.t, time.Since(start), settlingTime, "no cluster has formed")
	}
	time.Sleep(time.Second)
	require.NoError(s.t, first.put())
	return first.member.ClusterID()
}

func (r *run) isRunning() bool {
	select {
	case <-r.Done():
		return false
	default:
		return true
	}
}

func (r *run) put() error {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	_, err := r.KV().Put(ctx, &kvv1.PutRequest{Key: []byte("k")})
	return err
}

// serves reports whether the node is in a cluster and responds to a read that needs no other node.
func (r *run) serves() bool {
	_, err := r.KV().Get(context.Background(), &kvv1.GetRequest{Key: []byte("k"), Consistency: stale})
	return err == nil && r.isRunning() && r.member.ClusterID() != 0
}

// requireNoService checks that the node serves nothing, from now until it has settled.
func (r *run) requireNoService(t *testing.T) {
	t.Helper()
	for start := time.Now(); time.Since(start) < settlingTime; time.Sleep(10 * time.Millisecond) {
		require.False(t, r.serves(), "a read after %v", time.Since(start))
		require.Error(t, r.put(), "a write after %v", time.Since(start))
	}
}

// requireService checks that the nodes on the hosts accept writes for a cluster once they have settled.
func (s *site) requireService(clusterID uint64, hosts ...uint64) {
	s.t.Helper()
	time.Sleep(settlingTime)
	for _, host := range hosts {
		r := s.runs[host]
		require.NoError(s.t, r.Err(), "host %d", host)
		require.NoError(s.t, r.put(), "host %d", host)
		require.Equal(s.t, clusterID, r.member.ClusterID(), "host %d", host)
	}
}

func (r *run) problem(t *testing.T) string {
	t.Helper()
	st, err := r.status(t.Context())
	require.NoError(t, err)
	return st.GetProblem()
}

func hex(clusterID uint64) string { return fmt.Sprintf("%016x", clusterID) }

func TestCalledNodeFormsNoCluster(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, repeatsTheGuard)
	for name, join := range map[string][]uint64{"alone": {2}, "with a new node that would bootstrap": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(t *testing.T, s *site) {
				first := s.form(home, []uint64{2}, 2, 3, 4)
				s.kill(2)
				time.Sleep(settlingTime) // the others now call as rarely as they ever do
				s.start(1, home, 1, 2)
				lost := s.start(2, elsewhere, join...)
				lost.requireNoService(t)
				assert.Contains(t, lost.problem(t), "/elsewhere is empty, but the members of cluster "+hex(first))

				s.start(2, home, 2)
				s.requireService(first, 2, 3, 4)
			})
		})
	}
}

func TestClusterFormsOnceTheCallsEnd(t *testing.T) {
	atSite(t, func(t *testing.T, s *site) {
		s.form(home, []uint64{1}, 1, 2)
		s.start(1, elsewhere, 1).requireNoService(t)
		s.kill(2)
		time.Sleep(settlingTime)
		assert.NoError(t, s.runs[1].put())
		assert.Empty(t, s.runs[1].problem(t))
	})
}

func TestNewClusterWaitsOnlyToListen(t *testing.T) {
	atSite(t, func(t *testing.T, s *site) {
		s.start(1, home, 1)
		for _, host := range []uint64{4, 3, 2} {
			s.start(host, home, 2, 3, 4)
		}
		time.Sleep(listeningTime + 100*time.Millisecond)
		assert.NoError(t, s.runs[1].put())
		assert.NoError(t, s.runs[2].put())
	})
}

func TestInitOfCalledNode(t *testing.T) {
	atSite(t, func(t *testing.T, s *site) {
		s.fixedIDs = true
		s.form(home, []uint64{1}, 1, 2, 3)
		s.kill(1)
		time.Sleep(settlingTime)
		lost := s.start(1, elsewhere)
		_, err := lost.newClusterService(0).Init(t.Context(), &clusterv1.InitRequest{})
		require.Error(t, err)
		<-lost.Done()
		assert.Zero(t, lost.member.ClusterID())
		assert.ErrorContains(t, lost.Err(), "the data directory /elsewhere is empty, so node 1 restarted without its data")
	})
	atSite(t, func(t *testing.T, s *site) {
		s.form(home, []uint64{1}, 1, 2, 3) // with random IDs, so the callers do not stop the node
		s.fixedIDs = true
		service := s.start(1, elsewhere).newClusterService(0)
		_, err := service.Init(t.Context(), &clusterv1.InitRequest{})
		require.ErrorContains(t, err, "/elsewhere is empty, but the members of cluster")
		resp, err := service.Init(t.Context(), &clusterv1.InitRequest{Force: true})
		require.NoError(t, err)
		assert.True(t, resp.GetCreated())
	})
}

// A second cluster can form while the first is down, but it does not restart beside the first.
func TestSoleMemberWaitsWhileItIsCalled(t *testing.T) {
	atSite(t, func(t *testing.T, s *site) {
		first := s.form(home, []uint64{1}, 1, 2, 3)
		s.kill(1, 2, 3)
		second := s.form(elsewhere, []uint64{1}, 1)
		s.kill(1)
		s.start(2, home, 1)
		s.start(3, home, 1)
		s.requireService(first, 2, 3)

		sole := s.start(1, elsewhere, 1)
		health := func() grpc_health_v1.HealthCheckResponse_ServingStatus {
			req := &grpc_health_v1.HealthCheckRequest{Service: kvv1.KV_ServiceDesc.ServiceName}
			resp, err := sole.health.Check(t.Context(), req)
			require.NoError(t, err)
			return resp.GetStatus()
		}
		sole.requireNoService(t)
		assert.Regexp(t, "/elsewhere belongs to cluster "+hex(second)+".* cluster "+hex(first), sole.problem(t))
		assert.Equal(t, grpc_health_v1.HealthCheckResponse_NOT_SERVING, health())
		s.requireService(first, 2, 3)

		s.kill(2, 3)
		s.requireService(second, 1)
		assert.Equal(t, grpc_health_v1.HealthCheckResponse_SERVING, health())
	})
}

func TestJoinLeadsToAnotherCluster(t *testing.T) {
	for name, test := range map[string]struct{ members, join []uint64 }{
		"sole member":           {members: []uint64{1}, join: []uint64{4}},
		"one of three":          {members: []uint64{1, 2, 3}, join: []uint64{4}},
		"its own address too":   {members: []uint64{1}, join: []uint64{1, 4}},
		"one listed node is up": {members: []uint64{1}, join: []uint64{4, 5}},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(t *testing.T, s *site) {
				own := s.form(home, []uint64{1}, test.members...)
				other := s.form(home, []uint64{4}, 4)
				s.network.SetLinks(simnet.Link{Delay: time.Second}, simnet.Route{From: hostOf(4), To: hostOf(1)})
				mistaken := s.start(1, home, test.join...)
				mistaken.requireNoService(t)
				require.ErrorContains(t, mistaken.Err(),
					"/home belongs to cluster "+hex(own)+", but join leads to cluster "+hex(other)+" at "+hostOf(4)+":1")

				s.start(1, home, 1)
				s.requireService(own, test.members...)
				s.requireService(other, 4)
			})
		})
	}
}

func TestChangedJoinMustRespond(t *testing.T) {
	atSite(t, func(t *testing.T, s *site) {
		s.form(home, []uint64{1}, 1)
		mistaken := s.start(1, home, 2)
		mistaken.requireNoService(t)
		assert.Contains(t, mistaken.problem(t), "responds at join="+hostOf(2)+":1")
		s.start(2, home, 2)
		mistaken.requireNoService(t)
		assert.ErrorContains(t, mistaken.Err(), "join leads to cluster "+hex(s.runs[2].member.ClusterID()))
	})
}

func TestClusterGrowsWithALongerJoin(t *testing.T) {
	atSite(t, func(_ *testing.T, s *site) {
		id := s.form(home, []uint64{1}, 1)
		for _, host := range []uint64{1, 2, 3} {
			s.start(host, home, 1, 2, 3)
		}
		s.requireService(id, 1, 2, 3)
	})
}

// The node that started first cannot know of its mistake, but it has no quorum.
func TestNodeWithoutQuorumExitsOnceJoinResponds(t *testing.T) {
	testutil.SkipIfShort(t)
	atSite(t, func(t *testing.T, s *site) {
		all := []uint64{1, 2, 3}
		s.form(elsewhere, all, all...)
		s.kill(all...)
		current := s.form(home, all, all...)
		s.kill(all...)

		mistaken := s.start(1, elsewhere, all...)
		time.Sleep(settlingTime)
		s.start(2, home, all...).requireNoService(t)
		s.start(3, home, all...)
		s.requireService(current, 2, 3)
		assert.ErrorContains(t, mistaken.Err(), "but join leads to cluster "+hex(current))
	})
}

func TestMembersRestartInAnyOrder(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, repeatsTheGuard)
	for _, join := range [][]uint64{{1}, {1, 2, 3}} {
		atSite(t, func(_ *testing.T, s *site) {
			id := s.form(home, join, 1, 2, 3)
			for _, order := range [][]uint64{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}} {
				s.kill(order...)
				s.start(order[0], home, join...)
				time.Sleep(settlingTime)
				s.start(order[1], home, join...)
				s.requireService(id, order[:2]...)
				s.start(order[2], home, join...)
				s.requireService(id, order...)
			}
		})
	}
}

// A list stays trusted after its nodes are gone, also one that replaced the first list. And a cluster that
// appears at its addresses does not stop the members that are serving.
func TestMembersOutliveTheirJoin(t *testing.T) {
	testutil.SkipIfShort(t)
	atSite(t, func(t *testing.T, s *site) {
		id := s.form(home, []uint64{1}, 1, 2, 3, 4)
		s.start(3, home, 2)
		s.requireService(id, 3)
		for _, host := range []uint64{1, 2} {
			_, err := s.runs[4].newClusterService(time.Second).RemoveNode(t.Context(),
				&clusterv1.RemoveNodeRequest{Id: s.runs[host].ID()})
			require.NoError(t, err)
			s.requireService(id, 3, 4)
		}
		s.kill(1, 2, 3, 4)
		s.start(3, home, 2)
		s.start(4, home, 1)
		s.requireService(id, 3, 4)

		s.form(elsewhere, []uint64{1, 2}, 1, 2)
		s.requireService(id, 3, 4)
	})
}

func TestMemberMovesWithItsJoin(t *testing.T) {
	for _, members := range [][]uint64{{1}, {1, 2, 3}} {
		atSite(t, func(t *testing.T, s *site) {
			id := s.form(home, []uint64{1}, members...)
			s.kill(1)
			s.disks[9] = s.disks[1]
			moved := s.start(9, home, 1)
			s.requireService(id, 9)
			assert.Equal(t, moved.Addr(), moved.Membership().Member(moved.ID()).GetAddress())
		})
	}
}

// Nobody has called while the node formed its second cluster. The members of the first must outlast it.
func TestSoleMemberGivesWayOnceItsFirstClusterReturns(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, repeatsTheGuard)
	for _, fixedIDs := range []bool{false, true} {
		atSite(t, func(t *testing.T, s *site) {
			s.fixedIDs = fixedIDs
			first := s.form(home, []uint64{1}, 1, 2, 3)
			s.kill(1, 2, 3)
			s.form(elsewhere, []uint64{1}, 1)
			time.Sleep(settlingTime)

			s.start(2, home, 1)
			s.start(3, home, 1)
			s.requireService(first, 2, 3)
			s.runs[1].requireNoService(t)
			assert.Regexp(t, "/elsewhere belongs to .* cluster "+hex(first), s.runs[1].problem(t))
			s.start(4, home, 1).requireNoService(t)

			s.start(1, home, 1)
			s.requireService(first, 1, 2, 3, 4)
		})
	}
}

func TestSoleMemberThatGivesWayEndsItsStreams(t *testing.T) {
	atSite(t, func(t *testing.T, s *site) {
		s.form(home, []uint64{1}, 1, 2)
		s.kill(1, 2)
		s.form(elsewhere, []uint64{1}, 1)
		conn, err := grpc.NewClient("passthrough:///"+s.runs[1].Addr(),
			grpc.WithContextDialer(s.network.Dialer(hostOf(9))), grpc.WithTransportCredentials(insecure.NewCredentials()))
		require.NoError(t, err)
		defer func() { assert.NoError(t, conn.Close()) }()
		stream, err := kvv1.NewKVClient(conn).Stream(t.Context())
		require.NoError(t, err)
		put := func() error {
			op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: []byte("k")}
			require.NoError(t, stream.Send(&kvv1.StreamRequest{Operations: []*kvv1.Operation{op}}))
			_, err := stream.Recv()
			return err
		}
		require.NoError(t, put())

		s.start(2, home, 1)
		time.Sleep(settlingTime)
		assert.ErrorContains(t, put(), "is not serving")
	})
}

// The member has no quorum, so it keeps asking its join, and may do so before the stray node has been called.
func TestLoneMemberOutlastsAStrayNodeThatStartsLater(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, repeatsTheGuard)
	for delay := time.Duration(0); delay < time.Second; delay += 250 * time.Millisecond {
		atSite(t, func(t *testing.T, s *site) {
			s.form(elsewhere, []uint64{1}, 1)
			s.kill(1)
			s.form(home, []uint64{1}, 1, 2, 3)
			s.kill(1, 2, 3)
			s.start(2, home, 1)
			time.Sleep(settlingTime + delay)
			s.start(1, elsewhere, 1).requireNoService(t)
			assert.NoError(t, s.runs[2].Err())
		})
	}
}

func TestNewNodeDoesNotChooseBetweenTwoClusters(t *testing.T) {
	atSite(t, func(t *testing.T, s *site) {
		s.form(home, []uint64{1}, 1)
		id := s.form(home, []uint64{2}, 2)
		s.start(3, home, 1, 2).requireNoService(t)
		assert.Contains(t, s.runs[3].keeper.joinWaitReason(), "join leads to two clusters")
		s.kill(1)
		s.requireService(id, 3)
	})
}
