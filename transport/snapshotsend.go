package transport

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/timer"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

func checksum(p []byte) uint32 { return crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)) }

// Frame size without the data: offset, checksum and the flag of the last chunk.
const snapshotOverhead = 9 + 5 + 2

// maxSnapshotChunk returns the snapshot bytes that fit into a frame of limit bytes.
func maxSnapshotChunk(limit int) int { return max(1, maxField(limit-snapshotOverhead)) }

// throttle is the token bucket for all outgoing snapshots.
type throttle struct {
	*rate.Limiter

	maxChunk int // largest that it passes in time
}

// newSnapshotLimiter makes chunks small enough at a low rate for several peers to make progress
// within the snapshot timeout. The bucket holds 20 ms of the rate, because a goroutine can
// wake up a millisecond or more late, which must not reduce the rate.
func newSnapshotLimiter(cfg Config) throttle {
	chunk := maxSnapshotChunk(cfg.ChunkSize)
	if cfg.SnapshotRate <= 0 {
		return throttle{rate.NewLimiter(rate.Inf, 0), chunk}
	}
	inTime := float64(cfg.SnapshotRate) * cfg.SnapshotTimeout.Seconds() / 32
	chunk = max(1, int(min(float64(chunk), inTime)))
	return throttle{rate.NewLimiter(rate.Limit(cfg.SnapshotRate), max(chunk, int(cfg.SnapshotRate/50))), chunk}
}

// How long to delay the report of a refused snapshot. Raft retries with the next heartbeat
// after the report.
const (
	minSnapshotBackoff = 100 * time.Millisecond
	refusalPauseMax    = 10 * time.Second
)

// snapshotSender sends snapshots to one peer, one at a time.
type snapshotSender struct {
	*remoteNode

	conn *connection
	ctx  context.Context // ends when the node is no longer a peer
	mu   sync.Mutex
	term uint64             // of the transfer under way
	stop context.CancelFunc // ends that transfer; nil if there is none

	pause time.Duration // last delay; used by the sending goroutine only
}

func newSnapshotSender(ctx context.Context, to *remoteNode) *snapshotSender {
	s := &snapshotSender{remoteNode: to, conn: &connection{remoteNode: to}, ctx: ctx}
	context.AfterFunc(ctx, s.conn.close)
	return s
}

// begin admits one transfer at a time. Raft ignores a snapshot of an older term, so begin stops such
// a transfer: raft tries again soon, and the peer resumes.
func (s *snapshotSender) begin(term uint64, stop context.CancelFunc) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stop != nil {
		if s.term < term {
			s.stop()
		}
		return false
	}
	if !s.enter() {
		return false
	}
	s.term, s.stop = term, stop
	return true
}

func (s *snapshotSender) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop()
	s.stop = nil
}

// rest waits after a transfer that ended with err, twice as long each time. It doesn't wait
// after a broken connection, because that transfer can be resumed. A newer snapshot doesn't
// shorten the wait, because it is usually as large.
func (s *snapshotSender) rest(ctx context.Context, err error) {
	switch status.Code(err) {
	case codes.OK, codes.Unavailable, codes.Canceled, codes.DeadlineExceeded, codes.Aborted:
		s.pause = 0
		return
	default:
		s.pause = min(max(minSnapshotBackoff, 2*s.pause), refusalPauseMax)
	}
	if timer.Sleep(ctx, s.pause) != nil {
		s.pause = 0
	}
}

// start sends the snapshot of a MsgSnap, unless a fault loses it or one is already being
// sent. It always reports the outcome to raft, with a delay after a refusal.
func (s *snapshotSender) start(m *pb.Message, lost bool) {
	ctx, stop := context.WithCancel(s.ctx)
	if lost || !s.begin(m.GetTerm(), stop) {
		stop()
		s.handler.ReportSnapshot(s.ID, false)
		return
	}
	go func() {
		defer s.running.Done()
		began := time.Now()
		bytes, err := s.send(ctx, m)
		switch {
		case ctx.Err() != nil: // canceled: the peer no longer needs it
		case err != nil:
			text := "snapshot: " + status.Convert(err).Message()
			s.counters.problem.Store(&text)
			s.log.Warn("snapshot to peer failed", "peer", s.ID, "error", text)
		default:
			s.counters.problem.Store(nil)
			s.counters.SnapshotsSent.Add(1)
			s.log.Info("sent snapshot", "peer", s.ID, "index", m.GetSnapshot().GetMetadata().GetIndex(),
				"bytes", bytes, "took", time.Since(began))
		}
		s.rest(ctx, err)
		s.end()
		s.handler.ReportSnapshot(s.ID, err == nil)
	}()
}

