package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"runtime"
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

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// cutter dials like a network with connections that break on request.
type cutter struct {
	mu   sync.Mutex
	last map[string]net.Conn // by address
}

func (c *cutter) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.last == nil {
			c.last = make(map[string]net.Conn)
		}
		c.last[address] = conn
	}
	return conn, err
}

// cut breaks the newest connection to a node. During a transfer this is the snapshot's,
// because the lanes connect first.
func (c *cutter) cut(to *testServer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last[to.address].Close() //nolint:errcheck // as intended
}

// resumeWindow bounds what gRPC has in flight: its window and what it queues to write.
const resumeSize, resumeWindow, resumeChunk = 2 << 20, 160 << 10, 4096

func resumeConfig(c *cutter) Config {
	return Config{ChunkSize: resumeChunk, GRPCWindow: 64 << 10, SnapshotResumeWindow: time.Minute, Dial: c.dial}
}

// sendUntilTaken sends a snapshot like raft, again after each failure.
func sendUntilTaken(t *testing.T, a *testServer, m func() *pb.Message) (failures int) {
	t.Helper()
	for {
		n := len(a.reports)
		a.transport.Send([]*pb.Message{m()})
		a.await(t, "report", func() bool { return len(a.reports) == n+1 })
		if a.reports[n] {
			return failures
		}
		if failures++; failures > 20 {
			t.Fatalf("failed %d times: %s", failures, a.stat().Problem)
		}
		time.Sleep(10 * time.Millisecond) // raft waits for the next heartbeat
	}
}

// A transfer resumes after its connection breaks. The receiver gets no byte twice, and the
// sender repeats at most the bytes in flight.
func TestSnapshotResumes(t *testing.T) {
	for name, test := range map[string]struct {
		cuts    []func(step string, n int) bool
		accepts int
		resumed uint64
	}{
		"whole":            {nil, 1, 0},
		"before the first": {[]func(string, int) bool{func(step string, _ int) bool { return step == "accept" }}, 2, 0},
		"after the first":  {[]func(string, int) bool{func(step string, n int) bool { return step == "write" && n > 0 }}, 1, 1},
		"in the middle":    {[]func(string, int) bool{func(step string, n int) bool { return step == "write" && n > resumeSize/2 }}, 1, 1},
		"three times": {[]func(string, int) bool{
			func(step string, n int) bool { return step == "write" && n > resumeSize/4 },
			func(step string, n int) bool { return step == "write" && n > resumeSize/2 },
			func(step string, n int) bool { return step == "write" && n > resumeSize/4*3 },
		}, 1, 3},
		"before the last": {[]func(string, int) bool{func(step string, n int) bool { return step == "read" && n > resumeSize-resumeChunk }}, 1, 1},
		"with the last":   {[]func(string, int) bool{func(step string, n int) bool { return step == "write" && n == resumeSize }}, 2, 0},
		"before done":     {[]func(string, int) bool{func(step string, _ int) bool { return step == "commit" }}, 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var c cutter
			a, b := pair(t, resumeConfig(&c))
			a.snapshot = randomBytes(resumeSize, 1)
			var mu sync.Mutex
			cuts := test.cuts
			at := func(step string, n int) {
				mu.Lock()
				defer mu.Unlock()
				if len(cuts) > 0 && cuts[0](step, n) {
					cuts = cuts[1:]
					c.cut(b)
				}
			}
			a.onRead = func(offset int) { at("read", offset) }
			b.onTaken = func(step string, n int) {
				if step == "commit" {
					b.change(func() { b.needless = true }) // until now the node needed it
				}
				at(step, n)
			}
			failures := sendUntilTaken(t, a, snap)
			assert.GreaterOrEqual(t, failures, len(test.cuts), "%d failures, %d cuts", failures, len(test.cuts))
			if !bytes.Equal(b.committed, a.snapshot) || b.commits != 1 || b.accepts != test.accepts {
				t.Errorf("%d bytes arrived, %d commits, begun %d times, want %d", len(b.committed), b.commits, b.accepts, test.accepts)
			}
			s := a.stat()
			assert.Equal(t, test.resumed, s.SnapshotsResumed.Load())
			assert.Equal(t, test.resumed > 0, s.SnapshotBytesResumed.Load() > 0)
			if again := s.SnapshotBytesSent.Load() - resumeSize; s.SnapshotBytesSent.Load() < resumeSize || again > uint64(len(test.cuts))*resumeWindow {
				t.Errorf("%d bytes sent of %d with %d cuts and a window of %d", s.SnapshotBytesSent.Load(), resumeSize, len(test.cuts), resumeWindow)
			}
		})
	}
}

