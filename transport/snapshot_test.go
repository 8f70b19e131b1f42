package transport

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/host"
	"raftlab/internal/instrument"
	"raftlab/internal/testutil"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

func defaultSnapshotMessage() *pb.Message { return snapshotMessage(func(*pb.SnapshotMetadata) {}) }

// Snapshots of any size arrive intact, whichever codecs the sender and the receiver use.
func TestSnapshot(t *testing.T) {
	forEachCodecPair(t, func(t *testing.T, sender, receiver string) {
		a := startServer(t, 1, Config{Codec: sender, MaxMessageSize: 4096})
		b := startServer(t, 2, Config{Codec: receiver, MaxMessageSize: 4096})
		connect(t, a, b)
		chunk := maxSnapshotChunk(4096)
		for i, size := range []int{0, 1, chunk - 1, chunk, chunk + 1, 16 * 4096, 3 << 20} {
			a.snapshot = randomBytes(size, uint64(i))
			before := a.peerStats().SnapshotBytesSent.Load()
			a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
			a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == i+1 })
			require.True(t, a.snapshotReports[i], "%d bytes", size)
			require.True(t, bytes.Equal(b.received.Bytes(), a.snapshot), "%d bytes of %d arrived", b.received.Len(), size)
			assert.Equal(t, i+1, b.commits)
			assert.EqualValues(t, size, a.peerStats().SnapshotBytesSent.Load()-before)
			assert.EqualValues(t, i+1, a.peerStats().SnapshotsSent.Load())
		}
		transfers, _ := instrument.Of(a.transport).SnapshotTransfers.Since(time.Time{})
		require.NotEmpty(t, transfers)
		assert.False(t, transfers[len(transfers)-1].Unfinished)
		_, largest := b.wire.get()
		assert.LessOrEqual(t, largest, 4096, "a message of %d bytes arrived", largest)
		assert.Empty(t, a.peerStats().Problem)
	})
}

func TestSnapshotFailures(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{})
		a.openErr = errors.New("gone")
		a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
		a.waitFor(t, "report", func() bool {
			return len(a.snapshotReports) == 1 && a.peerStats().Problem == "snapshot: open: gone"
		})
		a.openErr = nil
		a.snapshot = []byte("bad things")
		a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
		a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == 2 })
		a.snapshot = []byte("good things")
		withoutReceiver := snapshotMessage(func(m *pb.SnapshotMetadata) { m.ConfState.Voters = []uint64{1, 3} })
		a.transport.Send([]*pb.Message{withoutReceiver})
		a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == 3 })
		assert.EqualValues(t, 1, b.commits)
		a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
		a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == 4 })
		assert.Equal(t, []bool{false, false, false, true}, a.snapshotReports)
		b.stop()
		a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
		a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == 5 && !a.snapshotReports[4] })
		toUnknownPeer := defaultSnapshotMessage()
		toUnknownPeer.To = new(uint64(9))
		a.transport.Send([]*pb.Message{toUnknownPeer})
		a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == 6 && !a.snapshotReports[5] })
	})
}

// The sender retries a rejected snapshot with exponential backoff rather than with every heartbeat.
// After a success or a broken connection it reports immediately.
func TestRejectedSnapshotBacksOff(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{})
		attempt := func(content string) (ok bool, took time.Duration) {
			t.Helper()
			a.snapshot = []byte(content)
			n := len(a.snapshotReports)
			start := time.Now()
			a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
			a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == n+1 })
			return a.snapshotReports[n], time.Since(start)
		}
		const heartbeatInterval, pollInterval = 100 * time.Millisecond, 10 * time.Millisecond
		for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(heartbeatInterval) {
			ok, _ := attempt("bad")
			require.False(t, ok, "a bad snapshot was accepted")
		}
		n := len(a.snapshotReports)
		require.True(t, n >= 10 && n <= 15, "offered %d times in a minute", n)
		ok, took := attempt("good")
		require.True(t, ok && took <= pollInterval, "valid snapshot: accepted %v, reported after %v", ok, took)
		if ok, took := attempt("bad"); ok || took < minSnapshotBackoff || took > minSnapshotBackoff+pollInterval {
			t.Errorf("rejected again: accepted %v, reported after %v", ok, took)
		}
		b.stop()
		if ok, took := attempt("good"); ok || took > pollInterval {
			t.Errorf("a broken connection: accepted %v, reported after %v", ok, took)
		}
	})
}

