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
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/host"
	"raftlab/internal/testutil"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// connCutter is a dialer whose connections can be broken on demand.
type connCutter struct {
	mu   sync.Mutex
	last map[string]net.Conn // by address
}

func (c *connCutter) dial(ctx context.Context, address string) (net.Conn, error) {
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

// cut breaks the newest connection to a node. During a transfer this is the snapshot's connection,
// because the lanes connect first.
func (c *connCutter) cut(to *testServer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last[to.address].Close() //nolint:errcheck // breaks the connection
}

const (
	resumeSize  = 2 << 20
	resumeChunk = 4096
	// maxInFlight bounds the bytes that gRPC buffers: its flow-control window and its write queue.
	maxInFlight = 160 << 10
)

func resumeConfig(c *connCutter) Config {
	return Config{ChunkSize: resumeChunk, GRPCWindow: 64 << 10, SnapshotResumeWindow: time.Minute, Dial: c.dial}
}

func forEachPeerTransport(t *testing.T, test func(t *testing.T, peerTransport string)) {
	t.Helper()
	for _, peerTransport := range []string{PeerTransportStream, PeerTransportUnary} {
		t.Run(peerTransport, func(t *testing.T) { test(t, peerTransport) })
	}
}

// sendUntilAccepted sends a snapshot and, like Raft, retries after each failure.
func sendUntilAccepted(t *testing.T, a *testServer, m func() *pb.Message) (failures int) {
	t.Helper()
	for {
		n := len(a.snapshotReports)
		a.transport.Send([]*pb.Message{m()})
		a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == n+1 })
		if a.snapshotReports[n] {
			return failures
		}
		if failures++; failures > 20 {
			t.Fatalf("failed %d times: %s", failures, a.peerStats().Problem)
		}
		time.Sleep(10 * time.Millisecond) // Raft waits for the next heartbeat
	}
}

// A transfer resumes after its connection breaks. The receiver gets no byte twice, and the
// sender repeats at most the bytes in flight.
func TestSnapshotResumes(t *testing.T) {
	forEachPeerTransport(t, testSnapshotResumes)
}

func testSnapshotResumes(t *testing.T, peerTransport string) {
	// A cutPoint breaks the connection at the first step of its kind with more than this many bytes.
	type cutPoint struct {
		step  string
		after int
	}
	for name, test := range map[string]struct {
		cuts    []cutPoint
		accepts int
		resumed uint64
	}{
		"uninterrupted":          {accepts: 1},
		"before the first chunk": {cuts: []cutPoint{{step: "accept", after: -1}}, accepts: 2},
		"after the first chunk":  {cuts: []cutPoint{{step: "write", after: 0}}, accepts: 1, resumed: 1},
		"in the middle":          {cuts: []cutPoint{{step: "write", after: resumeSize / 2}}, accepts: 1, resumed: 1},
		"three times": {
			cuts: []cutPoint{
				{step: "write", after: resumeSize / 4},
				{step: "write", after: resumeSize / 2},
				{step: "write", after: resumeSize / 4 * 3},
			},
			accepts: 1,
			resumed: 3,
		},
		"before the last chunk": {cuts: []cutPoint{{step: "read", after: resumeSize - resumeChunk}}, accepts: 1, resumed: 1},
		"with the last chunk":   {cuts: []cutPoint{{step: "write", after: resumeSize - 1}}, accepts: 2},
		"before the final ack":  {cuts: []cutPoint{{step: "commit", after: -1}}, accepts: 2},
	} {
		t.Run(name, func(t *testing.T) {
			var c connCutter
			cfg := resumeConfig(&c)
			cfg.PeerTransport = peerTransport
			a, b := startPair(t, cfg)
			a.snapshot = randomBytes(resumeSize, 1)
			var mu sync.Mutex
			cuts := test.cuts
			at := func(step string, n int) {
				mu.Lock()
				defer mu.Unlock()
				if len(cuts) > 0 && step == cuts[0].step && n > cuts[0].after {
					cuts = cuts[1:]
					c.cut(b)
				}
			}
			a.onRead = func(offset int) { at("read", offset) }
			b.onReceive = func(step string, n int) {
				if step == "commit" {
					b.withLock(func() { b.caughtUp = true }) // the commit makes a retry unnecessary
				}
				at(step, n)
			}
			failures := sendUntilAccepted(t, a, defaultSnapshotMessage)
			assert.GreaterOrEqual(t, failures, len(test.cuts), "failed transfers")
			assert.True(t, bytes.Equal(b.committed, a.snapshot), "the %d committed bytes differ", len(b.committed))
			assert.Equal(t, 1, b.commits, "commits")
			assert.Equal(t, test.accepts, b.accepts, "accepts")

			s := a.peerStats()
			assert.Equal(t, test.resumed, s.SnapshotsResumed.Load())
			assert.Equal(t, test.resumed > 0, s.SnapshotBytesResumed.Load() > 0)
			sent := int(s.SnapshotBytesSent.Load())
			assert.GreaterOrEqual(t, sent, resumeSize, "bytes sent")
			assert.LessOrEqual(t, sent, resumeSize+len(test.cuts)*maxInFlight, "bytes sent")
		})
	}
}

