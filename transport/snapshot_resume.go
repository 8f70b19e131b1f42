package transport

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// inboundSnapshots tracks incoming snapshots. It allows one active stream, and keeps at
// most one interrupted snapshot for resumption.
type inboundSnapshots struct {
	mu           sync.Mutex
	resumeWindow time.Duration
	active       *activeStream    // nil if there is none
	suspended    *inboundSnapshot // nil if there is none
}

// activeStream is a Snapshot RPC in flight.
type activeStream struct {
	from, term, epoch uint64

	cancel context.CancelCauseFunc
	done   chan struct{} // closed by unregister
}

// snapshotID identifies a snapshot. All nodes have the same state at a given index and term, and
// encode it to the same bytes, so one node can resume a transfer that another node started.
type snapshotID struct{ index, term uint64 }

// inboundSnapshot is a partially received snapshot, which may span several streams. It is used by
// one goroutine at a time.
type inboundSnapshot struct {
	owner        *inboundSnapshots
	id           snapshotID
	writer       SnapshotWriter
	offset       uint64 // the number of bytes that have been verified and written
	lastProgress time.Time
}

var errSuperseded = status.Error(codes.Aborted, "a newer snapshot transfer has started")

// supersedes reports whether the previous stream is obsolete, although the receiving side may not have noticed
// yet: either its sender has opened this one, or another node leads a later term.
func (a *activeStream) supersedes(previous *activeStream) bool {
	if a.from == previous.from {
		return a.epoch > previous.epoch
	}
	return a.term > previous.term
}

// register makes a stream the active one. If it supersedes another, register cancels that and waits for it to
// finish, so that the new stream can resume its snapshot.
func (s *inboundSnapshots) register(ctx context.Context, stream *activeStream) error {
	stream.done = make(chan struct{})
	for {
		s.mu.Lock()
		previous := s.active
		if previous == nil {
			s.active = stream
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()

		if !stream.supersedes(previous) {
			return status.Error(codes.ResourceExhausted, "already receiving a snapshot on a newer connection")
		}
		previous.cancel(errSuperseded)
		select {
		case <-previous.done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// unregister removes the active stream.
func (s *inboundSnapshots) unregister() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.active.done)
	s.active = nil
}

// cancel ends the active stream if it is from the given node.
func (s *inboundSnapshots) cancel(from uint64, cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.active != nil && s.active.from == from {
		s.active.cancel(cause)
	}
}

// resume returns the suspended snapshot if it has the given ID and is still resumable. Otherwise it
// discards the suspended snapshot, because a different one is about to start, and returns nil.
func (s *inboundSnapshots) resume(id snapshotID, now time.Time) *inboundSnapshot {
	s.mu.Lock()
	snapshot := s.suspended
	s.suspended = nil
	matches := snapshot != nil && snapshot.id == id && snapshot.isResumable(now)
	s.mu.Unlock()

	if matches {
		return snapshot
	}
	if snapshot != nil {
		snapshot.writer.Abort()
	}
	return nil
}

// suspend keeps an interrupted snapshot in place of the previously suspended one. It discards the
// snapshot instead if it is empty or not resumable.
func (s *inboundSnapshots) suspend(snapshot *inboundSnapshot, now time.Time) {
	s.mu.Lock()
	discard := snapshot
	if snapshot.offset > 0 && snapshot.isResumable(now) {
		discard = s.suspended
		s.suspended = snapshot
		time.AfterFunc(s.resumeWindow, func() { s.expire(time.Now()) })
	}
	s.mu.Unlock()

	if discard != nil {
		discard.writer.Abort()
	}
}

// expire discards the suspended snapshot if it is no longer resumable.
func (s *inboundSnapshots) expire(now time.Time) {
	s.mu.Lock()
	snapshot := s.suspended
	expired := snapshot != nil && !snapshot.isResumable(now)
	if expired {
		s.suspended = nil
	}
	s.mu.Unlock()

	if expired {
		snapshot.writer.Abort()
	}
}

// close discards the suspended snapshot, and any that are interrupted later.
func (s *inboundSnapshots) close() {
	s.mu.Lock()
	s.resumeWindow = 0
	s.mu.Unlock()
	s.expire(time.Now())
}

// isResumable reports whether an interrupted snapshot is still worth keeping. Transfers that make
// no progress do not extend the resume window. The caller must hold the owner's mutex.
func (s *inboundSnapshot) isResumable(now time.Time) bool {
	return now.Sub(s.lastProgress) < s.owner.resumeWindow && s.writer.Needed()
}

// write appends the next chunk, which consists of the given parts.
func (s *inboundSnapshot) write(parts [][]byte, now time.Time) error {
	s.lastProgress = now
	for _, part := range parts {
		s.offset += uint64(len(part))
		if _, err := s.writer.Write(part); err != nil {
			return snapshotError("write", err)
		}
	}
	return nil
}
