package transport_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/transport"
)

// service is an ordinary user of raft.Node, whose state is the last value that was proposed.
type service struct {
	raft.Node

	storage   *raft.MemoryStorage
	transport *transport.Transport

	mu        sync.Mutex
	value     []byte
	applied   uint64
	members   *raftpb.ConfState
	snapshots int
	reads     []string
}

func peer(id uint64) transport.Peer {
	return transport.Peer{ID: id, Address: fmt.Sprintf("node%d:1", id)}
}

// startService starts a node that never campaigns by itself. Without members, it waits to be added.
func startService(t *testing.T, network *simnet.Network, cfg transport.Config, id uint64, members ...uint64) *service {
	t.Helper()
	s := &service{storage: raft.NewMemoryStorage()}
	raftConfig := &raft.Config{
		ID: id, Storage: s.storage, ElectionTick: 1 << 20, HeartbeatTick: 1, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 64,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	}
	var raftPeers []raft.Peer
	for _, member := range members {
		raftPeers = append(raftPeers, raft.Peer{ID: member})
	}
	if len(members) > 0 {
		s.Node = raft.StartNode(raftConfig, raftPeers)
	} else {
		s.Node = raft.RestartNode(raftConfig)
	}

	cfg.Dial = network.Dialer(fmt.Sprint("node", id))
	cfg.Logger = slog.New(slog.DiscardHandler)
	s.transport = transport.New(cfg, transport.NodeHandler{ID: id, Node: s.Node, Address: peer(id).Address})
	server := grpc.NewServer(s.transport.ServerOptions()...)
	s.transport.Register(server)
	listener := network.Listen(peer(id).Address)
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(listener) })
	running.Go(func() { s.run(t.Context()) })
	t.Cleanup(func() {
		s.transport.Close()
		server.Stop()
		running.Wait()
		s.Stop()
	})
	return s
}

func (s *service) run(ctx context.Context) {
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			s.Tick()
		case rd := <-s.Ready():
			s.handle(&rd)
			s.Advance()
		case <-ctx.Done():
			return
		}
	}
}

func (s *service) handle(rd *raft.Ready) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !raft.IsEmptySnap(rd.Snapshot) {
		must(s.storage.ApplySnapshot(rd.Snapshot))
		s.value = rd.Snapshot.GetData()
		s.snapshots++
	}
	must(s.storage.Append(rd.Entries))
	s.transport.Send(rd.Messages)

	for _, e := range rd.CommittedEntries {
		s.applied = e.GetIndex()
		if e.GetType() == raftpb.EntryConfChange {
			change := new(raftpb.ConfChange)
			must(proto.Unmarshal(e.GetData(), change))
			s.setMembers(s.ApplyConfChange(change))
		} else if len(e.GetData()) > 0 {
			s.value = e.GetData()
		}
	}
	for _, read := range rd.ReadStates {
		s.reads = append(s.reads, string(read.RequestCtx))
	}
}

func (s *service) setMembers(members *raftpb.ConfState) {
	s.members = members
	var peers []transport.Peer
	for _, id := range append(members.GetLearners(), members.GetVoters()...) {
		peers = append(peers, peer(id))
	}
	s.transport.SetPeers(peers)
}

// settled waits for a second, and then locks s.
func (s *service) settled() (unlock func()) {
	time.Sleep(time.Second)
	s.mu.Lock()
	return s.mu.Unlock
}

// startServices starts nodes 1 to 3, without a leader.
func startServices(t *testing.T, cfg transport.Config) (network *simnet.Network, nodes map[uint64]*service) {
	t.Helper()
	network = simnet.New(1)
	nodes = map[uint64]*service{}
	for id := uint64(1); id <= 3; id++ {
		nodes[id] = startService(t, network, cfg, id, 1, 2, 3)
	}
	time.Sleep(time.Second)
	return network, nodes
}

func elect(t *testing.T, s *service) {
	t.Helper()
	require.NoError(t, s.Campaign(t.Context()))
	time.Sleep(time.Second)
	require.Equal(t, raft.StateLeader, s.Status().RaftState)
}

func randomValue(size int) []byte {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	return value
}

func TestFollowerForwardsItsRequests(t *testing.T) {
	for name, cfg := range map[string]transport.Config{
		"defaults": {},
		"opposite": {PeerTransport: transport.PeerTransportUnary, Lanes: transport.LanesShared, Codec: transport.CodecProto},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				_, nodes := startServices(t, cfg)
				elect(t, nodes[1])
				follower := nodes[2]

				value := randomValue(5 << 20)
				require.NoError(t, follower.Propose(t.Context(), value))
				require.NoError(t, follower.ReadIndex(t.Context(), []byte("read")))
				unlock := follower.settled()
				assert.True(t, bytes.Equal(value, follower.value), "the proposal was applied")
				assert.Equal(t, []string{"read"}, follower.reads)
				unlock()

				follower.TransferLeadership(t.Context(), 1, 3)
				time.Sleep(time.Second)
				assert.EqualValues(t, 3, follower.Status().Lead)
			})
		})
	}
}

// The learner knows no peer, so it has to respond to the address that the leader announces.
func TestLearnerCatchesUpThroughALargeSnapshot(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.InVirtualTime(t, func(t *testing.T) {
		network, nodes := startServices(t, transport.Config{})
		leader := nodes[1]
		elect(t, leader)
		add := &raftpb.ConfChange{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(4))}
		require.NoError(t, nodes[2].ProposeConfChange(t.Context(), add))

		state := randomValue(50_000_000)
		unlock := leader.settled()
		_, err := leader.storage.CreateSnapshot(leader.applied, leader.members, state)
		assert.NoError(t, err)
		assert.NoError(t, leader.storage.Compact(leader.applied))
		unlock()

		learner := startService(t, network, transport.Config{}, 4)
		time.Sleep(5 * time.Second)
		unlock = learner.settled()
		assert.Equal(t, 1, learner.snapshots)
		assert.True(t, bytes.Equal(state, learner.value), "the snapshot has %d bytes", len(learner.value))
		unlock()

		require.NoError(t, learner.Propose(t.Context(), []byte("next")))
		defer learner.settled()()
		assert.True(t, bytes.Equal([]byte("next"), learner.value), "the log continues after the snapshot")
	})
}

// A raft.Node without a leader does not accept proposals, which must not block the votes in their lane for good.
func TestProposalsDoNotPreventAnElection(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		_, nodes := startServices(t, transport.Config{Lanes: transport.LanesShared})
		for range 100 {
			for to := uint64(2); to <= 3; to++ {
				nodes[1].transport.Send([]*raftpb.Message{
					{Type: raftpb.MsgProp.Enum(), From: new(uint64(1)), To: &to, Entries: []*raftpb.Entry{{}}},
				})
			}
		}
		time.Sleep(2 * time.Second)
		elect(t, nodes[1])
	})
}

// With gRPC's default policy, a server closes an idle connection after its third ping.
func TestIdleConnectionsStayOpen(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		_, nodes := startServices(t, transport.Config{})
		dials := nodes[1].transport.PeerStats()[0].Dials.Load()
		time.Sleep(2 * time.Minute)
		assert.Equal(t, dials, nodes[1].transport.PeerStats()[0].Dials.Load())
	})
}
