package client

import (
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
	no      = kvv1.Applied_APPLIED_NO
	unknown = kvv1.Applied_APPLIED_UNKNOWN
)

// Error is the error of a failed call. It wraps the gRPC status.
type Error struct {
	// Method is the name of the RPC, such as Put.
	Method string
	Code   codes.Code
	// Applied is APPLIED_NO if the call changed nothing and never will, so that repeating
	// it is safe. Otherwise it is APPLIED_UNKNOWN. It is always APPLIED_NO for a read.
	Applied kvv1.Applied
	// NotLeader names the leader, if a node refused the call because it doesn't lead. Else
	// it is nil.
	NotLeader *kvv1.NotLeader
	// Unreachable reports that the call reached no node.
	Unreachable bool
	// TooLarge is true if the request was not sent because it exceeds the nodes' max-request-size.
	TooLarge bool

	status       *status.Status
	outcomeTold  bool // the node reported the outcome; gRPC's own errors have none
	sessionEnded bool
	overdue      bool // Config.AttemptTimeout ended the attempt
	// Error of an earlier attempt, if the last one met the deadline or no node; else nil.
	before *Error
}

// Error returns the failed call, the reason, and whether the call may have been applied.
func (e *Error) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s: %s", e.Method, e.Code, e.why())
	if e.before != nil {
		fmt.Fprintf(&b, "; before that: %s", e.before.why())
	}
	if e.Applied == unknown {
		b.WriteString(" (outcome unknown: it may have been applied)")
	}
	return b.String()
}

// why returns the node's message, with the leader if the node doesn't lead.
func (e *Error) why() string {
	message := dial.DescribeError(e.status.Err())
	if leader := e.NotLeader; leader.GetLeaderAddress() != "" {
		return fmt.Sprintf("%s (leader is node %d at %s)", message, leader.GetLeaderId(), leader.GetLeaderAddress())
	}
	return message
}

// Unwrap returns the gRPC status as an error.
func (e *Error) Unwrap() error { return e.status.Err() }

// GRPCStatus supports status.FromError and status.Code.
func (e *Error) GRPCStatus() *status.Status { return e.status }

// Is matches the errors of context by their code, because client or server may notice the
// deadline.
func (e *Error) Is(target error) bool {
	switch target {
	case context.DeadlineExceeded:
		return e.Code == codes.DeadlineExceeded
	case context.Canceled:
		return e.Code == codes.Canceled
	}
	return false
}

// Applied returns APPLIED_NO if a write that failed with err never takes effect, and
// APPLIED_UNKNOWN if it may or if err doesn't say. It returns APPLIED_UNSPECIFIED for nil.
func Applied(err error) kvv1.Applied {
	if err == nil {
		return kvv1.Applied_APPLIED_UNSPECIFIED
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Applied
	}
	return newError(method{}, err, true).Applied
}

// newError classifies the failure of one attempt. received is false only if the node certainly
// received no request.
func newError(m method, err error, received bool) *Error {
	st := status.Convert(err)
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		st = status.FromContextError(err)
	}
	e := &Error{Method: m.name(), Code: st.Code(), Applied: unknown, status: st}
	for _, d := range st.Details() {
		switch d := d.(type) {
		case *kvv1.Outcome:
			if d.GetApplied() != kvv1.Applied_APPLIED_UNSPECIFIED {
				e.Applied, e.outcomeTold = d.GetApplied(), true
			}
		case *kvv1.SessionRejected:
			e.sessionEnded = d.GetReason() == kvv1.SessionRejected_REASON_ENDED
		case *kvv1.NotLeader:
			e.NotLeader = d
		}
	}
	if m.kind == read || !received && !e.outcomeTold {
		e.Applied = no
	}
	return e
}

// mayRepeat reports whether another attempt at a call is safe and can help. It relies on the
// details of the error, never on the code alone. maybe says that an earlier attempt may have been
// applied.
//
//	what the node did                    applied   next attempt
//	it doesn't lead                      no        at the leader
//	it has no room now                   no        after a pause
//	it was not reached                   no        at another node
//	it gave no answer                    unknown   at another node, if the call takes effect once
//	it refused a change after a maybe    no        the same: that change is still in progress
//	it refused for another reason        as told   none
func (e *Error) mayRepeat(k kind, maybe bool) bool {
	switch {
	case e.silent():
		return e.Applied == no || k == exactlyOnce || k == declarative
	case e.Applied != no:
		return false
	case e.NotLeader != nil:
		return true
	case e.Code == codes.ResourceExhausted:
		return e.outcomeTold // gRPC's size limits, which report no outcome, are permanent
	}
	return e.Code == codes.FailedPrecondition && k == declarative && maybe
}

// silent reports that the node didn't answer. If a node has moved, another server may run
// at its address, which doesn't know the method.
func (e *Error) silent() bool {
	return e.Code == codes.Unavailable || e.Code == codes.Unimplemented || e.overdue
}

func (m method) notSent(code codes.Code, format string, args ...any) *Error {
	return &Error{Method: m.name(), Code: code, Applied: no, status: status.Newf(code, format, args...)}
}
