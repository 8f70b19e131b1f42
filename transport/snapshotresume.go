package transport

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// inboundSnapshots manages the snapshots being received, one from each sender, and one
// interrupted snapshot that can be resumed.
type inboundSnapshots struct {
	mu           sync.Mutex
	resumeWindow time.Duration            // how long an interrupted snapshot can be resumed
	active       map[uint64]*activeStream // by sender
	kept         *inboundSnapshot         // interrupted snapshot or nil
}

// activeStream is one stream with an incoming snapshot.
type activeStream struct {
	epoch uint64
	stop  context.CancelCauseFunc
	ended chan struct{}
}

// snapshotID identifies a snapshot. All nodes have the same state at an index and term,
// and encode it to the same bytes. One node can therefore continue a transfer that another
// started.
type snapshotID struct{ index, term uint64 }

func pointOf(m *pb.Message) snapshotID {
	meta := m.GetSnapshot().GetMetadata()
	return snapshotID{meta.GetIndex(), meta.GetTerm()}
}

// inboundSnapshot is an incoming snapshot, which may take several streams. One goroutine at a time
// uses it.
type inboundSnapshot struct {
	owner        *inboundSnapshots
	id           snapshotID
	writer       SnapshotWriter
	offset       uint64    // bytes verified and written
	lastProgress time.Time // last progress
}

var errSuperseded = status.Error(codes.Aborted, "the sender began another transfer of its snapshot")

// begin admits a stream, with its ctx and stop. A sender that starts a new stream has given
// up its last one, which may not have noticed. begin ends the old stream first, so that its
// bytes can be resumed.
func (i *inboundSnapshots) begin(ctx context.Context, stop context.CancelCauseFunc, from, epoch uint64) error {
	for {
		i.mu.Lock()
		old := i.active[from]
		if old == nil {
			i.active[from] = &activeStream{epoch, stop, make(chan struct{})}
			i.mu.Unlock()
			return nil
		}
		i.mu.Unlock()
		if old.epoch >= epoch {
			return status.Error(codes.ResourceExhausted, "already receiving a snapshot on a newer connection")
		}
		old.stop(errSuperseded)
		select {
		case <-old.ended:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (i *inboundSnapshots) end(from uint64) {
	i.mu.Lock()
	defer i.mu.Unlock()
	close(i.active[from].ended)
	delete(i.active, from)
}

// resume returns the interrupted snapshot if it is the requested one and still usable.
// Otherwise resume drops it, because another snapshot starts.
func (i *inboundSnapshots) resume(point snapshotID, now time.Time) *inboundSnapshot {
	i.mu.Lock()
	in := i.kept
	i.kept = nil
	right := in == nil || in.id == point && in.usable(now)
	i.mu.Unlock()
	if right {
		return in
	}
	in.writer.Abort()
	return nil
}

// suspend keeps an interrupted snapshot, unless it is no longer useful or a newer one is being
// received. Its own stream still counts as active.
func (i *inboundSnapshots) suspend(in *inboundSnapshot, now time.Time) {
	i.mu.Lock()
	drop := in
	if in.offset > 0 && in.usable(now) && len(i.active) <= 1 {
		drop, i.kept = i.kept, in
		time.AfterFunc(i.resumeWindow, func() { i.expire(time.Now()) })
	}
	i.mu.Unlock()
	if drop != nil {
		drop.writer.Abort()
	}
}

// expire drops an interrupted snapshot that was not resumed in time or is no longer useful.
func (i *inboundSnapshots) expire(now time.Time) {
	i.mu.Lock()
	in := i.kept
	if in != nil && in.usable(now) {
		in = nil
	} else {
		i.kept = nil
	}
	i.mu.Unlock()
	if in != nil {
		in.writer.Abort()
	}
}

// close drops the interrupted snapshot. Later ones are not kept.
func (i *inboundSnapshots) close() {
	i.mu.Lock()
	i.resumeWindow = 0
	i.mu.Unlock()
	i.expire(time.Now())
}

// usable reports whether an interrupted snapshot is worth keeping. Attempts without
// progress don't extend its time.
func (in *inboundSnapshot) usable(now time.Time) bool {
	return now.Sub(in.lastProgress) < in.owner.resumeWindow && in.writer.Needed()
}

// write appends the next bytes.
func (in *inboundSnapshot) write(p []byte, now time.Time) error {
	in.offset += uint64(len(p))
	in.lastProgress = now
	if _, err := in.writer.Write(p); err != nil {
		return snapshotError("write", err)
	}
	return nil
}

// snapshotError keeps the gRPC code of the handler's error, if it has one.
func snapshotError(doing string, err error) error {
	code := status.Code(err)
	if code == codes.Unknown {
		code = codes.DataLoss
	}
	return status.Errorf(code, "%s snapshot: %s", doing, status.Convert(err).Message())
}

// brokenError is an error of the stream, not of its content. The transfer can be resumed.
type brokenError struct{ error }

func (e brokenError) Unwrap() error { return e.error }