// Another node can resume the transfer of the same snapshot. The transfer starts over if the
// snapshot is a different one or the resume window has passed.
func TestSnapshotResumesFromAnotherSender(t *testing.T) {
	later := func(m *pb.SnapshotMetadata) { m.Index = new(m.GetIndex() + 1) }
	for name, test := range map[string]struct {
		window  time.Duration
		change  func(*pb.SnapshotMetadata)
		resumed uint64
	}{
		"same snapshot":       {window: time.Minute, change: func(*pb.SnapshotMetadata) {}, resumed: 1},
		"newer snapshot":      {window: time.Minute, change: later, resumed: 0},
		"resumption disabled": {window: 0, change: func(*pb.SnapshotMetadata) {}, resumed: 0},
	} {
		t.Run(name, func(t *testing.T) {
			var c connCutter
			cfg := resumeConfig(&c)
			cfg.SnapshotResumeWindow = test.window
			a, b := startPair(t, cfg)
			cfg.Dial = nil // the second sender's connections are not cut
			other := startServer(t, 3, cfg)
			b.transport.SetPeers([]Peer{a.peer(), other.peer()})
			other.transport.SetPeers([]Peer{b.peer()})
			other.waitFor(t, "connection", func() bool { return other.peerStats().Connected })
			a.snapshot = randomBytes(resumeSize, 1)
			other.snapshot = a.snapshot
			broken := false
			b.onReceive = func(_ string, n int) {
				if !broken && n > resumeSize/2 {
					broken = true
					c.cut(b)
				}
			}
			a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
			a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == 1 })
			// The receiver notices the broken connection by itself.
			b.waitFor(t, "the end of the stream", func() bool { return !b.transport.isReceivingSnapshot() })
			sendUntilAccepted(t, other, func() *pb.Message {
				m := snapshotMessage(test.change)
				m.From = new(uint64(3))
				return m
			})
			assert.True(t, bytes.Equal(b.received.Bytes(), a.snapshot), b.received.Len())
			assert.EqualValues(t, 1, b.commits)
			s := other.peerStats()
			assert.Equal(t, test.resumed, s.SnapshotsResumed.Load(), "resumed transfers")
			assert.EqualValues(t, resumeSize, s.SnapshotBytesSent.Load()+s.SnapshotBytesResumed.Load(), "bytes sent or skipped")
			restarts := 1 - int(test.resumed)
			assert.Equal(t, restarts, b.aborts, "aborts")
			assert.Equal(t, 1+restarts, b.accepts, "accepts")
		})
	}
}

