package transport

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

var kinds = []struct{ kind, lanes string }{
	{PeerTransportStream, LanesSplit}, {PeerTransportStream, LanesShared}, {PeerTransportUnary, LanesSplit}, {PeerTransportUnary, LanesShared},
}

func eachKind(t *testing.T, test func(t *testing.T, cfg Config)) {
	t.Helper()
	for _, k := range kinds {
		t.Run(k.kind+"/"+k.lanes, func(t *testing.T) { test(t, Config{PeerTransport: k.kind, Lanes: k.lanes}) })
	}
}

func TestSendReceive(t *testing.T) {
	eachKind(t, func(t *testing.T, cfg Config) {
		a, b := pair(t, cfg)
		var sent []*pb.Message
		for i := range 200 {
			sent = append(sent, appendMessage(3*uint64(i), i, 2*i, 10))
			a.transport.Send(sent[i:])
		}
		a.transport.Send([]*pb.Message{heartbeat(1, 2)})
		b.receives(t, sent...)
		a.await(t, "round trips", func() bool { return a.stat().RoundTrips.Snapshot().Count() > 0 })
		assert.Equal(t, traffic{messages: 201}, a.traffic(t, 2))
		assert.EqualValues(t, 201, a.stat().FrameBytes.Snapshot().Count())
		assert.EqualValues(t, map[string]int{LanesSplit: 2, LanesShared: 1}[cfg.Lanes], a.stat().Dials.Load())
	})
}

// Messages passed to Step don't refer to pooled memory. TestMain overwrites released buffers, and later frames reuse
// them. Every receiver accepts every codec.
func TestHandedUpIsKept(t *testing.T) {
	for _, cfg := range []Config{{PeerTransport: PeerTransportStream}, {PeerTransport: PeerTransportStream, FastPath: true}, {PeerTransport: PeerTransportUnary}} {
		for i, codec := range codecNames {
			for j, compression := range compressions {
				t.Run(fmt.Sprintf("%s/direct=%v/%s/%s", cfg.PeerTransport, cfg.FastPath, codec, compression), func(t *testing.T) {
					cfg.Codec, cfg.Compression = codec, compression
					a := startServer(t, 1, cfg)
					cfg.Codec, cfg.Compression = codecNames[(i+1)%len(codecNames)], compressions[(j+1)%len(compressions)]
					b := startServer(t, 2, cfg)
					connect(t, a, b)
					var sent []*pb.Message
					for i, size := range []int{0, 1, 100, 1000, 1024, 1025, 10000, 16 << 10, 16<<10 + 1, 64 << 10, 200000, 1<<20 + 5} {
						sent = append(sent, appendMessage(3*uint64(i), size, 100, i))
						beat := heartbeat(1, 2)
						beat.Context = randomBytes(8, uint64(i))
						a.transport.Send([]*pb.Message{sent[i], beat})
					}
					b.receives(t, sent...)
					var contexts, want [][]byte
					b.await(t, "heartbeats", func() bool {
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
					assert.Equal(t, want, contexts)
				})
			}
		}
	}
}

// Each strategy sends entries of several sizes to a peer with a receive limit of 1 KiB.
func TestStrategiesOverRealLimit(t *testing.T) {
	const limit = 1024
	largest := int(MaxEntrySize(ChunkingNone, limit))
	for _, kind := range []string{PeerTransportStream, PeerTransportUnary} {
		for _, name := range strategies {
			for _, test := range []struct {
				entry  int
				passes bool
			}{
				{200, true}, {largest, true}, {limit, name == ChunkingFragment}, {64 << 10, name == ChunkingFragment},
			} {
				t.Run(fmt.Sprintf("%s/%s/%d", kind, name, test.entry), func(t *testing.T) {
					a, b := pair(t, Config{PeerTransport: kind, Chunking: name, MaxMessageSize: limit, ChunkSize: limit})
					m := appendMessage(5)
					m.Entries = []*pb.Entry{entryOf(6, test.entry)}
					a.transport.Send([]*pb.Message{m})
					want := min(MaxEntrySize(name, limit), maxReassembledSize)
					a.await(t, "entry limit", func() bool { return len(a.limits) > 0 && a.limits[len(a.limits)-1] == want })
					if test.passes {
						b.await(t, "the entry", func() bool { return len(b.stepped) == 1 })
						require.True(t, proto.Equal(b.stepped[0], m))
						require.Empty(t, a.stat().Problem)
						return
					}
					a.await(t, "problem", func() bool { return strings.HasPrefix(a.stat().Problem, "cannot follow: message ") })
					// Raft keeps probing. Nothing is sent except one message of strategy
					// reactive, which has to learn the limit from its refusal.
					for i := range uint64(50) {
						again := proto.CloneOf(m)
						again.Index = &i // the queue ignores repetitions
						a.transport.Send([]*pb.Message{again})
					}
					a.await(t, "drops", func() bool { return a.stat().DroppedTooLarge.Load() == 51 })
					refusals := uint64(0)
					if name == ChunkingReactive {
						refusals = 1
					}
					assert.Equal(t, traffic{refusals, 51, refusals, 1, a.stat().Problem}, a.traffic(t, 2))
					_, wire := b.wire.get()
					require.True(t, wire <= limit, "a message of %d bytes got through", wire)
					a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(5, 10)})
					b.await(t, "messages that fit", func() bool { return len(b.stepped) == 2 })
					a.await(t, "the problem's end", func() bool { return a.stat().Problem == "" })
				})
			}
		}
	}
}

