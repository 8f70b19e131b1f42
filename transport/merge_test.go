package transport

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
)

// nextAppend is like appendMessage, but the entry at index is of the leader's own term.
func nextAppend(index uint64, sizes ...int) *pb.Message {
	m := appendMessage(index, sizes...)
	m.LogTerm = m.Term
	return m
}

func TestMergeFirst(t *testing.T) {
	laterTerm := nextAppend(6)
	laterTerm.Term = new(uint64(4))
	type messages = []*pb.Message
	for name, test := range map[string]struct {
		queued messages
		sent   sentRange
		want   []string // the previous index, the number of entries and the commit index of each append
	}{
		"contiguous": {
			queued: messages{nextAppend(5, 9), nextAppend(6, 9, 9), nextAppend(8, 9)},
			want:   []string{"5+4 108"},
		},
		"commit indexes": {
			queued: messages{nextAppend(5), nextAppend(5, 9), nextAppend(6), nextAppend(6, 9), nextAppend(7)},
			want:   []string{"5+2 107"},
		},
		"past a heartbeat": {
			queued: messages{nextAppend(5, 9), heartbeat(1, 2), nextAppend(6, 9), nextAppend(9, 9)},
			want:   []string{"5+2 106", "MsgHeartbeat", "9+1 109"},
		},
		"not past an append": {
			queued: messages{nextAppend(5, 9), nextAppend(2, 9), nextAppend(6, 9)},
			want:   []string{"5+1 105", "2+1 102", "6+1 106"},
		},
		"overlap": {
			queued: messages{nextAppend(5, 9, 9), nextAppend(6, 9)},
			want:   []string{"5+2 105", "6+1 106"},
		},
		"another term": {
			queued: messages{nextAppend(5, 9), laterTerm},
			want:   []string{"5+1 105", "6+0 106"},
		},
		"another log term": {
			queued: messages{nextAppend(5, 9), appendMessage(6, 9)},
			want:   []string{"5+1 105", "6+1 106"},
		},
		"full frame": {
			queued: messages{nextAppend(5, 400), nextAppend(6, 400), nextAppend(7, 400), nextAppend(8, 400)},
			want:   []string{"5+2 106", "7+2 108"},
		},
		"oversized": {
			queued: messages{nextAppend(5, 9), nextAppend(6, 2000), nextAppend(7, 9)},
			want:   []string{"5+1 105", "6+1 106", "7+1 107"},
		},
		"retransmission": {
			queued: messages{nextAppend(5, 9), nextAppend(6, 9), nextAppend(7, 9)},
			sent:   sentRange{term: 3, first: 1, last: 6},
			want:   []string{"5+1 105", "6+2 107"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			q := newSendQueue(1<<20, minQueueLength, new(peerCounters))
			var originals messages
			for _, m := range test.queued {
				originals = append(originals, proto.CloneOf(m))
				m.Entries = slices.Grow(m.Entries, 8) // Raft owns this capacity
				q.enqueue(newQueuedMessage(m))
			}
			var got []string
			for waiting := q.dequeueAll(); len(waiting) > 0; {
				var next queuedMessage
				next, waiting, _ = mergeFirst(waiting, 1000, 0, test.sent)
				q.release(next)
				m := next.message
				require.NoError(t, validateMessage(m, 2, 1))
				if m.GetType() == pb.MsgApp {
					got = append(got, fmt.Sprintf("%d+%d %d", m.GetIndex(), len(m.Entries), m.GetCommit()))
				} else {
					got = append(got, m.GetType().String())
				}
			}
			assert.Equal(t, test.want, got)
			assert.Zero(t, q.bytes.Load())
			assert.Zero(t, q.memory.Load())
			for i, m := range test.queued {
				assert.True(t, proto.Equal(originals[i], m), "message %d was modified", i)
				assert.Nil(t, m.Entries[:len(m.Entries)+1][len(m.Entries)], "capacity of message %d", i)
			}
		})
	}
}

// Merged appends fill a frame up to the lowest limit that applies, and are never split or rejected.
func TestMergingRespectsLimits(t *testing.T) {
	for _, strategy := range ChunkingStrategies() {
		for i, appendSize := range []int{0, 1500} {
			t.Run(fmt.Sprintf("%s/%d", strategy.Name, appendSize), func(t *testing.T) {
				testutil.InVirtualTime(t, func(t *testing.T) {
					a, b := startPairInMemory(t, Config{
						PeerTransport: PeerTransportUnary, Chunking: strategy.Name, Codec: codecNames[i],
						MaxMessageSize: 4500, ChunkSize: 2500, MaxAppendSize: appendSize,
					})
					b.stepDelay.Store(int64(time.Second))
					var sent []*pb.Message
					for i := range uint64(17) {
						sent = append(sent, nextAppend(5+i, 500))
						a.transport.Send(sent[i:])
						synctest.Wait()
					}
					time.Sleep(time.Minute)
					b.waitForEntries(t, sent...)

					perFrame := uint64(8)
					if appendSize > 0 {
						perFrame = 2
					} else if strategy.BoundsFrames() {
						perFrame = 4
					}
					assert.Equal(t, traffic{messages: 1 + 16/perFrame}, a.drainedTraffic(t, 2))
					assert.Equal(t, 1+16/perFrame, a.peerStats().AppendChunksSent.Load())
				})
			})
		}
	}
}

