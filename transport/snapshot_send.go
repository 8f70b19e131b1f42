package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	"raftlab/internal/instrument"
	"raftlab/internal/timer"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// ErrSnapshotReleased is the error of [Handler.OpenSnapshot] for a snapshot that the node no longer
// wants to send. The transfer is reported as failed at once, and not as a problem of the peer.
var ErrSnapshotReleased = errors.New("the snapshot has been released")

// snapshotOverhead is the size of a SnapshotFrame's fields other than the data: the offset, the
// checksum and the flag that marks the last chunk.
const snapshotOverhead = fixed64FieldSize + 5 + 2

// maxSnapshotChunk returns how many bytes of a snapshot fit into a frame of limit bytes.
func maxSnapshotChunk(limit int) int { return max(1, maxFieldContent(limit-snapshotOverhead)) }

// snapshotLimiter is the token bucket that all outgoing snapshots share.
type snapshotLimiter struct {
	*rate.Limiter

	maxChunk int // the largest chunk that passes the limiter well within the snapshot timeout
}

func newSnapshotLimiter(cfg Config) snapshotLimiter {
	maxChunk := maxSnapshotChunk(cfg.ChunkSize)
	if cfg.SnapshotRate <= 0 {
		return snapshotLimiter{Limiter: rate.NewLimiter(rate.Inf, 0), maxChunk: maxChunk}
	}

	// At a low rate, chunks must be small enough for several concurrent transfers to make progress
	// within the timeout.
	const minChunksPerTimeout = 32
	bytesPerTimeout := float64(cfg.SnapshotRate) * cfg.SnapshotTimeout.Seconds()
	maxChunk = max(1, int(min(float64(maxChunk), bytesPerTimeout/minChunksPerTimeout)))

	// The bucket holds 20 ms worth of tokens, so that a goroutine that wakes up a millisecond or
	// more late does not lower the rate.
	burst := max(maxChunk, int(cfg.SnapshotRate/50))
	return snapshotLimiter{Limiter: rate.NewLimiter(rate.Limit(cfg.SnapshotRate), burst), maxChunk: maxChunk}
}

// Bounds of the exponential backoff after a rejected snapshot. Raft retries with the first
// heartbeat after a failure is reported, so the sender backs off by delaying the report.
const (
	minSnapshotBackoff = 100 * time.Millisecond
	maxSnapshotBackoff = 10 * time.Second
)

// snapshotSender sends snapshots to one peer, one at a time.
type snapshotSender struct {
	*remoteNode

	conn *connection
	ctx  context.Context // canceled when the peer is removed

	mu           sync.Mutex
	activeTerm   uint64             // the term of the transfer in flight
	cancelActive context.CancelFunc // cancels the transfer in flight; nil if there is none
	activeDone   chan struct{}      // closed when the latest transfer has ended; nil before the first

	// The remaining fields belong to the goroutine of the transfer in flight.
	backoff  time.Duration // the previous delay
	maxChunk int           // see adjustMaxChunk
}

func newSnapshotSender(ctx context.Context, to *remoteNode) *snapshotSender {
	s := &snapshotSender{
		remoteNode: to,
		conn:       &connection{remoteNode: to},
		ctx:        ctx,
		maxChunk:   to.snapshotLimiter.maxChunk,
	}
	context.AfterFunc(ctx, s.conn.close)
	return s
}

// start sends the snapshot of a MsgSnap in the background. It fails immediately if another
// transfer is in flight. It always reports the outcome.
func (s *snapshotSender) start(m *pb.Message) {
	ctx, cancel := context.WithCancel(s.ctx)
	if !s.tryAcquire(m.GetTerm(), cancel) {
		cancel()
		s.handler.ReportSnapshot(s.ID, false)
		return
	}

	go func() {
		defer s.wg.Done()
		start := instrument.Of(s).SnapshotTransfers.Begin()
		bytes, err := s.send(ctx, m)
		took := instrument.Of(s).SnapshotTransfers.End(start)
		switch {
		case ctx.Err() != nil, errors.Is(err, ErrSnapshotReleased):
			// The transfer was canceled because it is obsolete, which is not a problem.
		case err != nil:
			problem := "snapshot: " + dial.DescribeError(err)
			s.counters.snapshotProblem.Store(&problem)
			s.log.Warn("failed to send snapshot", "peer", s.ID, "error", problem)
		default:
			s.counters.snapshotProblem.Store(nil)
			s.counters.SnapshotsSent.Add(1)
			s.log.Info("sent snapshot", "peer", s.ID, "index", m.GetSnapshot().GetMetadata().GetIndex(),
				"bytes", bytes, "took", took)
		}

		s.backOff(ctx, err)
		s.release()
		s.handler.ReportSnapshot(s.ID, err == nil)
	}()
}

