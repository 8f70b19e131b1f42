package transport

import (
	"bytes"
	"errors"
	"slices"
	"sync"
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
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

func snap() *pb.Message { return snapshotMessage(func(*pb.SnapshotMetadata) {}) }

func TestSnapshot(t *testing.T) {
	eachKind(t, func(t *testing.T, cfg Config) {
		cfg.MaxMessageSize, cfg.ChunkSize = 4096, 4096
		a, b := pair(t, cfg)
		chunk := maxSnapshotChunk(4096)
		for i, size := range []int{0, 1, chunk - 1, chunk, chunk + 1, 16 * 4096, 3 << 20} {
			a.snapshot = randomBytes(size, uint64(i))
			before := a.stat().SnapshotBytesSent.Load()
			a.transport.Send([]*pb.Message{snap()})
			a.await(t, "report", func() bool { return len(a.reports) == i+1 })
			require.True(t, a.reports[i], "%d bytes", size)
			require.True(t, bytes.Equal(b.taken.Bytes(), a.snapshot), "%d bytes of %d arrived", b.taken.Len(), size)
			assert.Equal(t, i+1, b.commits)
			assert.EqualValues(t, size, a.stat().SnapshotBytesSent.Load()-before)
			assert.EqualValues(t, i+1, a.stat().SnapshotsSent.Load())
		}
		_, largest := b.wire.get()
		assert.LessOrEqual(t, largest, 4096, "a message of %d bytes arrived", largest)
		assert.Empty(t, a.stat().Problem)
	})
}

func TestSnapshotFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pairInMemory(t, Config{})
		a.openErr = errors.New("gone")
		a.transport.Send([]*pb.Message{snap()})
		a.await(t, "report", func() bool { return len(a.reports) == 1 && a.stat().Problem == "snapshot: open: gone" })
		a.openErr, a.snapshot = nil, []byte("bad things")
		a.transport.Send([]*pb.Message{snap()})
		a.await(t, "report", func() bool { return len(a.reports) == 2 })
		a.snapshot = []byte("good things")
		lacking := snapshotMessage(func(m *pb.SnapshotMetadata) { m.ConfState.Voters = []uint64{1, 3} })
		a.transport.Send([]*pb.Message{lacking})
		a.await(t, "report", func() bool { return len(a.reports) == 3 })
		assert.EqualValues(t, 1, b.commits)
		a.transport.Send([]*pb.Message{snap()})
		a.await(t, "report", func() bool { return len(a.reports) == 4 })
		assert.Equal(t, []bool{false, false, false, true}, a.reports)
		b.stop()
		a.transport.Send([]*pb.Message{snap()})
		a.await(t, "report", func() bool { return len(a.reports) == 5 && !a.reports[4] })
		stranger := snap()
		stranger.To = new(uint64(9))
		a.transport.Send([]*pb.Message{stranger})
		a.await(t, "report", func() bool { return len(a.reports) == 6 && !a.reports[5] })
	})
}

// The sender retries a refused snapshot less and less often instead of with every
// heartbeat. After success or a broken connection it retries at once.
func TestRefusedSnapshotIsNotSentAllTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pairInMemory(t, Config{})
		attempt := func(content string) (ok bool, took time.Duration) {
			t.Helper()
			a.snapshot = []byte(content)
			n, began := len(a.reports), time.Now()
			a.transport.Send([]*pb.Message{snap()})
			a.await(t, "report", func() bool { return len(a.reports) == n+1 })
			return a.reports[n], time.Since(began)
		}
		const heartbeats, polls = 100 * time.Millisecond, 10 * time.Millisecond
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(heartbeats) {
			ok, _ := attempt("bad")
			require.False(t, ok, "a bad snapshot was taken")
		}
		n := len(a.reports)
		require.True(t, n >= 10 && n <= 15, "offered %d times in a minute", n)
		ok, took := attempt("good")
		require.True(t, ok && took <= polls, "a good one: taken %v, in %v", ok, took)
		if ok, took := attempt("bad"); ok || took < minSnapshotBackoff || took > minSnapshotBackoff+polls {
			t.Errorf("refused anew: taken %v, reported after %v", ok, took)
		}
		b.stop()
		if ok, took := attempt("good"); ok || took > polls {
			t.Errorf("a broken connection: taken %v, reported after %v", ok, took)
		}
	})
}

func TestHostileSnapshots(t *testing.T) {
	b := startServer(t, 2, Config{})
	c := raw(t, b)
	hello(t, c, 5)
	message, err := proto.Marshal(snap())
	require.NoError(t, err)
	vote, err := proto.Marshal(&pb.Message{Type: pb.MsgVote.Enum(), To: new(uint64(2)), From: new(uint64(1)), Term: new(uint64(1))})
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
		"no offer":   {[]*transportv1.SnapshotFrame{chunk(0, checksum(data))}, codes.InvalidArgument},
		"no Hello":   {[]*transportv1.SnapshotFrame{offer(func(o *transportv1.SnapshotOffer) { o.Epoch = 6 })}, codes.PermissionDenied},
		"junk":       {[]*transportv1.SnapshotFrame{offer(func(o *transportv1.SnapshotOffer) { o.Message = []byte{0xff} })}, codes.InvalidArgument},
		"a vote":     {[]*transportv1.SnapshotFrame{offer(func(o *transportv1.SnapshotOffer) { o.Message = vote })}, codes.InvalidArgument},
		"checksum":   {[]*transportv1.SnapshotFrame{offer(good), chunk(0, 1)}, codes.DataLoss},
		"gap":        {[]*transportv1.SnapshotFrame{offer(good), chunk(4, checksum(data))}, codes.InvalidArgument},
		"two offers": {[]*transportv1.SnapshotFrame{offer(good), offer(good)}, codes.InvalidArgument},
		"no end":     {[]*transportv1.SnapshotFrame{offer(good), chunk(0, checksum(data))}, codes.InvalidArgument},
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
	testutil.Eventually(t, "no snapshot is active", func() bool { return len(b.transport.activeSnapshots()) == 0 })
}

func (t *Transport) activeSnapshots() (ids []uint64) {
	t.inbound.mu.Lock()
	defer t.inbound.mu.Unlock()
	for id := range t.inbound.active {
		ids = append(ids, id)
	}
	return ids
}

// Every MsgSnap is reported, because raft waits for the report. This includes one for a
// peer that is already being sent a snapshot.
func TestSnapshotBesideAnother(t *testing.T) {
	eachKind(t, func(t *testing.T, cfg Config) {
		synctest.Test(t, func(t *testing.T) {
			a, b := pairInMemory(t, cfg)
			begun, on := make(chan struct{}), make(chan struct{})
			goOn := sync.OnceFunc(func() { close(on) })
			defer goOn()
			a.snapshot = []byte("good things")
			a.onRead = func(offset int) {
				if offset == 0 {
					close(begun)
					<-on
				}
			}
			a.transport.Send([]*pb.Message{snap()})
			<-begun
			a.transport.Send([]*pb.Message{snap(), snap()})
			a.await(t, "reports of those that were not begun", func() bool { return slices.Equal(a.reports, []bool{false, false}) })
			goOn()
			a.await(t, "report of the first", func() bool { return slices.Equal(a.reports, []bool{false, false, true}) })
			assert.EqualValues(t, 1, b.commits)
		})
	})
}
