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
	"raftlab/kv/internal/replica"
	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// All errors for clients are created in this file. An answer must not deny a write that may
// have been applied.

// errorsTotal counts the operations and calls that nodes of this process answered with an error.
var errorsTotal = prometheus.NewCounterVec(prometheus.CounterOpts{
	Name: "raftlab_errors_total", Help: "Operations and calls answered with an error, by gRPC code.",
}, []string{"code"})

func init() { // without a first 0, Prometheus would miss the first errors
	for _, code := range []codes.Code{
		codes.FailedPrecondition, codes.ResourceExhausted, codes.Unavailable, codes.DeadlineExceeded,
	} {
		errorsTotal.WithLabelValues(code.String())
	}
}

// clientError is an error of the services with the answer for the client.
type clientError struct {
	code    codes.Code
	applied kvv1.Applied
	text    string
	session *kvv1.SessionRejected // may be nil
}

func (e *clientError) Error() string { return e.text }

// invalidf refuses a request. The text names the field, the value and the limit.
func invalidf(format string, args ...any) error {
	return &clientError{code: codes.InvalidArgument, applied: kvv1.Applied_APPLIED_NO, text: fmt.Sprintf(format, args...)}
}

// interruptedError returns the error of a write that was proposed before its context ended.
func interruptedError(cause error, note string) error {
	return &clientError{code: contextCode(cause), applied: kvv1.Applied_APPLIED_UNKNOWN, text: cause.Error() + ": " + note}
}

const (
	writeMayApply = "the write was proposed and may still be applied"
	noteChange    = "the change was proposed and may still finish"
)

func classify(err error) (codes.Code, kvv1.Applied) {
	const no, unknown = kvv1.Applied_APPLIED_NO, kvv1.Applied_APPLIED_UNKNOWN
	if e, ok := errors.AsType[*clientError](err); ok {
		return e.code, e.applied
	}
	ended := contextCode(err)
	switch {
	// Check this one first, because it can wrap one of the others.
	case errors.Is(err, replica.ErrUnknownOutcome):
		if ended != codes.OK {
			return ended, unknown
		}
		return codes.Unavailable, unknown
	case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrRejected):
		return codes.FailedPrecondition, no
	case errors.Is(err, replica.ErrOverloaded), errors.Is(err, replica.ErrFull):
		return codes.ResourceExhausted, no
	case errors.Is(err, replica.ErrTooLarge):
		return codes.InvalidArgument, no
	case errors.Is(err, replica.ErrStopped), errors.Is(err, replica.ErrNoLeader), errors.Is(err, replica.ErrBehind):
		return codes.Unavailable, no
	case ended != codes.OK: // before the proposal; otherwise see interrupted
		return ended, no
	}
	return codes.Internal, unknown
}

// contextCode returns the code for a context's error, or OK for other errors.
func contextCode(err error) codes.Code {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return codes.DeadlineExceeded
	case errors.Is(err, context.Canceled):
		return codes.Canceled
	}
	return codes.OK
}

// errorTranslator converts errors to answers. leader returns the leader known to this node.
// cluster returns the id of the node's cluster, 0 if it is in none. It may be nil.
type errorTranslator struct {
	node    uint64
	leader  func() *kvv1.NotLeader
	cluster func() uint64

	tooLarge func() string // returns advice for replica.ErrTooLarge; may be nil
}

// checkCluster refuses a call that names another cluster than the node's. Another node may
// answer it.
func (t errorTranslator) checkCluster(ctx context.Context) error {
	if header := metadata.ValueFromIncomingContext(ctx, dial.ClusterHeader); len(header) > 0 {
		return t.checkNamed(header[0])
	}
	return nil
}

// checkNamed is checkCluster for the cluster that a call names.
func (t errorTranslator) checkNamed(named string) error {
	if t.cluster == nil {
		return nil
	}
	own := t.cluster()
	if id, err := strconv.ParseUint(named, 16, 64); err == nil && id == own {
		return nil
	}
	where := "no cluster"
	if own != 0 {
		where = fmt.Sprintf("cluster %016x", own)
	}
	return &clientError{
		code: codes.Unavailable, applied: kvv1.Applied_APPLIED_NO,
		text: fmt.Sprintf("node %d is in %s, the call is for cluster %s", t.node, where, named),
	}
}

// text returns the message for clients. It adds an explanation to a bare ErrUnknownOutcome,
// and the reason if there can be no leader.
func (t errorTranslator) text(err error) string {
	leaderless := errors.Is(err, replica.ErrNotLeader) || errors.Is(err, replica.ErrNoLeader)
	switch {
	case err == replica.ErrUnknownOutcome: //nolint:errorlint // a wrapping error has its own reason
		return "this node lost leadership or stopped before it learned whether the write was committed"
	case errors.Is(err, replica.ErrTooLarge) && t.tooLarge != nil:
		return err.Error() + ". " + t.tooLarge()
	case leaderless && t.cluster != nil && t.cluster() == 0:
		return "the node is in no cluster yet: raftkv cluster status says what it waits for"
	case leaderless && t.leader().GetLeaderId() == 0:
		return "no leader: a majority of the nodes must run and reach each other, see raftkv cluster status"
	}
	return err.Error()
}

// tooLargeAdvice names the settings that limit the size of an entry, and says what to do about it.
func (n *Node) tooLargeAdvice() string {
	if n.cfg.Chunking == transport.ChunkingFragment {
		return "No setting raises this limit. Write less at once"
	}
	node, limit := n.ID(), n.cfg.MaxMessageSize
	for _, peer := range n.transport.PeerStats() {
		if announced := setting.Size(peer.ReceiveLimitBytes.Load()); announced > 0 && announced < limit {
			node, limit = peer.ID, announced
		}
	}
	return fmt.Sprintf("With chunking=%s an entry must fit into one message, and node %d has max-message-size=%s. "+
		"Set chunking=fragment or a larger max-message-size on all nodes, or write less at once", n.cfg.Chunking, node, limit)
}

// toStatus returns a gRPC status with the detail Outcome and, if they apply, NotLeader or
// SessionRejected. It returns nil for nil.
func (t errorTranslator) toStatus(err error) error {
	if err == nil {
		return nil
	}
	return t.toOperationError(err).Err()
}

// toOperationError returns the error of one operation.
func (t errorTranslator) toOperationError(err error) *kvv1.OperationError {
	code, applied := classify(err)
	if code != codes.Canceled { // each client that leaves cancels its streams
		errorsTotal.WithLabelValues(code.String()).Inc()
	}
	e := &kvv1.OperationError{Code: uint32(code), Message: t.text(err), Applied: applied}
	if errors.Is(err, replica.ErrNotLeader) {
		e.NotLeader = t.leader()
	}
	if rejected, ok := errors.AsType[*clientError](err); ok {
		e.SessionRejected = rejected.session
	}
	return e
}