// Another node can continue the transfer of the same snapshot. A different snapshot starts
// from the beginning and replaces the interrupted one, and so does one that was kept for
// too long.
func TestSnapshotResumesFromAnother(t *testing.T) {
	later := func(m *pb.SnapshotMetadata) { m.Index = new(m.GetIndex() + 1) }
	for name, test := range map[string]struct {
		keep    time.Duration
		change  func(*pb.SnapshotMetadata)
		resumed uint64
	}{
		"same point":  {time.Minute, func(*pb.SnapshotMetadata) {}, 1},
		"other point": {time.Minute, later, 0},
		"not kept":    {0, func(*pb.SnapshotMetadata) {}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var c cutter
			cfg := resumeConfig(&c)
			cfg.SnapshotResumeWindow = test.keep
			a, b := pair(t, cfg)
			cfg.Dial = nil // the second sender's connections are not cut
			other := startServer(t, 3, cfg)
			b.transport.SetPeers([]Peer{a.peer(), other.peer()})
			other.transport.SetPeers([]Peer{b.peer()})
			other.await(t, "connection", func() bool { return other.stat().Connected })
			a.snapshot = randomBytes(resumeSize, 1)
			other.snapshot = a.snapshot
			broken := false
			b.onTaken = func(_ string, n int) {
				if !broken && n > resumeSize/2 {
					broken = true
					c.cut(b)
				}
			}
			a.transport.Send([]*pb.Message{snap()})
			a.await(t, "report", func() bool { return len(a.reports) == 1 })
			// The receiver notices the broken connection by itself.
			b.await(t, "the end of the stream", func() bool { return len(b.transport.activeSnapshots()) == 0 })
			sendUntilTaken(t, other, func() *pb.Message {
				m := snapshotMessage(test.change)
				m.From = new(uint64(3))
				return m
			})
			assert.True(t, bytes.Equal(b.taken.Bytes(), a.snapshot), b.taken.Len())
			assert.EqualValues(t, 1, b.commits)
			if s := other.stat(); s.SnapshotsResumed.Load() != test.resumed || s.SnapshotBytesSent.Load()+s.SnapshotBytesResumed.Load() != resumeSize {
				t.Errorf("resumed %d times, %d bytes sent, %d not sent again", s.SnapshotsResumed.Load(), s.SnapshotBytesSent.Load(), s.SnapshotBytesResumed.Load())
			}
			if want := 1 - int(test.resumed); b.aborts != want || b.accepts != 1+want {
				t.Errorf("begun %d times, %d dropped", b.accepts, b.aborts)
			}
		})
	}
}

// rawSnapshot opens a stream, offers the snapshot and returns the receiver's first answer.
func rawSnapshot(t *testing.T, c transportv1.RaftTransportClient, epoch uint64) (transportv1.RaftTransport_SnapshotClient, *transportv1.SnapshotAck, error) {
	t.Helper()
	message, err := proto.Marshal(snap())
	require.NoError(t, err)
	stream, err := c.Snapshot(t.Context())
	require.NoError(t, err)
	err = stream.Send(&transportv1.SnapshotFrame{Offer: &transportv1.SnapshotOffer{
		From: 1, To: 2, Epoch: epoch, Message: message,
	}})
	require.NoError(t, err)
	ack, err := stream.Recv()
	return stream, ack, err
}

func sendRaw(t *testing.T, stream transportv1.RaftTransport_SnapshotClient, offset uint64, data string, crc uint32, last bool) {
	t.Helper()
	require.NoError(t, stream.Send(&transportv1.SnapshotFrame{Offset: offset, Data: []byte(data), Crc32C: crc, Last: last}))
}

