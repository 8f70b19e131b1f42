package transport

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

type snapshotStream = grpc.BidiStreamingServer[transportv1.SnapshotFrame, transportv1.SnapshotAck]

// streamError marks a failure of the stream, as opposed to invalid content. After such an error the
// transfer can resume.
type streamError struct{ error }

func (e streamError) Unwrap() error { return e.error }

// errSnapshotNotNeeded means that the receiver's state is already as new as the snapshot. Either the
// receiver has caught up from the log, or the sender missed the acknowledgment of an earlier transfer.
var errSnapshotNotNeeded = errors.New("snapshot is not needed")

// snapshotReceiver is the receiving side of one Snapshot RPC, with a timeout on each receive.
type snapshotReceiver struct {
	snapshotStream

	codec    peerCodec
	timeout  time.Duration
	watchdog *time.Timer      // ends the RPC when it fires
	chunk    incomingChunk    // the latest frame
	record   snapshotRecorder // valid once the offer has been checked

	acksChunks bool // whether the sender waits for an acknowledgment of each chunk
	size       int  // of the snapshot according to the offer, in bytes, or 0
}

// next returns the next frame, which is valid until the next call. The error is io.EOF if the sender
// has finished, and otherwise a streamError.
func (r *snapshotReceiver) next() (*incomingChunk, error) {
	r.watchdog.Reset(r.timeout)
	defer r.watchdog.Stop()
	err := r.codec.receiveChunk(r.RecvMsg, &r.chunk)
	if err != nil && !errors.Is(err, io.EOF) {
		err = streamError{err}
	}
	return &r.chunk, err
}

func (r *snapshotReceiver) sendAck(ack *transportv1.SnapshotAck) error {
	r.record.sentAck(ack)
	return r.Send(ack)
}

// Snapshot serves one snapshot transfer.
func (s service) Snapshot(stream snapshotStream) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	disableResponseCompression(ctx)

	timeout := s.cfg.SnapshotTimeout
	watchdog := time.AfterFunc(timeout, func() {
		cancel(status.Errorf(codes.DeadlineExceeded, "no snapshot chunk received for %v", timeout))
	})
	r := &snapshotReceiver{snapshotStream: stream, codec: s.codec, timeout: timeout, watchdog: watchdog}

	return s.serveStream(ctx, func() error {
		defer r.chunk.release()
		from, err := s.receiveSnapshot(ctx, cancel, r)
		if streamErr, ok := errors.AsType[streamError](err); ok {
			err = cmp.Or(context.Cause(ctx), streamErr.error)
		}
		if err != nil {
			return s.reject(from, err)
		}
		return nil
	})
}

// receiveSnapshot receives the offer and then the snapshot. It returns the sender's ID for the log,
// or 0 if the stream failed before the offer.
func (t *Transport) receiveSnapshot(
	ctx context.Context, cancel context.CancelCauseFunc, r *snapshotReceiver,
) (from uint64, err error) {
	first, err := r.next()
	if err != nil {
		return 0, err
	}
	offer := first.fields.GetOffer()
	from = offer.GetFrom()
	r.acksChunks = offer.GetWantsChunkAcks()
	r.size = int(min(offer.GetSize(), math.MaxInt))
	clusterID, m, err := t.checkOffer(ctx, offer)
	if err != nil {
		return from, err
	}
	r.record = t.newSnapshotRecorder(offer)
	r.record.received()

	stream := &activeStream{from: from, term: m.GetTerm(), epoch: offer.GetEpoch(), cancel: cancel}
	if err := t.inbound.register(ctx, stream); err != nil {
		return from, err
	}
	defer t.inbound.unregister()
	return from, t.receiveAndCommit(clusterID, m, r)
}

// checkOffer validates an offer and returns its cluster and its MsgSnap.
func (t *Transport) checkOffer(
	ctx context.Context, offer *transportv1.SnapshotOffer,
) (clusterID uint64, m *pb.Message, err error) {
	if offer == nil {
		return 0, nil, invalidf("snapshot stream does not start with an offer")
	}
	envelope := &frame{From: offer.GetFrom(), To: offer.GetTo(), Epoch: offer.GetEpoch()}
	if clusterID, err = t.checkEnvelope(ctx, envelope); err != nil {
		return 0, nil, err
	}

	m = new(pb.Message)
	if err := proto.Unmarshal(offer.GetMessage(), m); err != nil {
		return 0, nil, invalidArgument(err)
	}
	if m.GetType() != pb.MsgSnap {
		return 0, nil, invalidf("snapshot offer contains a %s, expected a MsgSnap", m.GetType())
	}
	if err := validateMessage(m, t.selfID, offer.GetFrom()); err != nil {
		return 0, nil, err
	}
	return clusterID, m, nil
}

