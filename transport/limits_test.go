package transport

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/host"
	"raftlab/internal/testutil"
)

// appendTo returns an append from node 1 with one entry of the given size.
func appendTo(to uint64, size int) *pb.Message {
	m := appendMessage(5, size)
	m.To = new(to)
	return m
}

// connectTo makes a and each of the other servers peers, and waits until a is connected to all.
func connectTo(t *testing.T, a *testServer, peers ...*testServer) {
	t.Helper()
	list := make([]Peer, len(peers))
	for i, p := range peers {
		list[i] = p.peer()
		p.transport.SetPeers([]Peer{a.peer()})
	}
	a.transport.SetPeers(list)
	a.waitFor(t, "connections", func() bool {
		for _, s := range a.transport.PeerStats() {
			if !s.Connected {
				return false
			}
		}
		return true
	})
}

func (s *testServer) peerStatsFor(id uint64) PeerStats {
	for _, p := range s.transport.PeerStats() {
		if p.ID == id {
			return p
		}
	}
	return PeerStats{}
}

// Each peer receives frames within its own limit, regardless of the limits of other peers.
func TestLimitsDifferByPeer(t *testing.T) {
	limits := map[uint64]int{2: 1 << 10, 3: 64 << 10, 4: 4 << 20}
	for _, peerTransport := range []string{PeerTransportStream, PeerTransportUnary} {
		t.Run(peerTransport, func(t *testing.T) {
			cfg := Config{PeerTransport: peerTransport, MaxMessageSize: 4 << 20}
			a := startServer(t, 1, cfg)
			var peers []*testServer
			for id := uint64(2); id <= 4; id++ {
				cfg.MaxMessageSize = limits[id]
				peers = append(peers, startServer(t, id, cfg))
			}
			connectTo(t, a, peers...)
			const size = 300 << 10
			for id := range limits {
				a.transport.Send([]*pb.Message{appendTo(id, size)})
			}
			for _, p := range peers {
				id := p.identity.NodeID
				p.waitFor(t, "the entry", func() bool { return len(p.stepped) == 1 })
				assert.True(t, proto.Equal(p.stepped[0], appendTo(id, size)), "node %d received a different message", id)
				want := min(limits[id], frameSize(appendTo(id, size)))
				frames, largest := p.wire.get()
				assert.Equal(t, want, largest)
				assert.Equal(t, fragmentCount(entrySize(appendTo(id, size).Entries[0]), limits[id]), frames)
				s := a.peerStatsFor(id)
				require.Equal(t, limits[id], int(s.ReceiveLimitBytes.Load()), "node %d: %+v", id, s)
				require.Equal(t, "", s.Problem, "node %d: %+v", id, s)
			}
		})
	}
}

func TestMaxEntrySizeTracksPeers(t *testing.T) {
	cfg := Config{Chunking: ChunkingNone, MaxMessageSize: 4 << 20}
	a := startServer(t, 1, cfg)
	servers := map[uint64]*testServer{}
	for id, limit := range map[uint64]int{2: 1 << 10, 3: 64 << 10, 4: 4 << 20, 5: 8 << 20} {
		servers[id] = startServer(t, id, Config{Chunking: ChunkingNone, MaxMessageSize: limit})
	}
	for _, step := range []struct {
		peers    []uint64
		minLimit int
	}{
		{peers: nil, minLimit: 4 << 20},
		{peers: []uint64{5}, minLimit: 4 << 20}, // the node's own limit counts, because another node may become the leader
		{peers: []uint64{4, 5}, minLimit: 4 << 20},
		{peers: []uint64{3, 4, 5}, minLimit: 64 << 10},
		{peers: []uint64{2, 3, 4, 5}, minLimit: 1 << 10},
		{peers: []uint64{3, 4}, minLimit: 64 << 10},
		{peers: []uint64{4}, minLimit: 4 << 20},
		{peers: []uint64{2}, minLimit: 1 << 10},
		{peers: nil, minLimit: 4 << 20},
	} {
		var peers []*testServer
		for _, id := range step.peers {
			peers = append(peers, servers[id])
		}
		connectTo(t, a, peers...)
		want := MaxEntrySize(ChunkingNone, step.minLimit)
		a.waitFor(t, fmt.Sprintf("peers %v: entries up to %d", step.peers, want), func() bool {
			return len(a.maxEntrySizes) > 0 && a.maxEntrySizes[len(a.maxEntrySizes)-1] == want
		})
	}
}