// A sender that starts a new stream ends its previous one, which may hang on a dead
// connection. An older stream doesn't end a newer one.
func TestSnapshotSupersedes(t *testing.T) {
	b := startServer(t, 2, Config{SnapshotResumeWindow: time.Minute})
	c := raw(t, b)
	hello(t, c, 5)
	hello(t, c, 6)
	first, ack, err := rawSnapshot(t, c, 5)
	require.NoError(t, err)
	require.Zero(t, ack.GetOffset())
	sendRaw(t, first, 0, "good ", checksum([]byte("good ")), false)
	b.await(t, "chunk", func() bool { return b.taken.Len() == 5 })
	second, ack, err := rawSnapshot(t, c, 6)
	require.NoError(t, err)
	require.EqualValues(t, 5, ack.GetOffset())
	_, err = first.Recv()
	assert.Equal(t, codes.Aborted, status.Code(err), "the first stream ends with %v", err)
	_, _, err = rawSnapshot(t, c, 5)
	assert.Equal(t, codes.ResourceExhausted, status.Code(err), "an older one: %v", err)
	sendRaw(t, second, 5, "things", checksum([]byte("things")), true)
	for ack, err = second.Recv(); err == nil && !ack.GetDone(); ack, err = second.Recv() {
	}
	require.NoError(t, err)
	assert.Equal(t, "good things", b.taken.String())
	assert.Equal(t, [2]int{1, 1}, [2]int{b.accepts, b.commits}, "begun and committed")
}

// A snapshot that fails verification is dropped, and the next transfer starts from the
// beginning.
func TestSnapshotDropsWhatIsWrong(t *testing.T) {
	b := startServer(t, 2, Config{SnapshotResumeWindow: time.Minute})
	c := raw(t, b)
	hello(t, c, 5)
	good := checksum([]byte("good "))
	for i, test := range []struct {
		data string
		crc  uint32
		code codes.Code
	}{
		{"thing", 1, codes.DataLoss},
		{"", checksum(nil), codes.InvalidArgument},
	} {
		stream, ack, err := rawSnapshot(t, c, 5)
		require.NoError(t, err)
		require.Zero(t, ack.GetOffset())
		sendRaw(t, stream, 0, "good ", good, false)
		sendRaw(t, stream, 5, test.data, test.crc, false)
		for err == nil {
			_, err = stream.Recv()
		}
		assert.Equal(t, test.code, status.Code(err), err)
		b.await(t, "abort", func() bool { return b.aborts == i+1 })
	}
}

// An interrupted snapshot is kept for a fixed time after its last progress, while it is
// useful.
func TestSnapshotIsKeptForSoLong(t *testing.T) {
	n := newFakeNode(2)
	all := inboundSnapshots{resumeWindow: time.Minute, active: make(map[uint64]*activeStream)}
	point, now := snapshotID{9, 2}, time.Unix(1700000000, 0)
	begin := func(bytes string) *inboundSnapshot {
		t.Helper()
		w, err := n.AcceptSnapshot(77, nil)
		require.NoError(t, err)
		in := &inboundSnapshot{owner: &all, id: point, writer: w, lastProgress: now}
		require.NoError(t, in.write([]byte(bytes), now))
		return in
	}
	aborted := func(what string, want int) {
		t.Helper()
		assert.Equal(t, want, n.aborts, what)
	}
	in := begin("data")
	all.suspend(in, now)
	all.expire(now.Add(time.Minute - 1))
	aborted("before its time", 0)
	assert.True(t, all.resume(point, now.Add(time.Minute-1)) == in, "not resumed")
	all.suspend(in, now.Add(time.Minute-1)) // no progress
	all.expire(now.Add(time.Minute))
	aborted("after its time", 1)
	assert.Nil(t, all.resume(point, now), "resumed after its time")
	all.suspend(begin("data"), now)
	assert.Nil(t, all.resume(snapshotID{9, 3}, now), "another term was resumed")
	aborted("another point", 2)
	all.suspend(begin(""), now)
	aborted("nothing came", 3)
	long, later := begin("data"), now
	for range 5 { // it counts from the last bytes
		later = later.Add(time.Minute)
		require.NoError(t, long.write([]byte("data"), later))
	}
	all.suspend(long, later)
	all.expire(later.Add(time.Minute / 2))
	assert.Same(t, long, all.resume(point, later.Add(time.Minute/2)), "it has to begin anew")

	all.suspend(begin("data"), now)
	n.needless = true
	all.expire(now)
	aborted("of no use", 4)
	n.needless = false
	all.suspend(begin("data"), now)
	all.close()
	aborted("closed", 5)
	all.suspend(begin("data"), now)
	aborted("after close", 6)
}