// Sixty appends of one entry each wait while a lane connects.
func TestStreamMergesTheAppendsThatWait(t *testing.T) {
	for name, test := range map[string]struct {
		cfg       Config
		entrySize int
		messages  uint64
		limitsHit [3]uint64 // MaxAppendCount, MaxAppendSize and ChunkSize
	}{
		"zero Config":  {entrySize: 100, messages: 1},
		"disabled":     {cfg: Config{DisableMerging: true}, entrySize: 100, messages: 60},
		"append count": {cfg: Config{MaxAppendCount: 20}, entrySize: 100, messages: 3, limitsHit: [3]uint64{2, 0, 0}},
		"append size":  {cfg: Config{MaxAppendSize: 2500}, entrySize: 500, messages: 15, limitsHit: [3]uint64{0, 14, 0}},
		"chunk size":   {cfg: Config{ChunkSize: 2500}, entrySize: 500, messages: 15, limitsHit: [3]uint64{0, 0, 14}},
		"large":        {entrySize: maxMergedOnStream / 2, messages: 60},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				a, b := startPairInMemory(t, test.cfg)
				a.transport.ResetPeer(2)
				var sent []*pb.Message
				for i := range uint64(60) {
					sent = append(sent, nextAppend(5+i, test.entrySize))
				}
				a.transport.Send(sent)
				b.waitForEntries(t, sent...)

				stats := a.peerStats()
				assert.Equal(t, test.messages, stats.MessagesSent.Load())
				assert.Equal(t, test.limitsHit,
					[3]uint64{stats.MergeCountReached.Load(), stats.MergeSizeReached.Load(), stats.ChunkSizeReached.Load()})
			})
		})
	}
}

// An unordered message holds up neither entries nor its like, but does not overtake entries.
func TestUnaryLaneWaitsOnlyForOrderedMessages(t *testing.T) {
	const roundTrip = time.Second
	ofType := func(kind pb.MessageType) *pb.Message {
		return &pb.Message{Type: kind.Enum(), From: new(uint64(1)), To: new(uint64(2)), Term: new(uint64(3))}
	}
	for _, m := range []*pb.Message{
		nextAppend(5), ofType(pb.MsgHeartbeat), ofType(pb.MsgHeartbeatResp), ofType(pb.MsgAppResp),
	} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			a, b := startPairInMemory(t, Config{PeerTransport: PeerTransportUnary, Lanes: LanesShared})
			b.stepDelay.Store(int64(roundTrip))
			for _, next := range []*pb.Message{m, m, nextAppend(5, 10), m} {
				a.transport.Send([]*pb.Message{next})
				synctest.Wait()
			}
			time.Sleep(roundTrip / 2)
			for _, want := range []int{3, 4} {
				time.Sleep(roundTrip)
				b.withLock(func() { assert.Equal(t, want, b.steps, "%v", m.GetType()) })
			}
		})
	}
}

// The lane learns why a call failed even if it did not wait for it.
func TestUnorderedCallFailsTheSender(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		a, _ := startPairInMemory(t, Config{PeerTransport: PeerTransportUnary})
		conn := &connection{remoteNode: (*a.transport.peers.Load())[2].remoteNode}
		defer conn.close()
		sender, err := newFrameSender(t.Context(), conn)
		require.NoError(t, err)
		defer sender.close()

		misaddressed := &frame{From: 1, To: 9, unordered: true}
		require.NoError(t, sender.send(misaddressed))
		<-sender.done()
		assert.Equal(t, codes.PermissionDenied, status.Code(sender.err()))
		assert.Equal(t, codes.PermissionDenied, status.Code(sender.send(misaddressed)))
	})
}

// Each ReadIndex round adds an empty probe to the queue while the original crosses a slow link.
func TestRepeatedProbesShareAnRPC(t *testing.T) {
	var sent sentRange
	sent.add(appendMessage(5, 10))
	q := newSendQueue(1<<20, minQueueLength, new(peerCounters))
	for range 100 {
		m := appendMessage(5)
		q.enqueue(newQueuedMessage(m))
	}
	_, rest, _ := mergeFirst(q.dequeueAll(), 1024, 0, sent)
	assert.Zero(t, len(rest), "messages left")
}
