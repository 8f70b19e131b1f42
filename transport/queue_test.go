package transport

import (
	"cmp"
	"context"
	"io"
	"net"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
)

func TestQueue(t *testing.T) {
	count := new(peerCounters)
	q := newSendQueue(1000, minQueueLength, count)
	push := func(size int) string {
		full := count.DroppedQueueFull.Load()
		before := count.dropped()
		overflowed := q.enqueue(queuedMessage{size: size, memory: size})
		switch full = count.DroppedQueueFull.Load() - full; {
		case count.dropped() == before && !overflowed:
			return "accepted"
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
	}{
		{size: 5000, want: "accepted"},
		{size: 1, want: "first drop"},
		{size: 1, want: "drop"},
	} {
		assert.Equal(t, step.want, push(step.size), "step %d", i)
	}
	batch := q.dequeueAll()
	require.Equal(t, 1, len(batch), "dequeued messages")
	require.Equal(t, "first drop", push(1), "a dequeued message counts until it is released")
	q.release(batch[0])
	for range 10 {
		assert.Equal(t, "accepted", push(100), "below the limit")
	}
	assert.Equal(t, "drop", push(1), "above the limit")
	q.close()
	require.EqualValues(t, 10, count.DroppedDisconnected.Load(), "messages dropped by close")
	require.EqualValues(t, 0, q.bytes.Load())
	require.Equal(t, "closed", push(1))
	q.open()
	assert.Equal(t, "accepted", push(1), "after reopening")
	q.requeue([]queuedMessage{{size: 7}})
	if batch := q.dequeueAll(); len(batch) != 2 || batch[0].size != 7 {
		t.Error("the requeued message is not at the front")
	}
}

// The limits of etcd's example let Raft send 256 appends of 1 MiB at once.
func TestDefaultQueueHoldsACatchUp(t *testing.T) {
	for _, entrySize := range []int{256, 1 << 20} {
		to := &remoteNode{localNode: &localNode{cfg: Config{}.WithDefaults()}, counters: new(peerCounters)}
		q := newLane(logLane, to).queue
		m := newQueuedMessage(appendMessage(5, slices.Repeat([]int{entrySize}, 1<<20/entrySize)...))
		for range 256 {
			q.enqueue(m)
		}
		assert.Zero(t, to.counters.dropped(), "entries of %d bytes", entrySize)
	}
}

// A change of Raft's generated structs must not let a queue of tiny entries outgrow its bound.
func TestQueueCountsTheStructsOfEntries(t *testing.T) {
	const entries, pointer, number = 1000, 8, 8
	perEntry := int(reflect.TypeFor[pb.Entry]().Size()) + pointer + 3*number + 16
	m := appendMessage(5, slices.Repeat([]int{16}, entries)...)
	assert.InEpsilon(t, entries*perEntry, newQueuedMessage(m).memory, 0.15)
}

// brokenSender fails on the first frame.
type brokenSender struct{ frameSender }

func (brokenSender) send(*frame) error { return io.EOF }

// Messages that are lost with a connection release their capacity in the queue. An overflow is
// logged once.
func TestBrokenConnectionFreesTheQueue(t *testing.T) {
	s := startServer(t, 1, Config{MaxQueueBytes: 3000})
	s.transport.SetPeers([]Peer{{ID: 2, Address: "127.0.0.1:1"}})
	l := newLane(logLane, (*s.transport.peers.Load())[2].remoteNode)
	l.announcedLimit = l.cfg.MaxMessageSize
	for i := range 5 { // three fit
		l.enqueue(appendMessage(uint64(i), 400))
	}
	assert.Equal(t, 1, s.logs.Count("send queue is full"))
	assert.ErrorIs(t, l.sendLoop(t.Context(), brokenSender{}), io.EOF)
	assert.Zero(t, l.queue.bytes.Load())
	assert.Zero(t, l.queue.memory.Load())
}

// A peer counts as connected only if all of its lanes are.
func TestConnectedRequiresAllLanes(t *testing.T) {
	to := &remoteNode{localNode: &localNode{}, counters: new(peerCounters)}
	p := &peer{remoteNode: to, lanes: []*lane{newLane(controlLane, to), newLane(logLane, to)}}
	for _, up := range [][2]bool{{false, false}, {true, false}, {false, true}, {true, true}} {
		for i, l := range p.lanes {
			l.connected.Store(up[i])
		}
		assert.Equal(t, up[0] && up[1], p.stats().Connected, "lanes: %v", up)
	}
}

// After a long-lived connection breaks, a lane reconnects quickly, however many connections broke
// before it.
func TestBackoffResets(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		network := simnet.New(1)
		var last atomic.Pointer[net.Conn]
		b := startServerOn(t, newFakeNode(2), Config{}, network.Listen("node2:1"))
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := network.Dialer("node1")(ctx, address)
			last.Store(&conn)
			return conn, err
		}
		a := startServerOn(t, newFakeNode(1), Config{Lanes: LanesShared, Dial: dial}, network.Listen("node1:1"))
		a.transport.SetPeers([]Peer{b.peer()})
		received := func() (n int) {
			b.withLock(func() { n = b.steps })
			return n
		}
		for i := range 8 {
			start := time.Now()
			for before := received(); received() == before; time.Sleep(time.Millisecond) {
				a.transport.Send([]*pb.Message{heartbeat(1, 2)})
			}
			assert.LessOrEqual(t, time.Since(start), 5*minBackoff, "after %d broken connections", i)
			time.Sleep(2 * maxBackoff)
			(*last.Load()).Close() //nolint:errcheck // breaks the connection
			synctest.Wait()
		}
	})
}