// resumeOrAccept returns the suspended snapshot if m describes it, and otherwise starts a new one.
func (t *Transport) resumeOrAccept(clusterID uint64, m *pb.Message, size int) (*inboundSnapshot, error) {
	meta := m.GetSnapshot().GetMetadata()
	id := snapshotID{index: meta.GetIndex(), term: meta.GetTerm()}
	now := time.Now()
	if snapshot := t.inbound.resume(id, now); snapshot != nil {
		return snapshot, nil
	}

	w, err := t.handler.AcceptSnapshot(clusterID, m)
	if err != nil {
		return nil, snapshotError("accept", err)
	}
	if buffer, ok := w.(*snapshotBuffer); ok {
		buffer.ctx, buffer.data.size = t.ctx, size
	}
	return &inboundSnapshot{owner: &t.inbound, id: id, writer: w, lastProgress: now}, nil
}

// receiveAndCommit receives the chunks of a snapshot and commits it. If the stream breaks, it
// suspends the partial snapshot for a later transfer. After any other error it discards it.
func (t *Transport) receiveAndCommit(clusterID uint64, m *pb.Message, r *snapshotReceiver) error {
	snapshot, err := t.resumeOrAccept(clusterID, m, r.size)
	if err != nil {
		return err
	}

	err = t.receiveChunks(snapshot, m.GetFrom(), r)
	_, isResumable := errors.AsType[streamError](err)
	switch {
	case errors.Is(err, errSnapshotNotNeeded):
		t.logLimiter.Do(func() {
			t.log.Info("snapshot is not needed", "index", snapshot.id.index, "offset", snapshot.offset)
		})
		snapshot.writer.Abort()
	case isResumable:
		t.inbound.suspend(snapshot, time.Now())
		return err
	case err != nil:
		snapshot.writer.Abort()
		return err
	default:
		if err := snapshot.writer.Commit(m); err != nil {
			return snapshotError("commit", err)
		}
	}
	return r.sendAck(&transportv1.SnapshotAck{Done: true})
}

// receiveChunks tells the sender where to start, and writes chunks until it has written the last.
func (t *Transport) receiveChunks(snapshot *inboundSnapshot, from uint64, r *snapshotReceiver) error {
	if !snapshot.writer.Needed() {
		return errSnapshotNotNeeded
	}
	if snapshot.offset > 0 {
		t.logLimiter.Do(func() {
			t.log.Info("resuming snapshot transfer", "from", from, "index", snapshot.id.index, "offset", snapshot.offset)
		})
	}
	if err := r.sendAck(&transportv1.SnapshotAck{Offset: snapshot.offset}); err != nil {
		return streamError{err}
	}

	for snapshot.writer.Needed() {
		chunk, err := r.next()
		if errors.Is(err, io.EOF) {
			return invalidf("snapshot stream ended at offset %d, before the last chunk", snapshot.offset)
		}
		if err != nil {
			return err
		}
		r.record.received()
		if err := validateChunk(chunk, snapshot.offset); err != nil {
			return err
		}
		if err := snapshot.write(chunk.data, time.Now()); err != nil {
			return err
		}
		if chunk.fields.GetLast() {
			return nil
		}
		if r.acksChunks {
			if err := r.sendAck(&transportv1.SnapshotAck{Offset: snapshot.offset}); err != nil {
				return streamError{err}
			}
		}
	}
	return errSnapshotNotNeeded
}

// validateChunk checks that a chunk is intact and starts at offset.
func validateChunk(chunk *incomingChunk, offset uint64) error {
	if chunk.fields.GetOffset() != offset || chunk.fields.GetOffer() != nil {
		return invalidf("snapshot chunk has offset %d, expected %d", chunk.fields.GetOffset(), offset)
	}
	if totalLen(chunk.data) == 0 && !chunk.fields.GetLast() {
		return invalidf("snapshot chunk at offset %d is empty but is not the last", offset)
	}
	if crc := checksum(chunk.data...); crc != chunk.fields.GetCrc32C() {
		return status.Errorf(codes.DataLoss, "snapshot chunk at offset %d has checksum %08x, expected %08x",
			offset, crc, chunk.fields.GetCrc32C())
	}
	return nil
}

// snapshotError converts an error from the handler to a status error. It keeps the error's gRPC
// code if there is one, and uses DataLoss otherwise.
func snapshotError(operation string, err error) error {
	code := status.Code(err)
	if code == codes.Unknown {
		code = codes.DataLoss
	}
	return status.Errorf(code, "%s snapshot: %s", operation, status.Convert(err).Message())
}
