package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/dial"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	appliedNo      = kvv1.Applied_APPLIED_NO
	appliedUnknown = kvv1.Applied_APPLIED_UNKNOWN
)

var (
	errClosed       = errors.New("client is closed")
	errStatusClosed = status.Error(codes.Canceled, errClosed.Error())
)

// Error is the type of error that a failed call returns. It wraps a gRPC status, so it works with
// [status.Code] and [status.FromError]. [errors.Is] matches it against [context.Canceled] and
// [context.DeadlineExceeded].
type Error struct {
	// Method is the name of the RPC, such as "Put".
	Method string
	// Code is the gRPC status code of the last attempt. It does not tell whether a write took effect;
	// Applied does.
	Code codes.Code
	// Applied is APPLIED_NO if the call has had no effect and never will, so that it is safe to retry.
	// Otherwise it is APPLIED_UNKNOWN. For a read it is always APPLIED_NO.
	Applied kvv1.Applied
	// NotLeader is the leader hint from a node that rejected the call because it is not the leader. It
	// is nil for all other errors.
	NotLeader *kvv1.NotLeader
	// Unreachable reports that no attempt of the call reached a node.
	Unreachable bool
	// TooLarge reports that the client did not send the request because it exceeds the cluster's
	// max-request-size.
	TooLarge bool

	status          *status.Status
	hasOutcome      bool // the node reported the outcome; errors from gRPC itself have none
	sessionEnded    bool // the call's session has expired or was closed
	attemptTimedOut bool // Config.AttemptTimeout expired

	// previous is the error of an earlier attempt. It is set if the last attempt says little about the
	// cause, because it hit the deadline or reached no node.
	previous *Error
}

// Error returns a message with the method, the code, the cause and, if the write may have been
// applied, a warning.
func (e *Error) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s: %s", e.Method, e.Code, e.cause())
	if e.previous != nil {
		fmt.Fprintf(&b, "; previous attempt: %s", e.previous.cause())
	}
	if e.Applied == appliedUnknown {
		b.WriteString(" (outcome unknown: it may have been applied)")
	}
	return b.String()
}

// cause returns the message of the status, followed by the leader hint if there is one.
func (e *Error) cause() string {
	message := dial.DescribeError(e.status.Err())
	if leader := e.NotLeader; leader.GetLeaderAddress() != "" {
		return fmt.Sprintf("%s (leader is node %d at %s)", message, leader.GetLeaderId(), leader.GetLeaderAddress())
	}
	return message
}

// causeAt formats the error of a call to address as "address: cause". It strips the prefix that
// package net adds, which would repeat the address.
func (e *Error) causeAt(address string) string {
	cause := strings.TrimPrefix(dial.DescribeError(e.status.Err()), "dial tcp "+address+": ")
	return address + ": " + strings.TrimPrefix(cause, "connect: ")
}

// Unwrap returns the gRPC status as an error.
func (e *Error) Unwrap() error { return e.status.Err() }

// GRPCStatus returns the gRPC status. It makes [status.FromError] and [status.Code] work.
func (e *Error) GRPCStatus() *status.Status { return e.status }

// Is reports whether target is the context error that corresponds to e.Code. It goes by the code
// because either the client or the server may be the first to notice a deadline.
func (e *Error) Is(target error) bool {
	switch target {
	case context.DeadlineExceeded:
		return e.Code == codes.DeadlineExceeded
	case context.Canceled:
		return e.Code == codes.Canceled
	}
	return false
}

// Applied returns the outcome of a write that failed with err, which may be an [*Error] or an error
// from a generated gRPC client, and may be wrapped.
//
// The result is APPLIED_NO if the write will never take effect, and APPLIED_UNKNOWN if it may have
// or if err does not say. For a nil error it is APPLIED_UNSPECIFIED.
func Applied(err error) kvv1.Applied {
	if err == nil {
		return kvv1.Applied_APPLIED_UNSPECIFIED
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Applied
	}
	return newError(method{}, err, true).Applied
}

// newError classifies the failure of one attempt. maybeReceived must be true unless it is certain
// that the node did not receive the request.
func newError(m method, err error, maybeReceived bool) *Error {
	st := status.Convert(err)
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		st = status.FromContextError(err)
	}

	reported := kvv1.OperationErrorOf(st)
	e := &Error{
		Method:       m.name(),
		Code:         st.Code(),
		Applied:      cmp.Or(reported.GetApplied(), appliedUnknown),
		NotLeader:    reported.GetNotLeader(),
		status:       st,
		hasOutcome:   reported.GetApplied() != kvv1.Applied_APPLIED_UNSPECIFIED,
		sessionEnded: reported.GetSessionRejected().GetReason() == kvv1.SessionRejected_REASON_ENDED,
	}
	if m.kind == kindRead || !maybeReceived {
		e.Applied = appliedNo
	}
	return e
}

// notSentError returns the error for a call that the client rejects without sending it.
func notSentError(m method, code codes.Code, format string, args ...any) *Error {
	return &Error{Method: m.name(), Code: code, Applied: appliedNo, status: status.Newf(code, format, args...)}
}

// isUnavailable reports whether the node did not respond or cannot serve calls at all. That
// includes Unimplemented, because an unrelated gRPC server may have taken over the address of a
// node that moved.
func (e *Error) isUnavailable() bool {
	return e.Code == codes.Unavailable || e.Code == codes.Unimplemented || e.attemptTimedOut
}
