package transport

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Bursts of small and large appends arrive in order and without stalls, for more than a minute.
// Neither a periodic job nor the handshakes of other connections may disturb them.
func TestFastPathKeepsOrderWithoutStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{FastPath: true})
		other := &connection{remoteNode: (*a.transport.peers.Load())[2].remoteNode}
		defer other.close()
		start := time.Now()
		sent := 0
		send := func(sizes ...int) {
			for _, size := range sizes {
				a.transport.Send([]*pb.Message{appendMessage(uint64(sent), size)})
				sent++
			}
			synctest.Wait() // no time passes
			b.withLock(func() { require.Len(t, b.stepped, sent, "an append stalled after %v", time.Since(start)) })
		}
		for range 330 {
			time.Sleep(200 * time.Millisecond)
			send(100, 100, 100)
			_, err := other.handshake(t.Context(), a.transport.lastEpoch.Add(1))
			require.NoError(t, err)
			send(32 << 10)
		}
		for i, m := range b.stepped {
			require.EqualValues(t, i, m.GetIndex())
		}
		frames, _ := b.wire.get()
		assert.Equal(t, 330, frames, "only the large appends pass through grpc-go")
	})
}

// Messages without entries spill over to the stream when too many calls are in flight. Later
// messages do not overtake them.
func TestFastPathKeepsOrderOfResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{FastPath: true})
		synctest.Wait()
		const count = 5000
		for i := range uint64(count) {
			a.transport.Send([]*pb.Message{{
				Type: pb.MsgAppResp.Enum(), From: new(uint64(1)), To: new(uint64(2)), Term: new(uint64(3)), Index: new(i),
			}})
		}
		b.waitFor(t, "all responses", func() bool { return len(b.stepped) == count })
		for i, m := range b.stepped {
			require.EqualValues(t, i, m.GetIndex())
		}
	})
}

func TestLaneOrder(t *testing.T) {
	frameAt := func(sequence uint64) *frame { return &frame{From: 1, Epoch: 1, Sequence: sequence} }
	var order laneOrder
	order.track(laneID{node: 1, epoch: 1})
	assert.NotNil(t, order.pending(frameAt(2)), "the first frame has not arrived")

	order.markDelivered(frameAt(5))
	order.markDelivered(frameAt(4))
	assert.Nil(t, order.pending(frameAt(6)), "a late frame must not lower the sequence number")

	for epoch := range uint64(2 * maxTrackedLanes) {
		order.track(laneID{node: 2, epoch: epoch})
		order.markDelivered(frameAt(5))
	}
	assert.Len(t, order.lanes, maxTrackedLanes)
	assert.NotNil(t, order.pending(frameAt(7)), "a lane in use must not be evicted")

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	assert.ErrorIs(t, order.waitForPredecessor(canceled, frameAt(7)), context.Canceled)
}
