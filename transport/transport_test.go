package transport

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/instrument"
	"raftlab/internal/testutil"
)

// forEachLayout runs a test with each combination of peer-transport and lanes.
func forEachLayout(t *testing.T, test func(t *testing.T, cfg Config)) {
	t.Helper()
	for _, peerTransport := range []string{PeerTransportStream, PeerTransportUnary} {
		for _, lanes := range []string{LanesSplit, LanesShared} {
			t.Run(peerTransport+"/"+lanes, func(t *testing.T) {
				test(t, Config{PeerTransport: peerTransport, Lanes: lanes})
			})
		}
	}
}

func TestSendReceive(t *testing.T) {
	forEachLayout(t, func(t *testing.T, cfg Config) {
		a, b := startPair(t, cfg)
		var sent []*pb.Message
		for i := range 200 {
			sent = append(sent, appendMessage(3*uint64(i), i, 2*i, 10))
			a.transport.Send(sent[i:])
		}
		a.transport.Send([]*pb.Message{heartbeat(1, 2)})
		b.waitForEntries(t, sent...)
		histograms := instrument.Of(a.transport).Peer(2)
		a.waitFor(t, "round trips", func() bool { return histograms.RoundTrips.Snapshot().Count() > 0 })
		assert.Equal(t, traffic{messages: 201}, a.drainedTraffic(t, 2))
		assert.EqualValues(t, 201, histograms.FrameBytes.Snapshot().Count())
		assert.EqualValues(t, map[string]int{LanesSplit: 2, LanesShared: 1}[cfg.Lanes], a.peerStats().Dials.Load())
	})
}

// Messages that are passed to Step must not refer to pooled memory, which TestMain poisons and
// later frames reuse. The receiver uses a different codec and compression than the sender.
func TestDeliveredMessagesOwnTheirMemory(t *testing.T) {
	sizes := []int{0, 1, 100, 1000, 1024, 1025, 10000, 16 << 10, 16<<10 + 1, 64 << 10, 200000, 1<<20 + 5}
	for _, cfg := range []Config{
		{PeerTransport: PeerTransportStream},
		{PeerTransport: PeerTransportUnary},
	} {
		for i, codec := range codecNames {
			for j, compression := range compressions {
				name := fmt.Sprintf("%s/%s/%s", cfg.PeerTransport, codec, compression)
				t.Run(name, func(t *testing.T) {
					cfg.Codec = codec
					cfg.Compression = compression
					a := startServer(t, 1, cfg)
					cfg.Codec = codecNames[(i+1)%len(codecNames)]
					cfg.Compression = compressions[(j+1)%len(compressions)]
					b := startServer(t, 2, cfg)
					connect(t, a, b)
					var sent []*pb.Message
					for i, size := range sizes {
						sent = append(sent, appendMessage(3*uint64(i), size, 100, i))
						beat := heartbeat(1, 2)
						beat.Term = new(uint64(1 + i)) // a unary lane merges the heartbeats of one term
						beat.Context = randomBytes(8, uint64(i))
						a.transport.Send([]*pb.Message{sent[i], beat})
					}
					b.waitForEntries(t, sent...)
					var contexts, want [][]byte
					b.waitFor(t, "heartbeats", func() bool {
						contexts = nil
						for _, m := range b.stepped {
							if m.GetType() == pb.MsgHeartbeat {
								contexts = append(contexts, m.GetContext())
							}
						}
						return len(contexts) == len(sent)
					})
					for i := range sent {
						want = append(want, randomBytes(8, uint64(i)))
					}
					if cfg.PeerTransport == PeerTransportUnary { // heartbeats may overtake each other
						assert.ElementsMatch(t, want, contexts)
					} else {
						assert.Equal(t, want, contexts)
					}
				})
			}
		}
	}
}

