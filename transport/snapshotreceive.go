package transport

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

type snapshotStream = grpc.BidiStreamingServer[transportv1.SnapshotFrame, transportv1.SnapshotAck]

// snapshotReceiver is a stream with a timeout for each receive.
type snapshotReceiver struct {
	snapshotStream
	patience time.Duration
	watchdog *time.Timer // ends the RPC
}

// next returns the next frame, or io.EOF when the sender has finished. Any other error
// means that the stream broke.
func (r *snapshotReceiver) next() (*transportv1.SnapshotFrame, error) {
	r.watchdog.Reset(r.patience)
	defer r.watchdog.Stop()
	f, err := r.Recv()
	if err != nil && !errors.Is(err, io.EOF) {
		err = brokenError{err}
	}
	return f, err
}

func (t service) Snapshot(rpc snapshotStream) error {
	ctx, stop := context.WithCancelCause(rpc.Context())
	defer stop(nil)
	patience := t.cfg.SnapshotTimeout
	r := &snapshotReceiver{rpc, patience, time.AfterFunc(patience, func() {
		stop(status.Errorf(codes.DeadlineExceeded, "no snapshot chunk for %v", patience))
	})}
	return t.serve(ctx, func() error {
		from, err := t.receiveSnapshot(ctx, stop, r)
		if broken, ok := errors.AsType[brokenError](err); ok {
			err = cmp.Or(context.Cause(ctx), broken.error)
		}
		if err != nil {
			return t.refuse(from, err)
		}
		return nil
	})
}

// receiveSnapshot returns the sender if it is known.
func (t *Transport) receiveSnapshot(
	ctx context.Context, stop context.CancelCauseFunc, r *snapshotReceiver,
) (from uint64, err error) {
	first, err := r.next()
	if err != nil {
		return 0, err
	}
	offer := first.GetOffer()
	cluster, m, err := t.checkOffer(ctx, offer)
	if err != nil {
		return offer.GetFrom(), err
	}
	if err := t.inbound.begin(ctx, stop, m.GetFrom(), offer.GetEpoch()); err != nil {
		return m.GetFrom(), err
	}
	defer t.inbound.end(m.GetFrom())
	return m.GetFrom(), t.takeSnapshot(cluster, m, r)
}

// checkOffer returns the MsgSnap of an offer that this node should accept, and its cluster.
func (t *Transport) checkOffer(
	ctx context.Context, offer *transportv1.SnapshotOffer,
) (cluster uint64, m *pb.Message, err error) {
	if offer == nil {
		return 0, nil, invalidf("a snapshot begins with an offer")
	}
	f := &Frame{From: offer.GetFrom(), To: offer.GetTo(), Epoch: offer.GetEpoch()}
	if cluster, err = t.checkFrame(ctx, f); err != nil {
		return 0, nil, err
	}
	m = new(pb.Message)
	if err := proto.Unmarshal(offer.GetMessage(), m); err != nil {
		return 0, nil, malformed(err)
	}
	if m.GetType() != pb.MsgSnap {
		return 0, nil, invalidf("snapshot offered by a %s", m.GetType())
	}
	if err := validateMessage(m, t.self, offer.GetFrom()); err != nil {
		return 0, nil, err
	}
	return cluster, m, nil
}

// openInbound resumes the offered snapshot or starts it.
func (t *Transport) openInbound(cluster uint64, m *pb.Message) (*inboundSnapshot, error) {
	now := time.Now()
	if in := t.inbound.resume(pointOf(m), now); in != nil {
		return in, nil
	}
	w, err := t.handler.AcceptSnapshot(cluster, m)
	if err != nil {
		return nil, snapshotError("accept", err)
	}
	return &inboundSnapshot{owner: &t.inbound, id: pointOf(m), writer: w, lastProgress: now}, nil
}

// takeSnapshot receives the chunks and commits the snapshot. If the stream breaks, it keeps
// the snapshot to resume it later. After any other error it drops the snapshot.
func (t *Transport) takeSnapshot(cluster uint64, m *pb.Message, r *snapshotReceiver) error {
	in, err := t.openInbound(cluster, m)
	if err != nil {
		return err
	}
	switch err := t.takeChunks(in, m.GetFrom(), r); {
	case err == nil:
	case errors.Is(err, errNeedless):
		t.provoked.Do(func() { t.log.Info("snapshot is not needed", "index", in.id.index, "offset", in.offset) })
		in.writer.Abort()
		return r.Send(&transportv1.SnapshotAck{Done: true})
	default:
		if _, broken := errors.AsType[brokenError](err); broken {
			t.inbound.suspend(in, time.Now())
		} else {
			in.writer.Abort()
		}
		return err
	}
	if err := in.writer.Commit(m); err != nil {
		return snapshotError("commit", err)
	}
	return r.Send(&transportv1.SnapshotAck{Done: true})
}

// errNeedless reports that the node has the snapshot's entries: it caught up, or the sender
// didn't receive the confirmation of the last transfer.
var errNeedless = errors.New("needless")

// takeChunks writes the chunks of one stream in order, up to the last.
func (t *Transport) takeChunks(in *inboundSnapshot, from uint64, r *snapshotReceiver) error {
	if !in.writer.Needed() {
		return errNeedless
	}
	if start := in.offset; start > 0 {
		t.provoked.Do(func() {
			t.log.Info("resuming a snapshot", "from", from, "index", in.id.index, "offset", start)
		})
	}
	if err := r.Send(&transportv1.SnapshotAck{Offset: in.offset}); err != nil {
		return brokenError{err}
	}
	for in.writer.Needed() {
		f, err := r.next()
		switch {
		case errors.Is(err, io.EOF):
			return invalidf("snapshot ended at offset %d without its last chunk", in.offset)
		case err != nil:
			return err
		case f.GetOffset() != in.offset || f.GetOffer() != nil:
			return invalidf("snapshot chunk at offset %d, expected %d", f.GetOffset(), in.offset)
		case len(f.GetData()) == 0 && !f.GetLast():
			return invalidf("snapshot chunk at offset %d is empty and not the last", in.offset)
		}
		if crc := checksum(f.GetData()); crc != f.GetCrc32C() {
			return status.Errorf(codes.DataLoss, "snapshot chunk at offset %d has checksum %08x, declares %08x", in.offset, crc,
				f.GetCrc32C())
		}
		if err := in.write(f.GetData(), time.Now()); err != nil {
			return err
		}
		if f.GetLast() {
			return nil
		}
	}
	return errNeedless
}
