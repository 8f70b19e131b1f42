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

	"raftlab/internal/testutil"
)

// appendTo returns an append from node 1 with one entry of this size.
func appendTo(to uint64, size int) *pb.Message {
	m := appendMessage(5, size)
	m.To = new(to)
	return m
}

// connectTo makes a and each of the others peers, and waits for a's connections.
func connectTo(t *testing.T, a *testServer, peers ...*testServer) {
	t.Helper()
	list := make([]Peer, len(peers))
	for i, p := range peers {
		list[i] = p.peer()
		p.transport.SetPeers([]Peer{a.peer()})
	}
	a.transport.SetPeers(list)
	a.await(t, "connections", func() bool {
		for _, s := range a.transport.PeerStats() {
			if !s.Connected {
				return false
			}
		}
		return true
	})
}

func (s *testServer) statOf(id uint64) PeerStats {
	for _, p := range s.transport.PeerStats() {
		if p.ID == id {
			return p
		}
	}
	return PeerStats{}
}

// Each peer gets frames within its own limit, whatever the limits of others. The largest
// entry depends on the current peers.
func TestLimitsDifferByPeer(t *testing.T) {
	limits := map[uint64]int{2: 1 << 10, 3: 64 << 10, 4: 4 << 20}
	for _, kind := range []string{PeerTransportStream, PeerTransportUnary} {
		t.Run(kind, func(t *testing.T) {
			cfg := Config{PeerTransport: kind, MaxMessageSize: 4 << 20}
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
				p.await(t, "the entry", func() bool { return len(p.stepped) == 1 })
				assert.True(t, proto.Equal(p.stepped[0], appendTo(id, size)), "node %d has something else", id)
				want := min(limits[id], frameSize(appendTo(id, size)))
				frames, largest := p.wire.get()
				assert.Equal(t, want, largest)
				assert.Equal(t, fragmentFrames(entrySize(appendTo(id, size).Entries[0]), limits[id]), frames)
				s := a.statOf(id)
				require.Equal(t, limits[id], int(s.ReceiveLimitBytes.Load()), "node %d: %+v", id, s)
				require.Equal(t, "", s.Problem, "node %d: %+v", id, s)
			}
		})
	}
}

func TestEntryLimitFollowsPeers(t *testing.T) {
	cfg := Config{Chunking: ChunkingNone, MaxMessageSize: 4 << 20}
	a := startServer(t, 1, cfg)
	servers := map[uint64]*testServer{}
	for id, limit := range map[uint64]int{2: 1 << 10, 3: 64 << 10, 4: 4 << 20, 5: 8 << 20} {
		servers[id] = startServer(t, id, Config{Chunking: ChunkingNone, MaxMessageSize: limit})
	}
	for _, step := range []struct {
		peers []uint64
		least int
	}{
		{nil, 4 << 20},
		{[]uint64{5}, 4 << 20}, // its own limit counts, because other nodes may lead
		{[]uint64{4, 5}, 4 << 20},
		{[]uint64{3, 4, 5}, 64 << 10},
		{[]uint64{2, 3, 4, 5}, 1 << 10},
		{[]uint64{3, 4}, 64 << 10},
		{[]uint64{4}, 4 << 20},
		{[]uint64{2}, 1 << 10},
		{nil, 4 << 20},
	} {
		var peers []*testServer
		for _, id := range step.peers {
			peers = append(peers, servers[id])
		}
		connectTo(t, a, peers...)
		want := MaxEntrySize(ChunkingNone, step.least)
		a.await(t, fmt.Sprintf("peers %v: entries up to %d", step.peers, want), func() bool {
			return len(a.limits) > 0 && a.limits[len(a.limits)-1] == want
		})
	}
}