// Strategy reactive exceeds the limit once. It loses no message, keeps their order and the
// connection, and never exceeds the limit again.
func TestReactiveLearnsOnce(t *testing.T) {
	eachKind(t, func(t *testing.T, cfg Config) {
		cfg.Chunking, cfg.MaxMessageSize = ChunkingReactive, 4096
		a, b := pair(t, cfg)
		dials := a.stat().Dials.Load()
		var sent []*pb.Message
		for i := range uint64(300) {
			m := appendMessage(5*i, 100, 200, 100, 200, 100)
			if i >= 100 { // together above the limit, many at a time
				m = appendMessage(5*i, 1000, 1000, 1000, 1000, int(i))
			}
			sent = append(sent, m)
			a.transport.Send([]*pb.Message{m})
		}
		b.receives(t, sent...)
		assert.Equal(t, traffic{messages: a.stat().MessagesSent.Load(), refusals: 1}, a.traffic(t, 2))
		assert.Equal(t, dials, a.stat().Dials.Load())
	})
}

func TestSendNeverBlocks(t *testing.T) {
	a := startServer(t, 1, Config{MaxQueueBytes: 1 << 20})
	a.transport.SetPeers([]Peer{{ID: 2, Address: "127.0.0.1:1"}})
	began := time.Now()
	for i := range 20000 {
		a.transport.Send([]*pb.Message{appendMessage(uint64(i), 1000), heartbeat(1, 2)})
	}
	assert.Less(t, time.Since(began), time.Minute) // 3 ms each: a blocking Send takes longer
	s := a.stat()
	require.True(t, s.QueueBytes <= 2*(1<<20)+2000, "%+v", s)
	assert.GreaterOrEqual(t, s.dropped(), uint64(30000))
	assert.Positive(t, s.DroppedDisconnected.Load())
	a.transport.Send([]*pb.Message{heartbeat(1, 9), heartbeat(1, 9), heartbeat(4, 2)})
	got := a.transport.NodeStats().DroppedUnknownPeer
	assert.EqualValues(t, 3, got, "%d of 3 messages for nobody are counted", got)
}

// While all is well nothing connects. A broken connection is reported once, however many messages and attempts to
// reconnect fail. The next break is reported again.
func TestUnreachableOncePerBreak(t *testing.T) {
	eachKind(t, func(t *testing.T, cfg Config) {
		synctest.Test(t, func(t *testing.T) {
			a, b := pairInMemory(t, cfg)
			send := func() { a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(1, 10)}) }
			for breaks := 1; breaks <= 2; breaks++ {
				dials := a.stat().Dials.Load()
				b.change(func() { b.steps = 0 })
				for range 100 {
					send()
					time.Sleep(10 * time.Millisecond)
				}
				b.await(t, "all messages", func() bool { return b.steps == 200 })
				assert.Equal(t, dials, a.stat().Dials.Load())
				b.stop()
				a.await(t, "attempts to connect", func() bool { send(); return a.stat().Dials.Load() >= dials+3 })
				assert.Equal(t, breaks, a.down[2], "reports")
				assert.NotEmpty(t, a.stat().Problem)
				b = b.again()
				a.await(t, "connection", func() bool { return a.stat().Connected })
			}
		})
	})
}

// Without traffic TCP forgets how fast it may send.
func TestHeartbeatsTakeEveryLane(t *testing.T) {
	eachKind(t, func(t *testing.T, cfg Config) {
		a, b := pair(t, cfg)
		beat := heartbeat(1, 2)
		beat.Context = nil
		a.transport.Send([]*pb.Message{beat})
		lanes := map[string]int{LanesSplit: 2, LanesShared: 1}[cfg.Lanes]
		b.await(t, "the heartbeats", func() bool { return len(b.stepped) == lanes })
	})
}