// offerSnapshot opens a stream, offers the default snapshot and returns the receiver's first
// response.
func offerSnapshot(
	t *testing.T, c transportv1.RaftTransportClient, epoch uint64,
) (transportv1.RaftTransport_SnapshotClient, *transportv1.SnapshotAck, error) {
	t.Helper()
	message, err := proto.Marshal(defaultSnapshotMessage())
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

func sendChunk(
	t *testing.T, stream transportv1.RaftTransport_SnapshotClient, offset uint64, data string, crc uint32, last bool,
) {
	t.Helper()
	require.NoError(t, stream.Send(&transportv1.SnapshotFrame{
		Offset: offset,
		Data:   []byte(data),
		Crc32C: crc,
		Last:   last,
	}))
}

// A sender's new stream cancels its previous one, which may be stuck on a dead connection. An older
// stream does not cancel a newer one.
func TestNewerSnapshotStreamSupersedesOlder(t *testing.T) {
	b := startServer(t, 2, Config{SnapshotResumeWindow: time.Minute})
	c := newRawClient(t, b)
	mustHandshake(t, c, 5)
	mustHandshake(t, c, 6)
	first, ack, err := offerSnapshot(t, c, 5)
	require.NoError(t, err)
	require.Zero(t, ack.GetOffset())
	sendChunk(t, first, 0, "good ", checksum([]byte("good ")), false)
	b.waitFor(t, "chunk", func() bool { return b.received.Len() == 5 })
	second, ack, err := offerSnapshot(t, c, 6)
	require.NoError(t, err)
	require.EqualValues(t, 5, ack.GetOffset())
	_, err = first.Recv()
	assert.Equal(t, codes.Aborted, status.Code(err), "the first stream ends with %v", err)
	_, _, err = offerSnapshot(t, c, 5)
	assert.Equal(t, codes.ResourceExhausted, status.Code(err), "an older stream ends with %v", err)
	sendChunk(t, second, 5, "things", checksum([]byte("things")), true)
	for ack, err = second.Recv(); err == nil && !ack.GetDone(); ack, err = second.Recv() {
	}
	require.NoError(t, err)
	assert.Equal(t, "good things", b.received.String())
	assert.Equal(t, [2]int{1, 1}, [2]int{b.accepts, b.commits}, "accepts and commits")
}

// A snapshot with an invalid chunk is discarded, and the next transfer starts over.
func TestCorruptSnapshotIsDiscarded(t *testing.T) {
	b := startServer(t, 2, Config{SnapshotResumeWindow: time.Minute})
	c := newRawClient(t, b)
	mustHandshake(t, c, 5)
	good := checksum([]byte("good "))
	for i, test := range []struct {
		data string
		crc  uint32
		code codes.Code
	}{
		{data: "thing", crc: 1, code: codes.DataLoss},
		{data: "", crc: checksum(nil), code: codes.InvalidArgument},
	} {
		stream, ack, err := offerSnapshot(t, c, 5)
		require.NoError(t, err)
		require.Zero(t, ack.GetOffset())
		sendChunk(t, stream, 0, "good ", good, false)
		sendChunk(t, stream, 5, test.data, test.crc, false)
		for err == nil {
			_, err = stream.Recv()
		}
		assert.Equal(t, test.code, status.Code(err), err)
		b.waitFor(t, "abort", func() bool { return b.aborts == i+1 })
	}
}

// An interrupted snapshot is kept for a fixed time after its last progress, as long as it is
// needed.
func TestSnapshotResumeWindow(t *testing.T) {
	n := newFakeNode(2)
	all := inboundSnapshots{resumeWindow: time.Minute}
	id := snapshotID{index: 9, term: 2}
	now := time.Unix(1700000000, 0)
	begin := func(bytes string) *inboundSnapshot {
		t.Helper()
		w, err := n.AcceptSnapshot(77, nil)
		require.NoError(t, err)
		in := &inboundSnapshot{owner: &all, id: id, writer: w, lastProgress: now}
		require.NoError(t, in.write([][]byte{[]byte(bytes)}, now))
		return in
	}
	aborted := func(what string, want int) {
		t.Helper()
		assert.Equal(t, want, n.aborts, what)
	}
	in := begin("data")
	all.suspend(in, now)
	all.expire(now.Add(time.Minute - 1))
	aborted("within the window", 0)
	assert.True(t, all.resume(id, now.Add(time.Minute-1)) == in, "not resumed")
	all.suspend(in, now.Add(time.Minute-1)) // no progress
	all.expire(now.Add(time.Minute))
	aborted("after the window", 1)
	assert.Nil(t, all.resume(id, now), "resumed after the window")
	all.suspend(begin("data"), now)
	assert.Nil(t, all.resume(snapshotID{index: 9, term: 3}, now), "another term was resumed")
	aborted("another snapshot", 2)
	all.suspend(begin(""), now)
	aborted("empty snapshot", 3)
	long := begin("data")
	later := now
	for range 5 { // each write restarts the window
		later = later.Add(time.Minute)
		require.NoError(t, long.write([][]byte{[]byte("data")}, later))
	}
	all.suspend(long, later)
	all.expire(later.Add(time.Minute / 2))
	assert.Same(t, long, all.resume(id, later.Add(time.Minute/2)), "a long transfer was not resumed")

	all.suspend(begin("data"), now)
	n.caughtUp = true
	all.expire(now)
	aborted("no longer needed", 4)
	n.caughtUp = false
	all.suspend(begin("data"), now)
	all.close()
	aborted("closed", 5)
	all.suspend(begin("data"), now)
	aborted("after close", 6)
}

// Small chunks reach the full rate even if the sender wakes up only every millisecond.
func TestSnapshotRate(t *testing.T) {
	const bytesPerSecond = 100 << 20
	limiter := newSnapshotLimiter(Config{
		ChunkSize:       4 << 10,
		SnapshotRate:    bytesPerSecond,
		SnapshotTimeout: 10 * time.Second,
	})
	start := time.Now()
	sent := 0
	now := start
	for ; now.Sub(start) < time.Second; sent += limiter.maxChunk {
		wait := limiter.ReserveN(now, limiter.maxChunk).DelayFrom(now)
		now = now.Add((wait + time.Millisecond - 1).Truncate(time.Millisecond))
	}
	assert.GreaterOrEqual(t, sent, bytesPerSecond*9/10, "bytes sent in one second")
}

// A low snapshot-rate makes a transfer slow but not impossible: the chunks shrink below chunk-size,
// so that each one passes within the snapshot timeout.
func TestSnapshotAtALowRate(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{SnapshotRate: 10_000})
		a.snapshot = randomBytes(200_000, 1)
		start := time.Now()
		a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
		a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == 1 })
		require.True(t, a.snapshotReports[0], "the transfer failed: %s", a.peerStats().Problem)
		assert.True(t, bytes.Equal(b.received.Bytes(), a.snapshot))
		assert.InDelta(t, 20, time.Since(start).Seconds(), 2)
	})
}