// Small chunks reach the full rate even if the sender wakes up only every millisecond.
func TestSnapshotRate(t *testing.T) {
	const fast = 100 << 20
	limiter := newSnapshotLimiter(Config{ChunkSize: 4 << 10, SnapshotRate: fast, SnapshotTimeout: 10 * time.Second})
	began, sent := time.Now(), 0
	now := began
	for ; now.Sub(began) < time.Second; sent += limiter.maxChunk {
		wait := limiter.ReserveN(now, limiter.maxChunk).DelayFrom(now)
		now = now.Add((wait + time.Millisecond - 1).Truncate(time.Millisecond))
	}
	assert.GreaterOrEqual(t, sent, fast*9/10, "%d bytes in a second at %d bytes a second", sent, fast)
}

// A low snapshot-rate makes a snapshot slow, not impossible: its chunks are smaller than
// chunk-size, so that each passes within the snapshot timeout.
func TestSnapshotAtALowRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pairInMemory(t, Config{SnapshotRate: 10_000})
		a.snapshot = randomBytes(200_000, 1)
		began := time.Now()
		a.transport.Send([]*pb.Message{snap()})
		a.await(t, "report", func() bool { return len(a.reports) == 1 })
		require.True(t, a.reports[0], "it failed: %s", a.stat().Problem)
		assert.True(t, bytes.Equal(b.taken.Bytes(), a.snapshot))
		assert.InDelta(t, 20, time.Since(began).Seconds(), 2)
	})
}

// A node that leads again in a later term stops its old transfer, because raft would ignore
// the MsgSnap. It resumes the snapshot in its new term.
func TestSnapshotOfALaterTerm(t *testing.T) {
	var c cutter
	cfg := resumeConfig(&c)
	a, b := pair(t, cfg)
	a.snapshot = randomBytes(resumeSize, 1)
	ofTerm := func(term uint64) *pb.Message {
		m := snap()
		m.Term = new(term)
		return m
	}
	// The receiver blocks in the middle until the second transfer has started.
	half, second := make(chan struct{}), make(chan struct{})
	var once sync.Once
	b.onTaken = func(step string, n int) {
		if step == "write" && n > resumeSize/2 {
			once.Do(func() { close(half); <-second })
		}
	}
	a.transport.Send([]*pb.Message{ofTerm(3)})
	<-half
	a.transport.Send([]*pb.Message{ofTerm(3)})
	a.await(t, "refusal", func() bool { return len(a.reports) == 1 && !a.reports[0] })
	a.transport.Send([]*pb.Message{ofTerm(4)})
	close(second)
	a.await(t, "reports of both", func() bool { return len(a.reports) == 3 })
	sendUntilTaken(t, a, func() *pb.Message { return ofTerm(4) })
	if !bytes.Equal(b.committed, a.snapshot) || b.accepts != 1 || b.commitTerm != 4 {
		t.Errorf("%d bytes arrived, begun %d times, of term %d", len(b.committed), b.accepts, b.commitTerm)
	}
	if s := a.stat(); s.SnapshotsSent.Load() != 1 || s.SnapshotsResumed.Load() != 1 || s.SnapshotBytesSent.Load() > resumeSize+resumeWindow {
		t.Errorf("%d sent, %d resumed, %d bytes", s.SnapshotsSent.Load(), s.SnapshotsResumed.Load(), s.SnapshotBytesSent.Load())
	}
}