// If an entry exceeds a peer's limit, the sender reports a problem for that peer only. Replication
// recovers when the peer raises its limit or the sender switches to chunking=fragment.
func TestRecoveryFromOversizedEntry(t *testing.T) {
	testutil.SkipIfShort(t)
	const size, low = 1 << 20, 64 << 10
	restart := func(t *testing.T, s *testServer, cfg Config) *testServer {
		t.Helper()
		s.stop()
		return startServerAt(t, s.fakeNode, cfg, s.address)
	}
	for _, name := range []string{ChunkingNone, ChunkingRaft, ChunkingReactive} {
		for _, fix := range []string{"peer raises its limit", "sender fragments"} {
			t.Run(name+"/"+fix, func(t *testing.T) {
				cfg := Config{Chunking: name, MaxMessageSize: 4 << 20}
				a := startServer(t, 1, cfg)
				b := startServer(t, 2, cfg)
				c := startServer(t, 3, Config{Chunking: name, MaxMessageSize: low})
				connectTo(t, a, b, c)
				send := func() { a.transport.Send([]*pb.Message{appendTo(2, size), appendTo(3, size)}) }
				send()
				a.waitFor(t, "problem", func() bool {
					problem := a.peerStatsFor(3).Problem
					return strings.HasPrefix(problem, "message too large: grpc: received message larger than max (10") &&
						strings.Contains(problem, " vs. 65536); raise")
				})
				for arrived := 1; arrived <= 21; arrived++ {
					b.waitFor(t, "entries at the other peer", func() bool { return len(b.stepped) == arrived })
					if arrived < 21 {
						send()
					}
				}
				assert.Equal(t, traffic{messages: 21}, a.drainedTraffic(t, 2), "the other peer")
				_, largest := c.wire.get()
				assert.True(t, largest <= low, "a message of %d bytes got through", largest)
				// Smaller messages still arrive.
				a.transport.Send([]*pb.Message{heartbeat(1, 3)})
				c.waitFor(t, "a heartbeat", func() bool { return len(c.stepped) == 1 })

				if fix == "sender fragments" {
					cfg.Chunking = ChunkingFragment
					a = restart(t, a, cfg)
					connectTo(t, a, b, c)
				} else {
					c = restart(t, c, cfg)
				}
				testutil.Eventually(t, "the entry", func() (arrived bool) {
					send() // Raft retransmits until it gets a response
					c.withLock(func() {
						arrived = slices.ContainsFunc(c.stepped, func(m *pb.Message) bool { return proto.Equal(m, appendTo(3, size)) })
					})
					return arrived
				})
				a.waitFor(t, "the problem to clear", func() bool { return a.peerStatsFor(3).Problem == "" })
			})
		}
	}
}

// While a large entry is being sent in fragments, a heartbeat overtakes it with lanes=split, but
// waits behind it with lanes=shared. In the first case the link is so slow that the entry takes 15
// seconds, so the result does not depend on the machine.
func TestHeadOfLineBlocking(t *testing.T) {
	testutil.SkipIfShort(t)
	const size = 16 << 20
	for _, chunk := range []int{1 << 10, 64 << 10} {
		for lanes, bandwidth := range map[string]int64{LanesSplit: 1 << 20, LanesShared: 64 << 20} {
			t.Run(fmt.Sprintf("%s/%dKiB", lanes, chunk>>10), func(t *testing.T) {
				cfg := Config{Lanes: lanes, ChunkSize: chunk, MaxMessageSize: 64 << 10}
				a, b := startLinkedPair(t, cfg, host.Faults{Bandwidth: bandwidth})
				a.transport.Send([]*pb.Message{appendMessage(5, size)})
				b.waitFor(t, "some frames", func() bool {
					frames, _ := b.wire.get()
					return frames >= 3
				})
				a.transport.Send([]*pb.Message{heartbeat(1, 2)})
				b.waitFor(t, "the heartbeat", func() bool {
					return len(b.stepped) > 0 && b.stepped[len(b.stepped)-1].GetType() == pb.MsgHeartbeat
				})
				if lanes == LanesSplit {
					assert.Len(t, b.stepped, 1, "the entry is still in flight")
					assert.Greater(t, a.peerStats().QueueBytes, uint64(size/2))
					return
				}
				assert.Len(t, b.stepped, 2, "after the entry")
				frames, _ := b.wire.get()
				assert.Equal(t, fragmentCount(entrySize(appendMessage(5, size).Entries[0]), chunk)+1, frames)
			})
		}
	}
}

// With chunking=reactive, a lane keeps a message only until the peer has acknowledged it.
func TestReactiveChunkingForgetsAcknowledgedMessages(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		a, _ := startPairInMemory(t, Config{Chunking: ChunkingReactive})
		for i := range uint64(4 * ackAfterFrames) {
			a.transport.Send([]*pb.Message{appendMessage(i, 100)})
			settle()
		}
		unacked := (*a.transport.peers.Load())[2].lanes[1].unacked
		assert.NotEmpty(t, unacked)
		assert.LessOrEqual(t, len(unacked), ackAfterFrames+1)
	})
}

// The entry has the longest encoding that its other fields can have.
func TestLargestProposal(t *testing.T) {
	for _, chunking := range []string{ChunkingNone, ChunkingFragment} {
		if chunking == ChunkingFragment && testing.Short() {
			continue // it moves 256 MiB
		}
		a, b := startPair(t, Config{Chunking: chunking})
		m := appendMessage(1<<63, 0)
		m.Term, m.Entries[0].Term = new(uint64(1<<63)), new(uint64(1<<63))
		m.Entries[0].Data = make([]byte, a.transport.MaxProposalSize())
		a.transport.Send([]*pb.Message{m})
		b.waitForEntries(t, m)
	}
}

func TestOversizedProposalIsLogged(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{})
		require.Equal(t, 256<<20, a.transport.MaxProposalSize())
		m := proposal(1, 2)
		m.Entries[0].Data = make([]byte, 256<<20+1)
		assert.False(t, isDelivered(a, b, m))
		assert.Equal(t, 1, a.logs.Count("its data has 268435457 bytes, but the limit is 268435456"))
		assert.True(t, isDelivered(a, b, proposal(1, 2)))
	})
}