// send returns the number of bytes sent.
func (s *snapshotSender) send(ctx context.Context, m *pb.Message) (int64, error) {
	offer, err := proto.Marshal(m)
	if err != nil {
		return 0, fmt.Errorf("encode MsgSnap: %w", err)
	}
	data, err := s.handler.OpenSnapshot(m)
	if err != nil {
		return 0, fmt.Errorf("open: %w", err)
	}
	defer data.Close() //nolint:errcheck // only read
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	epoch := s.lastEpoch.Add(1)
	limit, err := s.conn.hello(ctx, epoch)
	if err != nil {
		return 0, err
	}
	conn, err := s.conn.open()
	if err != nil {
		return 0, err
	}
	rpc, err := transportv1.NewRaftTransportClient(conn).Snapshot(ctx)
	if err != nil {
		return 0, err
	}
	patience := s.cfg.SnapshotTimeout
	watchdog := time.AfterFunc(patience, func() {
		cancel(status.Errorf(codes.DeadlineExceeded, "no progress for %v", patience))
	})
	defer watchdog.Stop()
	out := &transfer{remoteNode: s.remoteNode, ctx: ctx, rpc: rpc, progress: func() { watchdog.Reset(patience) }}
	first := &transportv1.SnapshotFrame{Offer: &transportv1.SnapshotOffer{
		From: s.self, To: s.ID, Epoch: epoch, Message: offer,
	}}
	if n := proto.Size(first); n > limit {
		return 0, cannotFollow(n, limit)
	}
	err = out.run(first, data, min(maxSnapshotChunk(min(s.cfg.ChunkSize, limit)), s.throttle.maxChunk))
	if status.Code(err) == codes.Unavailable {
		s.conn.drop()
	}
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	return out.sent, err
}

// transfer is an outgoing snapshot. gRPC's window bounds the bytes that the peer has not
// read.
type transfer struct {
	*remoteNode

	ctx      context.Context
	rpc      transportv1.RaftTransport_SnapshotClient
	progress func() // called after each step
	sent     int64
}

// run returns when the peer has the snapshot or newer entries. This can happen before all
// bytes are sent.
func (t *transfer) run(first *transportv1.SnapshotFrame, data io.Reader, chunk int) error {
	if err := t.send(first); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	ack, err := t.receiveAck()
	if err != nil || ack.GetDone() {
		return err
	}
	offset := ack.GetOffset()
	if err := t.skip(data, offset); err != nil {
		return err
	}
	buf := make([]byte, chunk) // Send returns after gRPC has encoded the frame
	for last := false; !last; {
		n, err := io.ReadFull(data, buf)
		last = errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !last {
			return fmt.Errorf("read: %w", err)
		}
		if err := t.throttle.WaitN(t.ctx, n); err != nil {
			return err
		}
		t.progress()
		err = t.send(&transportv1.SnapshotFrame{Offset: offset, Data: buf[:n], Crc32C: checksum(buf[:n]), Last: last})
		if errors.Is(err, io.EOF) { // the peer has ended the stream
			break
		}
		if err != nil {
			return err
		}
		t.counters.SnapshotBytesSent.Add(uint64(n))
		offset += uint64(n)
		t.sent += int64(n)
	}
	if ack, err = t.receiveAck(); err == nil && !ack.GetDone() {
		err = status.Error(codes.Internal, "the peer answered before it had the snapshot")
	}
	return err
}

// receiveAck waits for the next acknowledgement of the peer.
func (t *transfer) receiveAck() (*transportv1.SnapshotAck, error) {
	ack, err := t.rpc.Recv()
	if errors.Is(err, io.EOF) {
		err = status.Error(codes.Unavailable, "the peer closed the stream before it had the snapshot")
	}
	t.progress()
	return ack, err
}

// skip discards the bytes that the peer already has. All nodes produce the same bytes for a
// snapshot, so this node produces them again up to the offset.
func (t *transfer) skip(data io.Reader, offset uint64) error {
	if offset == 0 {
		return nil
	}
	if n, err := io.CopyN(io.Discard, data, int64(min(offset, math.MaxInt64))); err != nil {
		return fmt.Errorf("peer wants to resume at offset %d, after %d bytes: %w", offset, n, err)
	}
	t.progress()
	t.counters.SnapshotsResumed.Add(1)
	t.counters.SnapshotBytesResumed.Add(offset)
	return nil
}

// send returns io.EOF if the peer has ended the stream. Its answer says why.
func (t *transfer) send(f *transportv1.SnapshotFrame) error {
	if err := t.link.awaitHealing(t.ctx); err != nil {
		return err
	}
	if err := t.rpc.Send(f); err != nil {
		return err
	}
	t.progress()
	return nil
}