// tryAcquire registers a transfer and its goroutine, unless another transfer is in flight or the
// transport is closed. It cancels a transfer from an earlier term, which the peer's Raft would
// ignore. Raft soon retries in the new term, and that transfer resumes the canceled one.
func (s *snapshotSender) tryAcquire(term uint64, cancel context.CancelFunc) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancelActive != nil {
		if s.activeTerm < term {
			s.cancelActive()
		}
		return false
	}
	if !s.tryAddGoroutine() {
		return false
	}
	s.activeTerm = term
	s.cancelActive = cancel
	s.activeDone = make(chan struct{})
	return true
}

// release allows the next transfer to start.
func (s *snapshotSender) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancelActive()
	s.cancelActive = nil
	close(s.activeDone)
}

// cancel cancels the transfer in flight, if any.
func (s *snapshotSender) cancel() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancelActive != nil {
		s.cancelActive()
	}
}

// wait returns when the transfer in flight, if any, has ended.
func (s *snapshotSender) wait() {
	s.mu.Lock()
	done := s.activeDone
	s.mu.Unlock()
	if done != nil {
		<-done
	}
}

// backOff sleeps if a transfer failed with an error that is likely to recur. It does not sleep
// after a broken connection, because such a transfer can resume. A newer snapshot does not reset
// the backoff, because it is usually just as large.
func (s *snapshotSender) backOff(ctx context.Context, err error) {
	if errors.Is(err, ErrSnapshotReleased) {
		return // this says nothing about the peer
	}
	switch status.Code(err) {
	case codes.OK, codes.Unavailable, codes.Canceled, codes.DeadlineExceeded, codes.Aborted:
		s.backoff = 0
		return
	default:
		s.backoff = min(max(minSnapshotBackoff, 2*s.backoff), maxSnapshotBackoff)
	}
	if timer.Sleep(ctx, s.backoff) != nil {
		s.backoff = 0
	}
}