func TestSnapshotOverALinkTooSlowForItsChunks(t *testing.T) {
	const chunkSize = 128 << 10
	forEachPeerTransport(t, func(t *testing.T, peerTransport string) {
		testutil.InVirtualTime(t, func(t *testing.T) {
			cfg := Config{
				PeerTransport:        peerTransport,
				ChunkSize:            chunkSize,
				SnapshotTimeout:      time.Second,
				SnapshotResumeWindow: time.Minute,
			}
			a, b := startLinkedPairInMemory(t, cfg, cfg, host.Faults{Bandwidth: chunkSize / 3})
			a.snapshot = randomBytes(chunkSize, 1)
			assert.Positive(t, sendUntilAccepted(t, a, defaultSnapshotMessage), "failed transfers")
			assert.True(t, bytes.Equal(a.snapshot, b.committed), "the committed bytes differ")

			before := a.peerStats().SnapshotChunkSizeReached.Load()
			sendUntilAccepted(t, a, defaultSnapshotMessage)
			assert.Greater(t, a.peerStats().SnapshotChunkSizeReached.Load(), before, "full chunks of the next snapshot")
		})
	})
}

func TestSnapshotSmallerThanAChunkIsHalvedAtOnce(t *testing.T) {
	const size = 96 << 10
	testutil.InVirtualTime(t, func(t *testing.T) {
		cfg := Config{ChunkSize: 1 << 20, SnapshotTimeout: time.Second, PeerTransport: PeerTransportUnary}
		a, _ := startLinkedPairInMemory(t, cfg, cfg, host.Faults{Bandwidth: size * 3 / 4})
		a.snapshot = randomBytes(size, 1)
		assert.Equal(t, 1, sendUntilAccepted(t, a, defaultSnapshotMessage), "failed transfers")
	})
}

