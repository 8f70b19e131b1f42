package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

var (
	// A read, because opening a session writes no key, and an unused session expires.
	methodOpenSession  = method{path: kvv1.KV_OpenSession_FullMethodName, kind: read}
	methodRenewSession = method{path: kvv1.KV_RenewSession_FullMethodName, kind: exactlyOnce}
	methodCloseSession = method{path: kvv1.KV_CloseSession_FullMethodName, kind: exactlyOnce}
)

// Session applies writes exactly once. It repeats a write with an unknown outcome until it
// gets the answer, and the cluster applies the write once. The outcome stays unknown only
// if ctx or Config.RetryTimeout ends first or the session has expired. All methods are safe
// for concurrent use. If a write remains unanswered, the 1,024th write after it waits for
// its answer.
type Session struct {
	writer

	id   uint64
	ttl  time.Duration
	stop context.CancelFunc

	mu    sync.Mutex
	room  sync.Cond           // signals that first has grown
	next  uint64              // next sequence
	first uint64              // lowest sequence with a waiting caller, or next
	open  map[uint64]struct{} // sequences with waiting callers
}

// sessionRoom is the number of sequences in use, counted from the first unanswered one. The
// cluster keeps all answers after that one. With more than kv.MaxSessionResponses it would
// refuse every command, including the first one.
const sessionRoom = 1024

// OpenSession opens a session that expires when ttl has passed since its last command. ttl
// has a resolution of milliseconds; 0 selects the node's default. The client keeps the
// session alive until it is closed.
func (c *Client) OpenSession(ctx context.Context, ttl time.Duration) (*Session, error) {
	if ttl < 0 {
		return nil, methodOpenSession.notSent(codes.InvalidArgument, "ttl %v is negative", ttl)
	}
	req := &kvv1.OpenSessionRequest{TtlMillis: uint64(ttl.Milliseconds())}
	resp, err := call[kvv1.OpenSessionResponse](ctx, c, methodOpenSession, destination{}, req)
	if err != nil {
		return nil, err
	}
	s := &Session{
		id: resp.GetSessionId(), ttl: time.Duration(resp.GetTtlMillis()) * time.Millisecond,
		next: 1, first: 1, open: map[uint64]struct{}{},
	}
	s.writer, s.room.L = writer{c, s}, &s.mu
	var life context.Context
	life, s.stop = context.WithCancel(c.ctx)
	if !c.start(func() { s.keep(life) }) {
		s.stop()
		return nil, methodOpenSession.notSent(codes.Canceled, "%v", errClosed)
	}
	return s, nil
}

// ID returns the session's id.
func (s *Session) ID() uint64 { return s.id }

// keep renews the session three times per ttl.
func (s *Session) keep(ctx context.Context) {
	ticker := time.NewTicker(s.ttl / 3)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		attempt, cancel := context.WithTimeout(ctx, s.ttl/3)
		s.mu.Lock()
		acknowledged := s.first
		s.mu.Unlock()
		req := &kvv1.RenewSessionRequest{SessionId: s.id, Acknowledged: acknowledged}
		_, err := call[kvv1.RenewSessionResponse](attempt, s.client, methodRenewSession, destination{}, req)
		cancel()
		if e, ok := errors.AsType[*Error](err); ok && e.sessionEnded {
			return // the next write reports the error
		}
	}
}

// Close ends the session.
func (s *Session) Close(ctx context.Context) error {
	s.stop()
	_, err := call[kvv1.CloseSessionResponse](ctx, s.client, methodCloseSession, destination{},
		&kvv1.CloseSessionRequest{SessionId: s.id})
	return err
}

// begin assigns a sequence to a command. It waits while all sequences are in use.
func (s *Session) begin(ctx context.Context, m method, command *kvv1.SessionCommand) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next-s.first >= sessionRoom {
		defer context.AfterFunc(ctx, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.room.Broadcast()
		})()
	}
	for s.next-s.first >= sessionRoom {
		if ctx.Err() != nil {
			return newError(m, ctx.Err(), false)
		}
		s.room.Wait()
	}
	command.SessionId, command.Sequence, command.Acknowledged = s.id, s.next, s.first
	s.open[s.next] = struct{}{}
	s.next++
	return nil
}

// end records that the caller has the answer to a command or has given up.
func (s *Session) end(command *kvv1.SessionCommand) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, command.GetSequence())
	if command.GetSequence() != s.first {
		return
	}
	for ; s.first < s.next; s.first++ {
		if _, open := s.open[s.first]; open {
			break
		}
	}
	s.room.Broadcast()
}
