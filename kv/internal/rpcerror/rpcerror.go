// Package rpcerror converts a node's errors to responses for clients.
//
// Besides a gRPC code, each response reports whether the write was applied. Clients retry based on
// that, so a response must never say APPLIED_NO for a write that may have been applied. An error
// that this package doesn't know therefore has an unknown outcome.
//
// Inside a node, errors stay Go errors: those of the replica, of a context, or an [Error]. A
// service converts them exactly once, with a [Translator] or [Status], just before it responds.
package rpcerror

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"raftlab/internal/dial"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Total counts the errors that all nodes in this process have returned to clients.
var Total = prometheus.NewCounterVec(prometheus.CounterOpts{
	Name: "raftlab_errors_total",
	Help: "Number of operations and RPCs that failed, by gRPC status code.",
}, []string{"code"})

func init() {
	// Export the common codes with a value of 0. Otherwise rate() would miss the first errors.
	for _, code := range []codes.Code{
		codes.FailedPrecondition, codes.ResourceExhausted, codes.Unavailable, codes.DeadlineExceeded,
	} {
		Total.WithLabelValues(code.String())
	}
}

// Error is an error that specifies exactly what the client is told.
type Error struct {
	Code    codes.Code
	Applied kvv1.Applied
	Message string
	Session *kvv1.SessionRejected // may be nil
}

// Error implements error.
func (e *Error) Error() string { return e.Message }

// ErrStoreUnloaded rejects a read while the store is empty to make room for a snapshot.
var ErrStoreUnloaded = fmt.Errorf("%w while this one loads a snapshot", replica.ErrBehind)

// Invalidf returns the error for an invalid request. The message should name the field, its value
// and the limit.
func Invalidf(format string, args ...any) error {
	return &Error{
		Code:    codes.InvalidArgument,
		Applied: kvv1.Applied_APPLIED_NO,
		Message: fmt.Sprintf(format, args...),
	}
}

// Interrupted returns the error for a request whose context ended after it had been proposed
// or forwarded, which leaves its outcome unknown. cause is the context's error.
func Interrupted(cause error, explanation string) error {
	return &Error{
		Code:    ContextCode(cause),
		Applied: kvv1.Applied_APPLIED_UNKNOWN,
		Message: cause.Error() + ": " + explanation,
	}
}

// classify returns the gRPC code for err, and whether the write may have been applied.
func classify(err error) (codes.Code, kvv1.Applied) {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code, e.Applied
	}
	ctxCode := ContextCode(err)
	switch {
	case errors.Is(err, replica.ErrUnknownOutcome): // must come first, because it can wrap the others
		if ctxCode != codes.OK {
			return ctxCode, kvv1.Applied_APPLIED_UNKNOWN
		}
		return codes.Unavailable, kvv1.Applied_APPLIED_UNKNOWN
	case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrRejected):
		return codes.FailedPrecondition, kvv1.Applied_APPLIED_NO
	case errors.Is(err, replica.ErrOverloaded), errors.Is(err, replica.ErrFull), errors.Is(err, inflight.ErrOverloaded):
		return codes.ResourceExhausted, kvv1.Applied_APPLIED_NO
	case errors.Is(err, replica.ErrTooLarge):
		return codes.InvalidArgument, kvv1.Applied_APPLIED_NO
	case errors.Is(err, replica.ErrStopped), errors.Is(err, replica.ErrNoLeader), errors.Is(err, replica.ErrBehind):
		return codes.Unavailable, kvv1.Applied_APPLIED_NO
	case ctxCode != codes.OK:
		// The context ended before the proposal. After it, callers use Interrupted.
		return ctxCode, kvv1.Applied_APPLIED_NO
	}
	return codes.Internal, kvv1.Applied_APPLIED_UNKNOWN
}

// ContextCode returns the gRPC code for a context's error, or codes.OK for any other error.
func ContextCode(err error) codes.Code {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return codes.DeadlineExceeded
	case errors.Is(err, context.Canceled):
		return codes.Canceled
	}
	return codes.OK
}

// Status converts an error that isn't about a missing or different leader to a gRPC status; see
// [Translator.Status].
func Status(err error) error { return Translator{}.Status(err) }