// A peer that accepts less than an entry in the log is reported as unable to follow. Other
// peers are not affected. The peer follows again when it accepts more or the sender
// fragments entries.
func TestCannotFollowHeals(t *testing.T) {
	testutil.SkipIfShort(t)
	const size, low = 1 << 20, 64 << 10
	restart := func(t *testing.T, s *testServer, cfg Config) *testServer {
		t.Helper()
		s.stop()
		return startServerAt(t, s.fakeNode, cfg, s.address)
	}
	for _, name := range []string{ChunkingNone, ChunkingRaft, ChunkingReactive} {
		for _, heal := range []string{"peer takes more", "sender cuts"} {
			t.Run(name+"/"+heal, func(t *testing.T) {
				cfg := Config{Chunking: name, MaxMessageSize: 4 << 20}
				a, b, c := startServer(t, 1, cfg), startServer(t, 2, cfg), startServer(t, 3, Config{Chunking: name, MaxMessageSize: low})
				connectTo(t, a, b, c)
				send := func() { a.transport.Send([]*pb.Message{appendTo(2, size), appendTo(3, size)}) }
				send()
				a.await(t, "problem", func() bool {
					problem := a.statOf(3).Problem
					return strings.HasPrefix(problem, "cannot follow: message 10") && strings.Contains(problem, " > limit 65536 bytes; raise")
				})
				for arrived := 1; arrived <= 21; arrived++ {
					b.await(t, "entries of the other", func() bool { return len(b.stepped) == arrived })
					if arrived < 21 {
						send()
					}
				}
				assert.Equal(t, traffic{messages: 21}, a.traffic(t, 2), "the other peer")
				_, largest := c.wire.get()
				assert.True(t, largest <= low, "a message of %d bytes got through", largest)
				// Smaller messages still arrive.
				a.transport.Send([]*pb.Message{heartbeat(1, 3)})
				c.await(t, "a heartbeat", func() bool { return len(c.stepped) == 1 })

				if heal == "sender cuts" {
					cfg.Chunking = ChunkingFragment
					a = restart(t, a, cfg)
					connectTo(t, a, b, c)
				} else {
					c = restart(t, c, cfg)
				}
				testutil.Eventually(t, "it follows", func() (follows bool) {
					send() // raft repeats it until it is answered
					c.change(func() {
						follows = slices.ContainsFunc(c.stepped, func(m *pb.Message) bool { return proto.Equal(m, appendTo(3, size)) })
					})
					return follows
				})
				a.await(t, "the problem's end", func() bool { return a.statOf(3).Problem == "" })
			})
		}
	}
}

// While a large entry is being sent in small frames, a control message overtakes it on its
// own lane but waits behind it on a shared one. The entry takes 15 seconds on the slow
// link, so the heartbeat arrives first on any machine.
func TestLanesOrder(t *testing.T) {
	testutil.SkipIfShort(t)
	const size = 16 << 20
	for _, chunk := range []int{1 << 10, 64 << 10} {
		for lanes, rate := range map[string]int64{LanesSplit: 1 << 20, LanesShared: 64 << 20} {
			t.Run(fmt.Sprintf("%s/%dKiB", lanes, chunk>>10), func(t *testing.T) {
				a, b := pair(t, Config{Lanes: lanes, ChunkSize: chunk, MaxMessageSize: 64 << 10, Faults: Faults{Bandwidth: rate}})
				a.transport.Send([]*pb.Message{appendMessage(5, size)})
				b.await(t, "some frames", func() bool { frames, _ := b.wire.get(); return frames >= 3 })
				a.transport.Send([]*pb.Message{heartbeat(1, 2)})
				b.await(t, "the heartbeat", func() bool {
					return len(b.stepped) > 0 && b.stepped[len(b.stepped)-1].GetType() == pb.MsgHeartbeat
				})
				if lanes == LanesSplit {
					assert.Len(t, b.stepped, 1, "the entry is still under way")
					assert.Greater(t, a.stat().QueueBytes, uint64(size/2))
					return
				}
				assert.Len(t, b.stepped, 2, "after the entry")
				frames, _ := b.wire.get()
				assert.Equal(t, fragmentFrames(entrySize(appendMessage(5, size).Entries[0]), chunk)+1, frames)
			})
		}
	}
}