// If the receiver catches up during the transfer, the rest of the snapshot is not sent.
func TestSnapshotThatIsNotNeededAnyMore(t *testing.T) {
	var c cutter
	a, b := pair(t, resumeConfig(&c))
	a.snapshot = randomBytes(resumeSize, 1)
	b.onTaken = func(_ string, n int) {
		if n > resumeSize/2 {
			b.change(func() { b.needless = true })
		}
	}
	failures := sendUntilTaken(t, a, snap)
	assert.LessOrEqual(t, failures, 0, "%d failures", failures)
	if n := a.stat().SnapshotBytesSent.Load(); n > resumeSize/2+2*resumeWindow || b.commits != 0 || b.aborts != 1 {
		t.Errorf("%d bytes sent, %d commits, %d aborts", n, b.commits, b.aborts)
	}
}

// The receiver gives up a silent sender, and the transfer can resume.
func TestSnapshotTimeout(t *testing.T) {
	b := startServer(t, 2, Config{SnapshotResumeWindow: time.Minute, SnapshotTimeout: 50 * time.Millisecond})
	c := raw(t, b)
	epoch := uint64(5)
	offer := func() (transportv1.RaftTransport_SnapshotClient, *transportv1.SnapshotAck, error) {
		epoch++ // the receiver may not have left the last stream yet
		hello(t, c, epoch)
		return rawSnapshot(t, c, epoch)
	}
	for taken := 0; taken == 0; { // the first chunk can also be late
		stream, _, err := offer()
		if err == nil {
			err = stream.Send(&transportv1.SnapshotFrame{Data: []byte("good "), Crc32C: checksum([]byte("good "))})
		}
		for err == nil || errors.Is(err, io.EOF) {
			_, err = stream.Recv()
		}
		require.Equal(t, codes.DeadlineExceeded, status.Code(err), "got %v", err)
		require.Equal(t, "no snapshot chunk for 50ms", status.Convert(err).Message(), "got %v", err)
		b.change(func() { taken = b.taken.Len() })
	}
	_, ack, err := offer()
	require.NoError(t, err)
	require.EqualValues(t, 5, ack.GetOffset(), ack)
}

// The sender gives up a silent receiver, too.
func TestSnapshotNoProgress(t *testing.T) {
	var c cutter
	cfg := resumeConfig(&c)
	a, b := pair(t, cfg)
	a.transport.cfg.SnapshotTimeout = 50 * time.Millisecond // only the sender's
	a.snapshot = randomBytes(resumeSize, 1)
	going := make(chan struct{})
	b.onTaken = func(_ string, n int) {
		if n > resumeSize/2 {
			<-going
		}
	}
	defer close(going)
	a.transport.Send([]*pb.Message{snap()})
	a.await(t, "report", func() bool { return len(a.reports) == 1 })
	if a.reports[0] || a.stat().Problem != "snapshot: no progress for 50ms" {
		t.Errorf("reported %v, problem %q", a.reports[0], a.stat().Problem)
	}
}

// interrupted returns a snapshot that is still needed, beside the streams of some nodes.
func interrupted(t *testing.T, streams int) (all *inboundSnapshots, half *inboundSnapshot, of *fakeNode) {
	t.Helper()
	all, of = &inboundSnapshots{resumeWindow: time.Minute, active: map[uint64]*activeStream{}}, newFakeNode(2)
	for from := range streams {
		all.active[uint64(from+1)] = &activeStream{}
	}
	w, err := of.AcceptSnapshot(77, nil)
	require.NoError(t, err)
	return all, &inboundSnapshot{owner: all, writer: w, offset: 1, lastProgress: time.Now()}, of
}

// An interrupted snapshot is kept only if no other one arrives. Its own stream still counts.
func TestInterruptedSnapshotBesideAnother(t *testing.T) {
	for streams := range 3 {
		all, half, of := interrupted(t, streams)
		all.suspend(half, half.lastProgress)
		assert.Equal(t, streams > 1, of.aborts == 1, "beside %d streams it is dropped", streams)
	}
}

// A node closes its transport before the port, where a transfer may just break.
func TestInterruptedByClose(t *testing.T) {
	for range 100 {
		all, half, of := interrupted(t, 0)
		var parked sync.WaitGroup
		parked.Go(func() { all.suspend(half, half.lastProgress) })
		runtime.Gosched()
		all.close()
		parked.Wait()
		assert.Equal(t, 1, of.aborts)
	}
}
