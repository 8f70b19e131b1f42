package node

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"raftlab/internal/dial"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/replica"
	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// This file converts errors to responses for clients. Besides a gRPC code, each error reports
// whether the write was applied. Clients retry based on that, so an error must never say APPLIED_NO
// for a write that may have been applied.

// errorsTotal counts the errors that all nodes in this process have returned to clients.
var errorsTotal = prometheus.NewCounterVec(prometheus.CounterOpts{
	Name: "raftlab_errors_total",
	Help: "Number of operations and RPCs that failed, by gRPC status code.",
}, []string{"code"})

func init() {
	// Export the common codes with a value of 0. Otherwise rate() would miss the first errors.
	for _, code := range []codes.Code{
		codes.FailedPrecondition, codes.ResourceExhausted, codes.Unavailable, codes.DeadlineExceeded,
	} {
		errorsTotal.WithLabelValues(code.String())
	}
}

// clientError is an error that specifies exactly what the client is told.
type clientError struct {
	code    codes.Code
	applied kvv1.Applied
	message string
	session *kvv1.SessionRejected // may be nil
}

// Error implements error.
func (e *clientError) Error() string { return e.message }

// errStoreUnloaded rejects a read while the store is empty to make room for a snapshot.
var errStoreUnloaded = fmt.Errorf("%w, and is loading a snapshot: read from another node", replica.ErrBehind)

// invalidf returns the error for an invalid request. The message should name the field, its value
// and the limit.
func invalidf(format string, args ...any) error {
	return &clientError{
		code:    codes.InvalidArgument,
		applied: kvv1.Applied_APPLIED_NO,
		message: fmt.Sprintf(format, args...),
	}
}

// invalidStatusf is like invalidf, but returns a gRPC status.
func invalidStatusf(format string, args ...any) error {
	return errorTranslator{}.toStatus(invalidf(format, args...))
}

// interruptedError returns the error for a request whose context ended after it had been proposed
// or forwarded, which leaves its outcome unknown. cause is the context's error.
func interruptedError(cause error, explanation string) error {
	return &clientError{
		code:    contextCode(cause),
		applied: kvv1.Applied_APPLIED_UNKNOWN,
		message: cause.Error() + ": " + explanation,
	}
}

// Explanations for interruptedError.
const (
	writeMayApply     = "the write was proposed and may still be applied"
	changeMayComplete = "the change was proposed and may still complete"
)

// classifyError returns the gRPC code for err, and whether the write may have been applied.
func classifyError(err error) (codes.Code, kvv1.Applied) {
	if e, ok := errors.AsType[*clientError](err); ok {
		return e.code, e.applied
	}
	ctxCode := contextCode(err)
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
		// The context ended before the proposal. After it, callers use interruptedError.
		return ctxCode, kvv1.Applied_APPLIED_NO
	}
	return codes.Internal, kvv1.Applied_APPLIED_UNKNOWN
}

// contextCode returns the gRPC code for a context's error, or codes.OK for any other error.
func contextCode(err error) codes.Code {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return codes.DeadlineExceeded
	case errors.Is(err, context.Canceled):
		return codes.Canceled
	}
	return codes.OK
}

// errorTranslator converts errors to responses, adding what the node knows about its cluster. The
// zero value handles all errors except those about a missing or different leader.
type errorTranslator struct {
	nodeID         uint64
	leader         func() *kvv1.NotLeader // returns the leader that this node knows
	clusterID      func() uint64          // returns 0 if the node is in no cluster; may be nil
	tooLargeAdvice func() string          // returns advice for replica.ErrTooLarge; may be nil
}

// checkCluster rejects an RPC whose metadata names a cluster other than the node's. The code is
// Unavailable, because another node may be able to serve it.
func (t errorTranslator) checkCluster(ctx context.Context) error {
	if values := metadata.ValueFromIncomingContext(ctx, dial.ClusterHeader); len(values) > 0 {
		return t.checkClusterHeader(values[0])
	}
	return nil
}

// checkClusterHeader is like checkCluster, given the value of dial.ClusterHeader.
func (t errorTranslator) checkClusterHeader(requested string) error {
	if t.clusterID == nil {
		return nil
	}
	ownID := t.clusterID()
	if id, err := strconv.ParseUint(requested, 16, 64); err == nil && id == ownID {
		return nil
	}
	own := "no cluster"
	if ownID != 0 {
		own = fmt.Sprintf("cluster %016x", ownID)
	}
	return &clientError{
		code:    codes.Unavailable,
		applied: kvv1.Applied_APPLIED_NO,
		message: fmt.Sprintf("node %d is in %s, but the request is for cluster %s", t.nodeID, own, requested),
	}
}

// message returns the text that a client sees for err. It expands the replica's terse errors with
// the cause and what to do about it.
func (t errorTranslator) message(err error) string {
	needsLeader := errors.Is(err, replica.ErrNotLeader) || errors.Is(err, replica.ErrNoLeader)
	switch {
	case err == replica.ErrUnknownOutcome: //nolint:errorlint // an error that wraps it has its own explanation
		return "this node lost leadership or stopped before it learned whether the write was committed"
	case errors.Is(err, replica.ErrTooLarge) && t.tooLargeAdvice != nil:
		return err.Error() + ". " + t.tooLargeAdvice()
	case needsLeader && t.clusterID != nil && t.clusterID() == 0:
		return "the node is not part of a cluster yet: raftkv cluster status shows what it is waiting for"
	case needsLeader && t.leader().GetLeaderId() == 0:
		return "no leader: a quorum of nodes must be running and able to reach each other; see raftkv cluster status"
	}
	return err.Error()
}

// tooLargeAdvice names the settings that limit the size of an entry, and says how to proceed.
func (n *Node) tooLargeAdvice() string {
	if n.cfg.Chunking == transport.ChunkingFragment {
		return "No setting raises this limit. Send smaller writes"
	}
	limitingNode := n.ID()
	limit := n.cfg.MaxMessageSize
	for _, peer := range n.transport.PeerStats() {
		if peerLimit := setting.Size(peer.ReceiveLimitBytes.Load()); peerLimit > 0 && peerLimit < limit {
			limitingNode = peer.ID
			limit = peerLimit
		}
	}
	return fmt.Sprintf("With chunking=%s an entry must fit into one message, and node %d has max-message-size=%s. "+
		"Set chunking=fragment or a larger max-message-size on all nodes, or send smaller writes",
		n.cfg.Chunking, limitingNode, limit)
}

// toStatus converts err to a gRPC status with an Outcome detail and, where they apply, NotLeader or
// SessionRejected details. It returns nil if err is nil.
func (t errorTranslator) toStatus(err error) error {
	if err == nil {
		return nil
	}
	return t.toOperationError(err).Err()
}

// toOperationError converts err to the error of a single operation, and counts it in errorsTotal.
func (t errorTranslator) toOperationError(err error) *kvv1.OperationError {
	code, applied := classifyError(err)
	if code != codes.Canceled { // every client cancels its streams when it disconnects
		errorsTotal.WithLabelValues(code.String()).Inc()
	}
	opErr := &kvv1.OperationError{Code: uint32(code), Message: t.message(err), Applied: applied}
	if errors.Is(err, replica.ErrNotLeader) {
		opErr.NotLeader = t.leader()
	}
	if e, ok := errors.AsType[*clientError](err); ok {
		opErr.SessionRejected = e.session
	}
	return opErr
}