// A node that becomes the leader again in a later term cancels its old transfer, because Raft would
// ignore that MsgSnap. It resumes the snapshot in the new term.
func TestSnapshotResumesInLaterTerm(t *testing.T) {
	var c connCutter
	cfg := resumeConfig(&c)
	a, b := startPair(t, cfg)
	a.snapshot = randomBytes(resumeSize, 1)
	inTerm := func(term uint64) *pb.Message {
		m := defaultSnapshotMessage()
		m.Term = new(term)
		return m
	}
	// The receiver blocks in the middle until the second transfer has started.
	half := make(chan struct{})
	second := make(chan struct{})
	var once sync.Once
	b.onReceive = func(step string, n int) {
		if step == "write" && n > resumeSize/2 {
			once.Do(func() {
				close(half)
				<-second
			})
		}
	}
	a.transport.Send([]*pb.Message{inTerm(3)})
	<-half
	a.transport.Send([]*pb.Message{inTerm(3)})
	a.waitFor(t, "the failure of the second transfer", func() bool {
		return len(a.snapshotReports) == 1 && !a.snapshotReports[0]
	})
	a.transport.Send([]*pb.Message{inTerm(4)})
	close(second)
	a.waitFor(t, "all reports", func() bool { return len(a.snapshotReports) == 3 })
	sendUntilAccepted(t, a, func() *pb.Message { return inTerm(4) })
	assert.True(t, bytes.Equal(b.committed, a.snapshot), "the %d committed bytes differ", len(b.committed))
	assert.Equal(t, 1, b.accepts, "accepts")
	assert.EqualValues(t, 4, b.commitTerm, "term of the committed MsgSnap")

	s := a.peerStats()
	assert.EqualValues(t, 1, s.SnapshotsSent.Load(), "completed transfers")
	assert.EqualValues(t, 1, s.SnapshotsResumed.Load(), "resumed transfers")
	assert.LessOrEqual(t, int(s.SnapshotBytesSent.Load()), resumeSize+maxInFlight, "bytes sent")
}

// If the receiver catches up during the transfer, the rest of the snapshot is not sent.
func TestSnapshotStopsWhenReceiverCatchesUp(t *testing.T) {
	forEachPeerTransport(t, testSnapshotStopsWhenReceiverCatchesUp)
}

func testSnapshotStopsWhenReceiverCatchesUp(t *testing.T, peerTransport string) {
	var c connCutter
	cfg := resumeConfig(&c)
	cfg.PeerTransport = peerTransport
	a, b := startPair(t, cfg)
	a.snapshot = randomBytes(resumeSize, 1)
	b.onReceive = func(_ string, n int) {
		if n > resumeSize/2 {
			b.withLock(func() { b.caughtUp = true })
		}
	}
	failures := sendUntilAccepted(t, a, defaultSnapshotMessage)
	assert.Zero(t, failures, "failed transfers")
	assert.LessOrEqual(t, int(a.peerStats().SnapshotBytesSent.Load()), resumeSize/2+2*maxInFlight, "bytes sent")
	assert.Zero(t, b.commits, "commits")
	assert.Equal(t, 1, b.aborts, "aborts")
}