func TestResetPeerReleasesWhatASlowPeerHolds(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{GRPCWindow: 64 << 10, SnapshotRate: 1 << 10})
		b.stepDelay.Store(int64(time.Second))
		a.snapshot = make([]byte, 1<<20)
		a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
		var lastEntry weak.Pointer[pb.Entry]
		for i := range uint64(20) {
			m := heartbeat(1, 2)
			m.Type = pb.MsgApp.Enum()
			m.Index = new(i + 1)
			m.LogTerm = m.Term
			m.Entries = []*pb.Entry{{Term: m.Term, Index: new(i + 2), Data: make([]byte, 64<<10)}}
			lastEntry = weak.Make(m.Entries[0])
			a.transport.Send([]*pb.Message{m})
		}
		settle()
		runtime.GC()
		require.NotNil(t, lastEntry.Value())
		b.withLock(func() { require.Equal(t, 1, b.accepts) })
		a.withLock(func() { clear(a.unreachable) })

		start := time.Now()
		a.transport.ResetPeer(2)
		assert.Zero(t, time.Since(start))
		synctest.Wait()
		runtime.GC()
		assert.True(t, lastEntry.Value() == nil, "a queued entry is still in memory")
		a.withLock(func() {
			assert.Equal(t, []bool{false}, a.snapshotReports)
			assert.Positive(t, a.unreachable[2])
		})

		b.stepDelay.Store(0)
		time.Sleep(time.Second)
		assert.True(t, a.peerStats().Connected)
	})
}

func TestHostileSnapshots(t *testing.T) { forEachCodec(t, testHostileSnapshots) }

func testHostileSnapshots(t *testing.T, codec string) {
	b := startServer(t, 2, Config{Codec: codec})
	c := newRawClient(t, b)
	mustHandshake(t, c, 5)
	message, err := proto.Marshal(defaultSnapshotMessage())
	require.NoError(t, err)
	vote, err := proto.Marshal(&pb.Message{
		Type: pb.MsgVote.Enum(),
		To:   new(uint64(2)),
		From: new(uint64(1)),
		Term: new(uint64(1)),
	})
	require.NoError(t, err)
	offer := func(change func(*transportv1.SnapshotOffer)) *transportv1.SnapshotFrame {
		o := &transportv1.SnapshotOffer{From: 1, To: 2, Epoch: 5, Message: message}
		change(o)
		return &transportv1.SnapshotFrame{Offer: o}
	}
	good := func(*transportv1.SnapshotOffer) {}
	data := []byte("data")
	chunk := func(offset uint64, crc uint32) *transportv1.SnapshotFrame {
		return &transportv1.SnapshotFrame{Offset: offset, Data: data, Crc32C: crc}
	}
	for name, test := range map[string]struct {
		frames []*transportv1.SnapshotFrame
		code   codes.Code
	}{
		"no offer": {frames: []*transportv1.SnapshotFrame{chunk(0, checksum(data))}, code: codes.InvalidArgument},
		"no Hello": {
			frames: []*transportv1.SnapshotFrame{offer(func(o *transportv1.SnapshotOffer) { o.Epoch = 6 })},
			code:   codes.PermissionDenied,
		},
		"malformed message": {
			frames: []*transportv1.SnapshotFrame{offer(func(o *transportv1.SnapshotOffer) { o.Message = []byte{0xff} })},
			code:   codes.InvalidArgument,
		},
		"a vote": {
			frames: []*transportv1.SnapshotFrame{offer(func(o *transportv1.SnapshotOffer) { o.Message = vote })},
			code:   codes.InvalidArgument,
		},
		"checksum": {frames: []*transportv1.SnapshotFrame{offer(good), chunk(0, 1)}, code: codes.DataLoss},
		"gap": {
			frames: []*transportv1.SnapshotFrame{offer(good), chunk(4, checksum(data))},
			code:   codes.InvalidArgument,
		},
		"two offers": {frames: []*transportv1.SnapshotFrame{offer(good), offer(good)}, code: codes.InvalidArgument},
		"no last chunk": {
			frames: []*transportv1.SnapshotFrame{offer(good), chunk(0, checksum(data))},
			code:   codes.InvalidArgument,
		},
	} {
		stream, err := c.Snapshot(t.Context())
		require.NoError(t, err)
		for _, f := range test.frames {
			if err := stream.Send(f); err != nil {
				break
			}
		}
		require.NoError(t, stream.CloseSend())
		for err == nil {
			_, err = stream.Recv()
		}
		assert.Equal(t, test.code, status.Code(err), "%s: %v", name, err)
	}
	assert.Zero(t, b.commits)
	assert.EqualValues(t, 4, b.aborts)
	testutil.Eventually(t, "no snapshot is active", func() bool { return !b.transport.isReceivingSnapshot() })
}

func (t *Transport) isReceivingSnapshot() bool {
	t.inbound.mu.Lock()
	defer t.inbound.mu.Unlock()
	return t.inbound.active != nil
}

// Without the size, the receiver would need twice the memory.
func TestSnapshotInMemoryIsAllocatedOnce(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{ChunkSize: 4 << 10})
		arrived := make(chan *pb.Message, 1)
		receiver := NodeHandler{ID: 2, ClusterID: 77, Node: steppingNode{step: func(_ context.Context, m *pb.Message) error {
			arrived <- m
			return nil
		}}}
		startInPlaceOf(t, b, receiver)
		a.transport.SetPeers([]Peer{{ID: 2, Address: b.address}})
		time.Sleep(2 * maxBackoff)

		m := defaultSnapshotMessage()
		a.snapshot = randomBytes(100_001, 1)
		m.Snapshot.Data = a.snapshot
		a.transport.Send([]*pb.Message{m})
		data := (<-arrived).GetSnapshot().GetData()
		assert.True(t, bytes.Equal(a.snapshot, data), "the bytes differ")
		assert.Equal(t, len(a.snapshot), cap(data))
	})
}

