package transport

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/test/bufconn"
)

func TestQueue(t *testing.T) {
	count := new(peerCounters)
	q := newSendQueue(1000, count)
	push := func(size int) string {
		full, before := count.DroppedQueueFull.Load(), count.dropped()
		overflowed := q.enqueue(queuedMessage{size: size})
		switch full = count.DroppedQueueFull.Load() - full; {
		case count.dropped() == before && !overflowed:
			return "taken"
		case full > 0 && overflowed:
			return "first drop"
		case full > 0:
			return "drop"
		}
		return "closed"
	}
	for i, step := range []struct {
		size int
		want string
	}{{5000, "taken"}, {1, "first drop"}, {1, "drop"}} {
		assert.Equal(t, step.want, push(step.size), "step %d", i)
	}
	batch := q.dequeueAll()
	require.Equal(t, 1, len(batch), "what was taken does not count until it is released")
	require.Equal(t, "first drop", push(1))
	q.release(batch[0].size)
	for range 10 {
		assert.Equal(t, "taken", push(100), "dropped below the limit")
	}
	assert.Equal(t, "drop", push(1), "taken above the limit")
	q.close()
	require.EqualValues(t, 10, count.DroppedDisconnected.Load(), "a closed queue holds messages")
	require.EqualValues(t, 0, q.bytes.Load())
	require.Equal(t, "closed", push(1))
	q.open()
	assert.Equal(t, "taken", push(1), "an opened queue takes none")
	q.requeue([]queuedMessage{{size: 7}})
	if batch := q.dequeueAll(); len(batch) != 2 || batch[0].size != 7 {
		t.Error("what was put back is not first")
	}
}

// Raft repeats an append to a peer that is behind with each heartbeat. Over a slow network the repetitions must not
// take the room of the appends that follow.
func TestQueueIgnoresRepetitions(t *testing.T) {
	count := new(peerCounters)
	q := newSendQueue(1000, count)
	push := func(before uint64) {
		assert.False(t, q.enqueue(queuedMessage{message: appendMessage(before, 400), size: 400}), "after index %d", before)
	}
	push(7)
	sent := q.dequeueAll()
	for range 5 {
		push(7)
	}
	push(8)
	assert.Len(t, q.dequeueAll(), 1)
	q.enqueue(queuedMessage{message: heartbeat(1, 2), size: 10})
	q.release(400 * (len(sent) + 1))
	push(8)
	assert.Len(t, q.dequeueAll(), 2, "the first one may be lost, whatever is behind it")
	assert.Zero(t, count.dropped())
}

// brokenCarrier fails with the first frame.
type brokenCarrier struct{ frameSender }

func (brokenCarrier) send(*Frame) error { return io.EOF }

// Messages lost with a connection free their room in the queue. Those that had none are reported.
func TestBrokenConnectionFreesTheQueue(t *testing.T) {
	s := startServer(t, 1, Config{MaxQueueBytes: 2000})
	s.transport.SetPeers([]Peer{{ID: 2, Address: "127.0.0.1:1"}})
	l := newLane("log", (*s.transport.peers.Load())[2].remoteNode)
	for i := range 5 { // three have room
		l.enqueue(appendMessage(uint64(i), 400))
	}
	assert.Equal(t, 1, s.logs.count("queue to peer overflows"))
	assert.ErrorIs(t, l.sendLoop(t.Context(), brokenCarrier{}), io.EOF)
	assert.Zero(t, l.queue.bytes.Load())
}

// A peer is connected if all its lanes are: without the lane of heartbeats it is not.
func TestConnectedByAllLanes(t *testing.T) {
	to := &remoteNode{localNode: &localNode{}, counters: new(peerCounters), link: newLink(1, 2, Faults{})}
	p := &peer{remoteNode: to, lanes: []*lane{newLane("control", to), newLane("log", to)}}
	for _, up := range [][2]bool{{false, false}, {true, false}, {false, true}, {true, true}} {
		for i, l := range p.lanes {
			l.connected.Store(up[i])
		}
		assert.Equal(t, up[0] && up[1], p.stats().Connected, "lanes: %v", up)
	}
}

// After a connection that lasted, a lane comes back quickly, however many connections broke
// before.
func TestBackoffBeginsAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := bufconn.Listen(1 << 16)
		var last atomic.Pointer[net.Conn]
		b := startServerOn(t, newFakeNode(2), Config{}, l)
		dial := func(ctx context.Context, _ string) (net.Conn, error) {
			conn, err := l.DialContext(ctx)
			last.Store(&conn)
			return conn, err
		}
		a := startServerOn(t, newFakeNode(1), Config{Lanes: LanesShared, Dial: dial}, bufconn.Listen(1<<16))
		b.address = "node2:1"
		a.transport.SetPeers([]Peer{b.peer()})
		received := func() (n int) {
			b.change(func() { n = b.steps })
			return n
		}
		for i := range 8 {
			began := time.Now()
			for before := received(); received() == before; time.Sleep(time.Millisecond) {
				a.transport.Send([]*pb.Message{heartbeat(1, 2)})
			}
			assert.LessOrEqual(t, time.Since(began), 5*minBackoff, "after %d broken connections", i)
			time.Sleep(2 * maxBackoff)
			(*last.Load()).Close() //nolint:errcheck // breaks the connection
			synctest.Wait()
		}
	})
}