// Translator converts errors to responses, adding what the node knows about its cluster. It is safe
// for concurrent use if its functions are.
type Translator struct {
	NodeID         uint64
	Leader         func() *kvv1.NotLeader // returns the leader that this node knows
	ClusterID      func() uint64          // returns 0 if the node is in no cluster; may be nil
	WhyHeld        func() string          // returns why the node may not serve, or ""; may be nil
	TooLargeAdvice func() string          // returns advice for replica.ErrTooLarge; may be nil
}

// CheckHeld rejects a request while the node is held, which can begin at any time. The code is
// Unavailable, because another node may be able to serve it.
func (t Translator) CheckHeld() error {
	if t.WhyHeld == nil {
		return nil
	}
	reason := t.WhyHeld()
	if reason == "" {
		return nil
	}
	return &Error{
		Code:    codes.Unavailable,
		Applied: kvv1.Applied_APPLIED_NO,
		Message: fmt.Sprintf("node %d is not serving: %s", t.NodeID, reason),
	}
}

// CheckCluster is like CheckHeld, but also rejects an RPC whose metadata names a cluster other than the
// node's.
func (t Translator) CheckCluster(ctx context.Context) error {
	if err := t.CheckHeld(); err != nil {
		return err
	}
	values := metadata.ValueFromIncomingContext(ctx, dial.ClusterHeader)
	if len(values) == 0 || t.ClusterID == nil {
		return nil
	}
	requested := values[0]
	ownID := t.ClusterID()
	if id, err := strconv.ParseUint(requested, 16, 64); err == nil && id == ownID {
		return nil
	}
	own := "no cluster"
	if ownID != 0 {
		own = fmt.Sprintf("cluster %016x", ownID)
	}
	return &Error{
		Code:    codes.Unavailable,
		Applied: kvv1.Applied_APPLIED_NO,
		Message: fmt.Sprintf("node %d is in %s, but the request is for cluster %s", t.NodeID, own, requested),
	}
}

// message returns the text that a client sees for err. It expands the replica's terse errors with
// the cause and what to do about it.
func (t Translator) message(err error) string {
	needsLeader := errors.Is(err, replica.ErrNotLeader) || errors.Is(err, replica.ErrNoLeader)
	switch {
	case err == replica.ErrUnknownOutcome: //nolint:errorlint // an error that wraps it has its own explanation
		return "this node lost leadership or stopped before it learned whether the write was committed"
	case errors.Is(err, replica.ErrTooLarge) && t.TooLargeAdvice != nil:
		return err.Error() + ". " + t.TooLargeAdvice()
	case needsLeader && t.ClusterID != nil && t.ClusterID() == 0:
		return "the node is not part of a cluster yet: raftkv cluster status shows what it is waiting for"
	case needsLeader && t.Leader().GetLeaderId() == 0:
		return "no leader: a quorum of nodes must be running and able to reach each other; see raftkv cluster status"
	}
	return err.Error()
}

// Status converts err to a gRPC status with an Outcome detail and, where they apply, NotLeader or
// SessionRejected details. It returns nil if err is nil.
func (t Translator) Status(err error) error {
	if err == nil {
		return nil
	}
	return t.OperationError(err).Err()
}

// OperationError converts err to the error of a single operation, and counts it in Total.
func (t Translator) OperationError(err error) *kvv1.OperationError {
	code, applied := classify(err)
	if code != codes.Canceled { // every client cancels its streams when it disconnects
		Total.WithLabelValues(code.String()).Inc()
	}
	opErr := &kvv1.OperationError{Code: uint32(code), Message: t.message(err), Applied: applied}
	if errors.Is(err, replica.ErrNotLeader) {
		opErr.NotLeader = t.Leader()
	}
	if e, ok := errors.AsType[*Error](err); ok {
		opErr.SessionRejected = e.Session
	}
	return opErr
}

// OverloadedStatus returns the status for inflight.ErrOverloaded. It is computed once, because an
// overloaded node has no CPU time to spare.
var OverloadedStatus = sync.OnceValue(func() error { return Status(inflight.ErrOverloaded) })