// send performs one transfer and returns the number of snapshot bytes that it sent.
func (s *snapshotSender) send(ctx context.Context, m *pb.Message) (int64, error) {
	description := headerOf(m)
	description.Snapshot = &pb.Snapshot{Metadata: m.GetSnapshot().GetMetadata()} // the data follows in chunks
	encoded, err := proto.Marshal(description)
	if err != nil {
		return 0, fmt.Errorf("encode MsgSnap: %w", err)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	epoch := s.lastEpoch.Add(1)
	limit, err := s.conn.handshake(ctx, epoch)
	if err != nil {
		return 0, err
	}
	conn, err := s.conn.clientConn()
	if err != nil {
		return 0, err
	}
	stream, err := transportv1.NewRaftTransportClient(conn).Snapshot(ctx)
	if err != nil {
		return 0, err
	}

	timeout := s.cfg.SnapshotTimeout
	watchdog := time.AfterFunc(timeout, func() {
		cancel(status.Errorf(codes.DeadlineExceeded, "no progress for %v", timeout))
	})
	defer watchdog.Stop()

	offer := &transportv1.SnapshotFrame{
		Offer: &transportv1.SnapshotOffer{
			From:           s.selfID,
			To:             s.ID,
			Epoch:          epoch,
			Message:        encoded,
			Size:           uint64(len(m.GetSnapshot().GetData())),
			WantsChunkAcks: s.cfg.PeerTransport == PeerTransportUnary,
		},
	}
	offerSize := proto.Size(offer)
	if offerSize > limit {
		return 0, errTooLarge(offerSize, limit, nil)
	}
	s.countUncompressed(offerSize)

	transfer := &snapshotTransfer{
		remoteNode: s.remoteNode,
		ctx:        ctx,
		stream:     stream,
		record:     s.newSnapshotRecorder(offer.GetOffer()),
		onProgress: func() { watchdog.Reset(timeout) },
		chunkSize:  min(maxSnapshotChunk(limit), s.maxChunk),
		peerLimit:  limit,
		awaitsAcks: offer.GetOffer().GetWantsChunkAcks(),
	}
	err = transfer.run(offer, m)
	transfer.endChunkRPC(err)
	if status.Code(err) == codes.Unavailable {
		s.conn.reset()
	}
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	s.adjustMaxChunk(transfer, err)
	return transfer.bytesSent, err
}

// adjustMaxChunk halves the chunks after a transfer has timed out, until a snapshot has arrived. Both
// nodes see progress only in whole chunks, so a link that needs longer than the timeout for one would
// fail every retry.
func (s *snapshotSender) adjustMaxChunk(ended *snapshotTransfer, err error) {
	const minHalvedChunk = 16 << 10 // a link that is too slow for this cannot carry a cluster

	// The whole snapshot may be much smaller than a chunk.
	largest := int(min(int64(ended.chunkSize), ended.bytesSent))
	switch {
	case err == nil:
		s.maxChunk = s.snapshotLimiter.maxChunk
	case status.Code(err) == codes.DeadlineExceeded && largest > minHalvedChunk:
		s.maxChunk = largest / 2
	}
}

// snapshotTransfer is the sending side of one Snapshot RPC. With [PeerTransportUnary], it has one
// chunk in flight. Otherwise only HTTP/2 flow control bounds the bytes in flight.
type snapshotTransfer struct {
	*remoteNode

	ctx        context.Context
	stream     transportv1.RaftTransport_SnapshotClient
	record     snapshotRecorder
	onProgress func() // resets the watchdog
	chunkSize  int
	peerLimit  int  // the peer's usable size
	awaitsAcks bool // whether the peer acknowledges each chunk
	bytesSent  int64

	resumeOffset uint64  // the number of bytes that the peer already has
	offset       uint64  // the number of bytes that have been skipped or sent
	chunk        *[]byte // the bytes that follow offset, in a buffer from bufferPool; nil if there are none
	sendErr      error   // why Write failed

	chunkStart time.Time // when the chunk that awaits its acknowledgment was sent, or zero
}

// run offers the snapshot and sends the part that the peer lacks. It returns nil once the peer has
// the snapshot or a newer state, which can happen before all bytes have been sent.
func (t *snapshotTransfer) run(offer *transportv1.SnapshotFrame, m *pb.Message) error {
	t.record.sentOffer(offer, m)
	if err := t.send(offer); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	ack, err := t.receiveAck()
	if err != nil || ack.GetDone() {
		return err
	}

	t.resumeOffset = ack.GetOffset()
	data, err := t.handler.OpenSnapshot(m, t.resumeOffset > 0)
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	switch err := t.sendChunks(data); {
	case errors.Is(err, errSnapshotNotNeeded):
		return nil
	case err != nil && !errors.Is(t.sendErr, io.EOF):
		return err
	}

	ack, err = t.receiveAck()
	if err == nil && !ack.GetDone() {
		return status.Error(codes.Internal, "the peer responded before it had the whole snapshot")
	}
	return err
}

// sendChunks sends the part of data that the peer lacks.
func (t *snapshotTransfer) sendChunks(data io.WriterTo) error {
	_, err := data.WriteTo(t)
	switch {
	case t.sendErr != nil:
		return t.sendErr
	case err != nil:
		return fmt.Errorf("read: %w", err)
	case t.offset < t.resumeOffset:
		return fmt.Errorf("cannot resume at offset %d: the snapshot has %d bytes", t.resumeOffset, t.offset)
	}
	if t.chunk == nil {
		t.chunk = new([]byte)
	}
	t.sendErr = t.sendChunk(true)
	return t.sendErr
}

// Write implements io.Writer. It copies p into chunks, and sends those that are full.
func (t *snapshotTransfer) Write(p []byte) (int, error) {
	rest := t.skip(p)
	for len(rest) > 0 && t.sendErr == nil {
		if t.chunk == nil {
			t.chunk = bufferPool.Get(t.chunkSize)
			*t.chunk = (*t.chunk)[:0]
		}
		n := min(len(rest), t.chunkSize-len(*t.chunk))
		*t.chunk = append(*t.chunk, rest[:n]...)
		rest = rest[n:]
		if len(*t.chunk) == t.chunkSize {
			t.sendErr = t.sendChunk(false)
		}
	}
	return len(p) - len(rest), t.sendErr
}

// skip returns p without the bytes that the peer already has. All nodes produce the same bytes for
// a given snapshot, so it does not matter which node sent them.
func (t *snapshotTransfer) skip(p []byte) []byte {
	if t.offset >= t.resumeOffset {
		return p
	}
	n := min(uint64(len(p)), t.resumeOffset-t.offset)
	t.offset += n
	if t.offset == t.resumeOffset {
		t.onProgress()
		t.counters.SnapshotsResumed.Add(1)
		t.counters.SnapshotBytesResumed.Add(t.resumeOffset)
	}
	return p[n:]
}

// sendChunk sends the current chunk, whose buffer then belongs to the codec.
func (t *snapshotTransfer) sendChunk(isLast bool) error {
	chunk := &outgoingChunk{offset: t.offset, data: t.chunk, isLast: isLast}
	size := len(*t.chunk)
	encodedSize := chunk.encodedSize()
	t.chunk = nil
	t.countLimits(size)
	if err := t.snapshotLimiter.WaitN(t.ctx, size); err != nil {
		return err
	}
	t.onProgress()

	if t.awaitsAcks {
		t.chunkStart = instrument.Of(t).UnaryRPCs.Begin()
	}
	t.record.sentChunk(chunk)
	if err := t.codec.sendChunk(t.send, chunk); err != nil {
		return err
	}
	t.countUncompressed(encodedSize)
	t.counters.SnapshotBytesSent.Add(uint64(size))
	t.bytesSent += int64(size)
	t.offset += uint64(size)
	if t.awaitsAcks && !isLast {
		return t.awaitChunkAck()
	}
	return nil
}

// awaitChunkAck waits until the peer has written the latest chunk. It returns errSnapshotNotNeeded if
// the peer wants no more.
func (t *snapshotTransfer) awaitChunkAck() error {
	ack, err := t.receiveAck()
	t.endChunkRPC(err)
	if ack.GetDone() {
		return errSnapshotNotNeeded
	}
	return err
}

// endChunkRPC records how long the chunk in flight has taken, if there is one. The last chunk ends with
// the transfer.
func (t *snapshotTransfer) endChunkRPC(err error) {
	if !t.chunkStart.IsZero() {
		instrument.Of(t).UnaryRPCs.End(t.chunkStart, err)
		t.chunkStart = time.Time{}
	}
}

// countLimits counts the limits that a chunk of the given size reaches, before it is sent.
func (t *snapshotTransfer) countLimits(size int) {
	if size == maxSnapshotChunk(t.cfg.ChunkSize) {
		t.counters.SnapshotChunkSizeReached.Add(1)
	}
	if size == maxSnapshotChunk(t.peerLimit) {
		t.counters.MessageSizeReached.Add(1)
	}
	if t.cfg.SnapshotRate > 0 && t.snapshotLimiter.Tokens() < float64(size) {
		t.counters.SnapshotRateReached.Add(1)
	}
}

// send sends one frame. It returns io.EOF if the peer has ended the stream, in which case
// receiveAck returns the reason.
func (t *snapshotTransfer) send(frame any) error {
	if err := t.stream.SendMsg(frame); err != nil {
		return err
	}
	t.onProgress()
	return nil
}

func (t *snapshotTransfer) receiveAck() (*transportv1.SnapshotAck, error) {
	ack, err := t.stream.Recv()
	if err == nil {
		t.record.received()
	}
	if errors.Is(err, io.EOF) {
		err = status.Error(codes.Unavailable, "the peer closed the stream before it had the whole snapshot")
	}
	t.onProgress()
	return ack, err
}