// The receiver times out on a silent sender, and the transfer can resume.
func TestSnapshotReceiverTimeout(t *testing.T) {
	b := startServer(t, 2, Config{SnapshotResumeWindow: time.Minute, SnapshotTimeout: 50 * time.Millisecond})
	c := newRawClient(t, b)
	epoch := uint64(5)
	offer := func() (transportv1.RaftTransport_SnapshotClient, *transportv1.SnapshotAck, error) {
		epoch++ // the receiver may still be serving the previous stream
		mustHandshake(t, c, epoch)
		return offerSnapshot(t, c, epoch)
	}
	for received := 0; received == 0; { // even the first chunk may time out
		stream, _, err := offer()
		if err == nil {
			err = stream.Send(&transportv1.SnapshotFrame{Data: []byte("good "), Crc32C: checksum([]byte("good "))})
		}
		for err == nil || errors.Is(err, io.EOF) {
			_, err = stream.Recv()
		}
		require.Equal(t, codes.DeadlineExceeded, status.Code(err), "got %v", err)
		require.Equal(t, "no snapshot chunk received for 50ms", status.Convert(err).Message(), "got %v", err)
		b.withLock(func() { received = b.received.Len() })
	}
	_, ack, err := offer()
	require.NoError(t, err)
	require.EqualValues(t, 5, ack.GetOffset(), ack)
}

// The sender times out on a silent receiver.
func TestSnapshotSenderTimeout(t *testing.T) {
	forEachPeerTransport(t, testSnapshotSenderTimeout)
}

func testSnapshotSenderTimeout(t *testing.T, peerTransport string) {
	var c connCutter
	cfg := resumeConfig(&c)
	cfg.PeerTransport = peerTransport
	a, b := startPair(t, cfg)
	a.transport.cfg.SnapshotTimeout = 50 * time.Millisecond // on the sender only
	a.snapshot = randomBytes(resumeSize, 1)
	unblock := make(chan struct{})
	b.onReceive = func(_ string, n int) {
		if n > resumeSize/2 {
			<-unblock
		}
	}
	defer close(unblock)
	a.transport.Send([]*pb.Message{defaultSnapshotMessage()})
	a.waitFor(t, "report", func() bool { return len(a.snapshotReports) == 1 })
	assert.False(t, a.snapshotReports[0])
	assert.Equal(t, "snapshot: no progress for 50ms", a.peerStats().Problem)
}

// newInterruptedSnapshot returns a partial snapshot and its owner.
func newInterruptedSnapshot(t *testing.T) (all *inboundSnapshots, partial *inboundSnapshot, node *fakeNode) {
	t.Helper()
	all = &inboundSnapshots{resumeWindow: time.Minute}
	node = newFakeNode(2)
	w, err := node.AcceptSnapshot(77, nil)
	require.NoError(t, err)
	return all, &inboundSnapshot{owner: all, writer: w, offset: 1, lastProgress: time.Now()}, node
}

// A node receives one snapshot at a time, which is that of the latest leader.
func TestSnapshotOfAnotherSender(t *testing.T) {
	for term, isAccepted := range map[uint64]bool{2: false, 3: false, 4: true} {
		all := new(inboundSnapshots)
		first := &activeStream{from: 1, term: 3, cancel: func(error) { all.unregister() }}
		require.NoError(t, all.register(t.Context(), first))
		err := all.register(t.Context(), &activeStream{from: 3, term: term, epoch: 9})
		assert.Equal(t, isAccepted, err == nil, "term %d: %v", term, err)
		assert.Equal(t, isAccepted, all.active != first)
	}
}

// A node closes its transport before its port, so a transfer can break during Close.
func TestSuspendRacesWithClose(t *testing.T) {
	for range 100 {
		all, partial, node := newInterruptedSnapshot(t)
		var wg sync.WaitGroup
		wg.Go(func() { all.suspend(partial, partial.lastProgress) })
		runtime.Gosched()
		all.close()
		wg.Wait()
		assert.Equal(t, 1, node.aborts)
	}
}
