package kvservice

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"raftlab/kv"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A session's TTL is how long it may go unused before it expires.
const (
	defaultSessionTTL = time.Minute
	minSessionTTL     = time.Second
	maxSessionTTL     = 24 * time.Hour
)

// sessionErrors maps the store's reasons for rejecting a session command to errors for the client.
// For all reasons except the last, an earlier attempt at the same command may have been applied.
var sessionErrors = map[kv.Rejection]error{
	kv.RejectedSessionExpired: &rpcerror.Error{
		Code:    codes.FailedPrecondition,
		Applied: kvv1.Applied_APPLIED_UNKNOWN,
		Message: "the session has ended: it expired, was closed, or was evicted by newer sessions",
		Session: &kvv1.SessionRejected{Reason: kvv1.SessionRejected_REASON_ENDED},
	},
	kv.RejectedAcknowledged: &rpcerror.Error{
		Code:    codes.FailedPrecondition,
		Applied: kvv1.Applied_APPLIED_UNKNOWN,
		Message: "the response to this command has already been acknowledged",
		Session: &kvv1.SessionRejected{Reason: kvv1.SessionRejected_REASON_ACKNOWLEDGED},
	},
	kv.RejectedSessionFull: &rpcerror.Error{
		Code:    codes.ResourceExhausted,
		Applied: kvv1.Applied_APPLIED_NO,
		Message: "the session's unacknowledged responses are too many or too large",
		Session: &kvv1.SessionRejected{Reason: kvv1.SessionRejected_REASON_TOO_MANY},
	},
}

var errNoSession = rpcerror.Invalidf("session.session_id is 0, which is not a valid session")

// setSession validates the session fields of a request and copies them to command. session may be
// nil.
func setSession(command *kv.Command, session *kvv1.SessionCommand) error {
	switch {
	case session == nil:
		return nil
	case session.GetSessionId() == 0:
		return errNoSession
	case session.GetSequence() == 0:
		return rpcerror.Invalidf("session.sequence is 0; sequence numbers start at 1")
	case session.GetAcknowledged() > session.GetSequence():
		return rpcerror.Invalidf("session.acknowledged %d is greater than sequence %d",
			session.GetAcknowledged(), session.GetSequence())
	}
	command.SessionID = session.GetSessionId()
	command.SessionSequence = session.GetSequence()
	command.SessionAcknowledged = session.GetAcknowledged()
	return nil
}

// toSessionCommand is like toCommand, but includes the operation's session, if it has one.
func toSessionCommand(op *kvv1.Operation) (kv.Command, error) {
	command, err := toCommand(op)
	if err == nil {
		err = setSession(&command, op.GetSession())
	}
	return command, err
}

// OpenSession implements kvv1.KVServer.
func (s *Service) OpenSession(ctx context.Context, req *kvv1.OpenSessionRequest) (*kvv1.OpenSessionResponse, error) {
	resp := &kvv1.OpenSessionResponse{}
	err := s.serve(ctx, kvv1.KV_OpenSession_FullMethodName, req, resp, (*Service).handleOpenSession)
	return resp, s.cfg.Errors.Status(err)
}

// handleOpenSession is the localHandler for OpenSession.
func (s *Service) handleOpenSession(ctx context.Context, request, response proto.Message) error {
	req := request.(*kvv1.OpenSessionRequest)
	resp := response.(*kvv1.OpenSessionResponse)
	ttl := defaultSessionTTL
	if millis := req.GetTtlMillis(); millis != 0 {
		// Compare in milliseconds, because a huge value would overflow a time.Duration.
		minMillis := uint64(minSessionTTL.Milliseconds())
		maxMillis := uint64(maxSessionTTL.Milliseconds())
		if millis < minMillis || millis > maxMillis {
			return rpcerror.Invalidf("ttl_millis %d is outside the range %d to %d", millis, minMillis, maxMillis)
		}
		ttl = time.Duration(millis) * time.Millisecond
	}

	command := kv.Command{Kind: kv.KindOpenSession, SessionTTL: int64(ttl)}
	result, err := s.execute(ctx, command, kvv1.Consistency_CONSISTENCY_UNSPECIFIED)
	resp.SessionId = result.SessionID
	resp.TtlMillis = uint64(ttl.Milliseconds())
	return err
}

// RenewSession implements kvv1.KVServer.
func (s *Service) RenewSession(
	ctx context.Context, req *kvv1.RenewSessionRequest,
) (*kvv1.RenewSessionResponse, error) {
	resp := &kvv1.RenewSessionResponse{}
	command := kv.Command{
		Kind:                kv.KindRenewSession,
		SessionID:           req.GetSessionId(),
		SessionAcknowledged: req.GetAcknowledged(),
	}
	return resp, s.serveSessionCommand(ctx, kvv1.KV_RenewSession_FullMethodName, req, resp, command)
}

// CloseSession implements kvv1.KVServer.
func (s *Service) CloseSession(
	ctx context.Context, req *kvv1.CloseSessionRequest,
) (*kvv1.CloseSessionResponse, error) {
	resp := &kvv1.CloseSessionResponse{}
	command := kv.Command{Kind: kv.KindCloseSession, SessionID: req.GetSessionId()}
	return resp, s.serveSessionCommand(ctx, kvv1.KV_CloseSession_FullMethodName, req, resp, command)
}

// serveSessionCommand serves a request by executing a command that renews or closes a session. The
// returned error is a gRPC status.
func (s *Service) serveSessionCommand(
	ctx context.Context, method string, req, resp proto.Message, command kv.Command,
) error {
	if command.SessionID == 0 {
		return s.cfg.Errors.Status(errNoSession)
	}
	handle := func(s *Service, ctx context.Context, _, _ proto.Message) error {
		_, err := s.execute(ctx, command, kvv1.Consistency_CONSISTENCY_UNSPECIFIED)
		return err
	}
	return s.cfg.Errors.Status(s.serve(ctx, method, req, resp, handle))
}