// Each chunking strategy sends entries of several sizes to a peer with a receive limit of 1 KiB.
func TestChunkingAgainstGRPCLimit(t *testing.T) {
	const limit = 1024
	largest := int(MaxEntrySize(ChunkingNone, limit))
	for _, peerTransport := range []string{PeerTransportStream, PeerTransportUnary} {
		for _, name := range strategies {
			for _, test := range []struct {
				entry  int
				passes bool
			}{
				{entry: 200, passes: true},
				{entry: largest, passes: true},
				{entry: limit, passes: LookupChunking(name).CutsEntries},
				{entry: 64 << 10, passes: LookupChunking(name).CutsEntries},
			} {
				t.Run(fmt.Sprintf("%s/%s/%d", peerTransport, name, test.entry), func(t *testing.T) {
					a, b := startPair(t, Config{PeerTransport: peerTransport, Chunking: name, MaxMessageSize: limit, ChunkSize: limit})
					m := appendMessage(5)
					m.Entries = []*pb.Entry{largestEntryWithin(6, test.entry)}
					a.transport.Send([]*pb.Message{m})
					want := min(MaxEntrySize(name, limit), maxReassembledSize)
					a.waitFor(t, "entry limit", func() bool {
						return len(a.maxEntrySizes) > 0 && a.maxEntrySizes[len(a.maxEntrySizes)-1] == want
					})
					if test.passes {
						b.waitFor(t, "the entry", func() bool { return len(b.stepped) == 1 })
						require.True(t, proto.Equal(b.stepped[0], m))
						require.Empty(t, a.peerStats().Problem)
						return
					}
					// Each of Raft's retries is sent, and rejected by the peer's gRPC.
					dials := a.peerStats().Dials.Load()
					a.waitFor(t, "a rejection", func() bool { return a.unreachable[2] == 1 })
					a.transport.Send([]*pb.Message{m})
					a.waitFor(t, "another rejection", func() bool { return a.unreachable[2] == 2 })
					sent := uint64(2)
					if LookupChunking(name).LearnsLimit {
						sent++
					}
					got := a.drainedTraffic(t, 2)
					assert.Equal(t, sent, got.messages)
					assert.Equal(t, sent, got.rejected)
					assert.EqualValues(t, 2, a.peerStats().DroppedTooLarge.Load())
					assert.Regexp(t, `^message too large: grpc: received message larger than max \(\d+ vs. 1024\); raise`, got.problem)
					assert.Equal(t, dials, a.peerStats().Dials.Load(), "the connection is kept")
					_, wire := b.wire.get()
					require.True(t, wire <= limit, "a message of %d bytes got through", wire)
					a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(5, 10)})
					b.waitFor(t, "messages that fit", func() bool { return len(b.stepped) == 2 })
					a.waitFor(t, "the problem to clear", func() bool { return a.peerStats().Problem == "" })
				})
			}
		}
	}
}

// With chunking=reactive, a lane exceeds the limit exactly once. It loses no messages, preserves
// their order and keeps its connection.
func TestReactiveChunkingLearnsLimitOnce(t *testing.T) {
	forEachLayout(t, func(t *testing.T, cfg Config) {
		cfg.Chunking = ChunkingReactive
		cfg.MaxMessageSize = 4096
		a, b := startPair(t, cfg)
		dials := a.peerStats().Dials.Load()
		var sent []*pb.Message
		for i := range uint64(300) {
			m := appendMessage(5*i, 100, 200, 100, 200, 100)
			if i >= 100 { // many appends in flight that exceed the limit
				m = appendMessage(5*i, 1000, 1000, 1000, 1000, int(i))
			}
			sent = append(sent, m)
			a.transport.Send([]*pb.Message{m})
		}
		b.waitForEntries(t, sent...)
		assert.Equal(t, traffic{messages: a.peerStats().MessagesSent.Load(), rejected: 1}, a.drainedTraffic(t, 2))
		assert.Equal(t, dials, a.peerStats().Dials.Load())
	})
}