// With peer-transport=unary, Raft may produce heartbeats and their responses faster than one per
// round trip. They must not pile up in front of other messages.
func TestHeartbeatsDoNotPileUpOnUnaryLanes(t *testing.T) {
	const tick, roundTrip = 100 * time.Millisecond, 300 * time.Millisecond
	for _, kind := range []pb.MessageType{pb.MsgHeartbeat, pb.MsgHeartbeatResp} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			a, b := startPairInMemory(t, Config{PeerTransport: PeerTransportUnary, Lanes: LanesShared})
			b.stepDelay.Store(int64(roundTrip))
			for range 100 {
				m := heartbeat(1, 2)
				m.Type = kind.Enum()
				a.transport.Send([]*pb.Message{m})
				time.Sleep(tick)
			}
			start := time.Now()
			write := appendMessage(0, 10)
			a.transport.Send([]*pb.Message{write})
			b.waitForEntries(t, write)
			assert.Less(t, time.Since(start), 4*roundTrip, "delay of an append behind %v", kind)
		})
	}
}

func TestQueueMergesHeartbeats(t *testing.T) {
	message := func(kind pb.MessageType, term uint64, context string) *pb.Message {
		return &pb.Message{Type: kind.Enum(), Term: new(term), Context: []byte(context)}
	}
	periodic := message(pb.MsgHeartbeatResp, 3, "")
	nextPeriodic := message(pb.MsgHeartbeatResp, 3, "")
	read := message(pb.MsgHeartbeatResp, 3, "round 1")
	nextRead := message(pb.MsgHeartbeatResp, 3, "round 2")
	ack := message(pb.MsgAppResp, 3, "")
	for name, test := range map[string]struct {
		queued, next *pb.Message
		want         *pb.Message // nil if they are not merged
	}{
		"periodic":            {queued: periodic, next: nextPeriodic, want: nextPeriodic},
		"read after periodic": {queued: periodic, next: read, want: read},
		"periodic after read": {queued: read, next: periodic, want: read},
		"later read":          {queued: read, next: nextRead, want: nextRead},
		"another term":        {queued: periodic, next: message(pb.MsgHeartbeatResp, 4, "")},
		"another type":        {queued: periodic, next: message(pb.MsgHeartbeat, 3, "")},
		"not a heartbeat":     {queued: ack, next: ack},
	} {
		q := newSendQueue(1000, minQueueLength, new(peerCounters))
		q.enqueue(queuedMessage{message: test.queued, size: 10})
		assert.Equal(t, test.want != nil, q.mergeHeartbeat(test.next), name)
		assert.Same(t, cmp.Or(test.want, test.queued), q.dequeueAll()[0].message, name)
	}
}

func TestQueueLengthFollowsTheConfig(t *testing.T) {
	for configured, want := range map[int]int{0: minQueueLength, 70_000: 70_000} {
		cfg := Config{MaxQueueBytes: 1 << 20, MaxQueueLength: configured}
		q := newLane(logLane, &remoteNode{localNode: &localNode{cfg: cfg}, counters: new(peerCounters)}).queue
		for range want + 1 {
			q.enqueue(queuedMessage{size: 1})
		}
		assert.Len(t, q.dequeueAll(), want)
	}
}