// Every MsgSnap is reported, because Raft waits for the report. This includes a MsgSnap for a peer
// that is already receiving a snapshot.
func TestConcurrentSnapshotsAreReported(t *testing.T) {
	forEachLayout(t, func(t *testing.T, cfg Config) {
		testutil.InVirtualTime(t, func(t *testing.T) {
			a, b := startPairInMemory(t, cfg)
			started := make(chan struct{})
			resume := make(chan struct{})
			unblock := sync.OnceFunc(func() { close(resume) })
			defer unblock()
			a.snapshot = []byte("good things")
			a.onRead = func(offset int) {
				if offset == 0 {
					close(started)
					<-resume
				}
			}
			a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
			<-started
			a.transport.Send([]*pb.Message{defaultSnapshotMessage(), defaultSnapshotMessage()})
			a.waitFor(t, "reports of the later transfers", func() bool {
				return slices.Equal(a.snapshotReports, []bool{false, false})
			})
			unblock()
			a.waitFor(t, "report of the first transfer", func() bool {
				return slices.Equal(a.snapshotReports, []bool{false, false, true})
			})
			assert.EqualValues(t, 1, b.commits)
		})
	})
}

func TestSnapshotsAreCounted(t *testing.T) {
	const size = 200_000
	type limits struct{ chunkSize, messageSize, rate bool }
	for name, tt := range map[string]struct {
		cfg  Config
		want limits
	}{
		"one chunk":     {cfg: Config{}},
		"generated":     {cfg: Config{Codec: CodecProto}},
		"compressed":    {cfg: Config{Compression: CompressionZstd}},
		"both":          {cfg: Config{Codec: CodecProto, Compression: CompressionGzip}},
		"chunk size":    {cfg: Config{ChunkSize: 16 << 10, SnapshotRate: 1 << 30}, want: limits{chunkSize: true}},
		"receive limit": {cfg: Config{MaxMessageSize: 16 << 10}, want: limits{messageSize: true}},
		"rate":          {cfg: Config{SnapshotRate: 100_000}, want: limits{rate: true}},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				tt.cfg.ChunkSize = cmp.Or(tt.cfg.ChunkSize, 1<<20)
				tt.cfg.MaxMessageSize = cmp.Or(tt.cfg.MaxMessageSize, 4<<20)
				a, _ := startPairInMemory(t, tt.cfg)
				a.snapshot = append(randomBytes(size/2, 1), make([]byte, size/2)...)
				a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
				a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == 1 })

				c := a.peerStats().Counters
				assert.InEpsilon(t, size, c.WireBytesSent.Load()+c.CompressionSavedBytes.Load(), 0.01)
				if tt.cfg.Compression != "" {
					assert.InEpsilon(t, size/2, c.WireBytesSent.Load(), 0.05)
				}
				assert.Equal(t, tt.want, limits{
					chunkSize:   c.SnapshotChunkSizeReached.Load() > 0,
					messageSize: c.MessageSizeReached.Load() > 0,
					rate:        c.SnapshotRateReached.Load() > 0,
				})
			})
		})
	}
}

// Only the sender's setting decides whether it waits.
func TestUnarySnapshotTakesARoundTripPerChunk(t *testing.T) {
	const (
		roundTrip = 50 * time.Millisecond
		chunks    = 128
		chunkSize = 1 << 10
		setup     = 3 // round trips for the connection, the handshake and the offer
	)
	for _, tt := range []struct {
		sender, receiver string
		roundTrips       int
	}{
		{sender: PeerTransportUnary, receiver: PeerTransportUnary, roundTrips: chunks},
		{sender: PeerTransportUnary, receiver: PeerTransportStream, roundTrips: chunks},
		// Slow start allows 10, 20, 40 and 80 segments.
		{sender: PeerTransportStream, receiver: PeerTransportUnary, roundTrips: 4},
	} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			sender := Config{PeerTransport: tt.sender, ChunkSize: chunkSize}
			receiver := sender
			receiver.PeerTransport = tt.receiver
			a, b := startLinkedPairInMemory(t, sender, receiver, host.Faults{Delay: roundTrip / 2})
			a.snapshot = randomBytes(chunks*maxSnapshotChunk(chunkSize)-1, 1)
			start := time.Now()
			assert.Zero(t, sendUntilAccepted(t, a, defaultSnapshotMessage), "failed transfers")
			assert.InDelta(t, setup+tt.roundTrips, float64(time.Since(start))/float64(roundTrip), 0.75, "%+v", tt)
			assert.True(t, bytes.Equal(a.snapshot, b.committed), "the committed bytes differ")
		})
	}
}