func TestSendNeverBlocks(t *testing.T) {
	a := startServer(t, 1, Config{MaxQueueBytes: 1 << 20})
	a.transport.SetPeers([]Peer{{ID: 2, Address: "127.0.0.1:1"}})
	start := time.Now()
	for i := range 20000 {
		a.transport.Send([]*pb.Message{appendMessage(uint64(i), 1000), heartbeat(1, 2)})
	}
	assert.Less(t, time.Since(start), time.Minute) // allows 3 ms per call; a blocking Send takes longer
	s := a.peerStats()
	require.True(t, s.QueueBytes <= 2*(1<<20)+2000, "%+v", s)
	assert.GreaterOrEqual(t, s.dropped(), uint64(30000))
	assert.Positive(t, s.DroppedDisconnected.Load())
	a.transport.Send([]*pb.Message{heartbeat(1, 9), heartbeat(1, 9), heartbeat(4, 2)})
	got := a.transport.NodeStats().DroppedUnknownPeer
	assert.EqualValues(t, 3, got, "unroutable messages")
}

// A healthy lane never redials. A broken connection is reported once, however many messages and
// reconnection attempts fail, and the next break is reported again.
func TestUnreachableOncePerBreak(t *testing.T) {
	forEachLayout(t, func(t *testing.T, cfg Config) {
		testutil.InVirtualTime(t, func(t *testing.T) {
			a, b := startPairInMemory(t, cfg)
			send := func() { a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(1, 10)}) }
			for breaks := 1; breaks <= 2; breaks++ {
				dials := a.peerStats().Dials.Load()
				b.withLock(func() { b.steps = 0 })
				for range 100 {
					send()
					time.Sleep(10 * time.Millisecond)
				}
				b.waitFor(t, "all messages", func() bool { return b.steps == 200 })
				assert.Equal(t, dials, a.peerStats().Dials.Load())
				b.stop()
				a.waitFor(t, "attempts to connect", func() bool {
					send()
					return a.peerStats().Dials.Load() >= dials+3
				})
				assert.Equal(t, breaks, a.unreachable[2], "reports")
				assert.NotEmpty(t, a.peerStats().Problem)
				b = b.restart()
				a.waitFor(t, "connection", func() bool { return a.peerStats().Connected })
			}
		})
	})
}

// Followers send each other nothing until an election. Their lanes must have reconnected by then,
// or a leadership transfer after a restart loses its votes and waits for an election timeout.
func TestIdleLaneReconnectsToRestartedPeer(t *testing.T) {
	forEachLayout(t, func(t *testing.T, cfg Config) {
		testutil.InVirtualTime(t, func(t *testing.T) {
			a, b := startPairInMemory(t, cfg)
			b.stop()
			b = b.restart()
			time.Sleep(2 * maxBackoff)

			a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(1, 10)})
			b.waitFor(t, "the first messages after the restart", func() bool { return b.steps == 2 })
		})
	})
}

// A service that drives a RawNode passes each message to its loop, which has ended here.
func TestCloseCancelsStep(t *testing.T) {
	for _, m := range []*pb.Message{appendMessage(5, 10), defaultSnapshotMessage()} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			a, b := startPairInMemory(t, Config{})
			waiting := make(chan struct{})
			node := steppingNode{step: func(ctx context.Context, _ *pb.Message) error {
				close(waiting)
				<-ctx.Done()
				return ctx.Err()
			}}
			receiver := startInPlaceOf(t, b, NodeHandler{ID: 2, ClusterID: 77, Node: node})
			a.transport.SetPeers([]Peer{{ID: 2, Address: b.address}})
			time.Sleep(2 * maxBackoff)
			a.transport.Send([]*pb.Message{m})
			<-waiting

			closed := make(chan struct{})
			go func() {
				receiver.Close()
				close(closed)
			}()
			select {
			case <-closed:
			case <-time.After(time.Minute):
				t.Fatalf("Close waits for the Step of a %v", m.GetType())
			}
		})
	}
}
