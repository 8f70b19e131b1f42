package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// sessionWindow is the maximum distance between the oldest pending sequence number and the next
// one. The cluster caches the results of all commands from the oldest pending one onward, up to a
// limit of the same size in package kv. Beyond that it would reject every command, including a
// retry of the oldest.
const sessionWindow = 1024

// Session provides exactly-once writes. It has the same write methods as [Client], but it also
// retries a write whose outcome is unknown, and the cluster deduplicates the attempts. The outcome
// remains unknown only if the context or [Config.RetryTimeout] expires first, or if the session
// does.
//
// After a session has expired or has been closed, its writes fail with FailedPrecondition, and the
// caller must open a new one.
//
// All methods are safe for concurrent use. Writes are pipelined within a sliding window: while one
// write is waiting for its response, the 1,024th write after it blocks.
type Session struct {
	writer

	id            uint64
	ttl           time.Duration
	stopKeepAlive context.CancelFunc

	mu             sync.Mutex
	windowAdvanced sync.Cond           // broadcast when oldestPending grows
	nextSequence   uint64              // the sequence number for the next write
	oldestPending  uint64              // the lowest number in pending, or nextSequence if it is empty
	pending        map[uint64]struct{} // sequence numbers of the writes whose callers are waiting
}

// OpenSession opens a session for exactly-once writes. The client renews the session in the
// background until the session or the client is closed; ctx applies only to opening it.
//
// The cluster expires a session that has been idle for ttl, for example because its process died.
// ttl is rounded down to milliseconds and must be between 1s and 24h, or 0 for the default of one
// minute. OpenSession fails with InvalidArgument otherwise.
func (c *Client) OpenSession(ctx context.Context, ttl time.Duration) (*Session, error) {
	if ttl < 0 {
		return nil, notSentError(methodOpenSession, codes.InvalidArgument, "ttl=%v must not be negative", ttl)
	}
	req := &kvv1.OpenSessionRequest{TtlMillis: uint64(ttl.Milliseconds())}
	resp, err := invoke[kvv1.OpenSessionResponse](ctx, c, methodOpenSession, destination{}, req)
	if err != nil {
		return nil, err
	}

	keepAliveCtx, stopKeepAlive := context.WithCancel(c.ctx)
	s := &Session{
		id:            resp.GetSessionId(),
		ttl:           time.Duration(resp.GetTtlMillis()) * time.Millisecond,
		stopKeepAlive: stopKeepAlive,
		nextSequence:  1,
		oldestPending: 1,
		pending:       map[uint64]struct{}{},
	}
	s.writer = writer{client: c, session: s}
	s.windowAdvanced.L = &s.mu
	if !c.spawn(func() { s.keepAlive(keepAliveCtx) }) {
		stopKeepAlive()
		return nil, notSentError(methodOpenSession, codes.Canceled, "%v", errClosed)
	}
	return s, nil
}

// ID returns the ID that the cluster assigned to the session.
func (s *Session) ID() uint64 { return s.id }

// Close stops renewing the session and asks the cluster to discard it. It does not wait for writes
// in flight, which may then fail. Closing a session that has already expired or been closed
// succeeds. If Close fails, the session expires after its TTL.
func (s *Session) Close(ctx context.Context) error {
	s.stopKeepAlive()
	req := &kvv1.CloseSessionRequest{SessionId: s.id}
	_, err := invoke[kvv1.CloseSessionResponse](ctx, s.client, methodCloseSession, destination{}, req)
	return err
}

// keepAlive renews the session three times per TTL until ctx is canceled or the session ends.
func (s *Session) keepAlive(ctx context.Context) {
	interval := s.ttl / 3
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		s.mu.Lock()
		req := &kvv1.RenewSessionRequest{SessionId: s.id, Acknowledged: s.oldestPending}
		s.mu.Unlock()

		renewCtx, cancel := context.WithTimeout(ctx, interval)
		_, err := invoke[kvv1.RenewSessionResponse](renewCtx, s.client, methodRenewSession, destination{}, req)
		cancel()
		if e, ok := errors.AsType[*Error](err); ok && e.sessionEnded {
			return // the next write will report the error
		}
	}
}

// acquireSequence assigns the next sequence number to command. It blocks while the window is full,
// and fails if ctx is done before there is room.
func (s *Session) acquireSequence(ctx context.Context, m method, command *kvv1.SessionCommand) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isWindowFullLocked() {
		// A sync.Cond cannot wait for a context, so have the context wake the waiters.
		stop := context.AfterFunc(ctx, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.windowAdvanced.Broadcast()
		})
		defer stop()
	}
	for s.isWindowFullLocked() {
		if ctx.Err() != nil {
			return newError(m, ctx.Err(), false)
		}
		s.windowAdvanced.Wait()
	}

	command.SessionId = s.id
	command.Sequence = s.nextSequence
	command.Acknowledged = s.oldestPending
	s.pending[s.nextSequence] = struct{}{}
	s.nextSequence++
	return nil
}

func (s *Session) isWindowFullLocked() bool { return s.nextSequence-s.oldestPending >= sessionWindow }

// releaseSequence records that the caller of a write has received the response or has given up.
func (s *Session) releaseSequence(sequence uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.pending, sequence)
	if sequence != s.oldestPending {
		return
	}
	for ; s.oldestPending < s.nextSequence; s.oldestPending++ {
		if _, isPending := s.pending[s.oldestPending]; isPending {
			break
		}
	}
	s.windowAdvanced.Broadcast()
}
