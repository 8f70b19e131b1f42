package node

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Bounds of the time after which an unused session expires.
const (
	defaultSessionTTL = time.Minute
	minSessionTTL     = time.Second
	maxSessionTTL     = 24 * time.Hour
)

// sessionErrors are the errors for session commands that the store refused. Except with
// RejectedSessionFull, an earlier attempt at the command may have been applied.
var sessionErrors = map[kv.Rejection]error{
	kv.RejectedSessionExpired: &clientError{
		codes.FailedPrecondition, kvv1.Applied_APPLIED_UNKNOWN,
		"the session has ended: it was unused for too long, was closed, or made room for newer ones",
		&kvv1.SessionRejected{Reason: kvv1.SessionRejected_REASON_ENDED},
	},
	kv.RejectedAcknowledged: &clientError{
		codes.FailedPrecondition, kvv1.Applied_APPLIED_UNKNOWN, "the answer was acknowledged",
		&kvv1.SessionRejected{Reason: kvv1.SessionRejected_REASON_ACKNOWLEDGED},
	},
	kv.RejectedSessionFull: &clientError{
		codes.ResourceExhausted, kvv1.Applied_APPLIED_NO, "too many or too large answers that are not acknowledged",
		&kvv1.SessionRejected{Reason: kvv1.SessionRejected_REASON_TOO_MANY},
	},
}

// setSession adds the session fields to cmd, if the request has any.
func setSession(cmd *kv.Command, in *kvv1.SessionCommand) error {
	switch {
	case in == nil:
		return nil
	case in.GetSessionId() == 0:
		return errNoSession
	case in.GetSequence() == 0:
		return invalidf("session.sequence is 0; it counts from 1")
	case in.GetAcknowledged() > in.GetSequence():
		return invalidf("session.acknowledged %d is beyond sequence %d", in.GetAcknowledged(), in.GetSequence())
	}
	cmd.SessionID, cmd.SessionSequence, cmd.SessionAcknowledged = in.GetSessionId(), in.GetSequence(), in.GetAcknowledged()
	return nil
}

// sessionCommand is command for a write that may belong to a session.
func sessionCommand(op *kvv1.Operation) (kv.Command, error) {
	cmd, err := command(op)
	if err == nil {
		err = setSession(&cmd, op.GetSession())
	}
	return cmd, err
}

var errNoSession = invalidf("session.session_id is 0, which is no session")

// OpenSession implements KV.
func (s *kvService) OpenSession(ctx context.Context, req *kvv1.OpenSessionRequest) (*kvv1.OpenSessionResponse, error) {
	resp := &kvv1.OpenSessionResponse{}
	err := s.serve(ctx, kvv1.KV_OpenSession_FullMethodName, req, resp, (*kvService).openSession)
	return resp, s.errors.toStatus(err)
}

// openSession is the localMethod of OpenSession.
func (s *kvService) openSession(ctx context.Context, request, response proto.Message) error {
	req, resp := request.(*kvv1.OpenSessionRequest), response.(*kvv1.OpenSessionResponse)
	ttl := defaultSessionTTL
	if millis := req.GetTtlMillis(); millis != 0 {
		ttl = time.Duration(min(millis, uint64(2*maxSessionTTL/time.Millisecond))) * time.Millisecond
		if ttl < minSessionTTL || ttl > maxSessionTTL {
			return invalidf("ttl_millis %d is outside %d to %d",
				millis, minSessionTTL.Milliseconds(), maxSessionTTL.Milliseconds())
		}
	}
	r, err := s.do(ctx, kv.Command{Kind: kv.KindOpenSession, SessionTTL: int64(ttl)}, 0)
	resp.SessionId = r.SessionID
	resp.TtlMillis = uint64(ttl.Milliseconds())
	return err
}

// RenewSession implements KV.
func (s *kvService) RenewSession(ctx context.Context, req *kvv1.RenewSessionRequest) (*kvv1.RenewSessionResponse, error) {
	resp := &kvv1.RenewSessionResponse{}
	return resp, s.submitForSession(ctx, kvv1.KV_RenewSession_FullMethodName, req, resp, kv.Command{
		Kind: kv.KindRenewSession, SessionID: req.GetSessionId(), SessionAcknowledged: req.GetAcknowledged(),
	})
}

// CloseSession implements KV.
func (s *kvService) CloseSession(
	ctx context.Context, req *kvv1.CloseSessionRequest,
) (*kvv1.CloseSessionResponse, error) {
	resp := &kvv1.CloseSessionResponse{}
	return resp, s.submitForSession(ctx, kvv1.KV_CloseSession_FullMethodName, req, resp,
		kv.Command{Kind: kv.KindCloseSession, SessionID: req.GetSessionId()})
}

// submitForSession serves a request with the command that keeps or closes a session.
func (s *kvService) submitForSession(
	ctx context.Context, method string, req, resp proto.Message, cmd kv.Command,
) error {
	if cmd.SessionID == 0 {
		return s.errors.toStatus(errNoSession)
	}
	submit := func(s *kvService, ctx context.Context, _, _ proto.Message) error {
		_, err := s.do(ctx, cmd, 0)
		return err
	}
	return s.errors.toStatus(s.serve(ctx, method, req, resp, submit))
}
