package replica

import (
	"errors"
	"fmt"
)

// These are the errors that a caller can act on. They may be wrapped, so compare with errors.Is.
// All except ErrUnknownOutcome guarantee that the operation did not and will not take effect.
var (
	// ErrNotLeader means that the request must be sent to another node. The write was either never
	// appended to a log, or overwritten by a new leader.
	ErrNotLeader = errors.New("not the leader")
	// ErrOverloaded means that the request would exceed the admission limits.
	ErrOverloaded = errors.New("overloaded")
	// ErrFull means that there is not enough memory or disk space to store more data. Deletes and
	// reads still work.
	ErrFull = errors.New("full")
	// ErrTooLarge means that at least one peer cannot receive an entry of this size.
	ErrTooLarge = errors.New("entry too large")
	// ErrStopped means that the node is stopping or has stopped.
	ErrStopped = errors.New("node is stopping")
	// ErrUnknownOutcome means that the command may or may not be applied. Either this node stopped,
	// or it lost leadership and did not learn the outcome from the next leader in time.
	ErrUnknownOutcome = errors.New("outcome unknown")
	// ErrRejected means that a membership change or leadership transfer is not possible in the
	// current state of the cluster.
	ErrRejected = errors.New("rejected")
	// ErrNoLeader means that a read gave up waiting for a leader to confirm it.
	ErrNoLeader = errors.New("no leader")
	// ErrBehind means that a read timed out waiting for this node's store to catch up. Another node
	// may be able to serve it.
	ErrBehind = errors.New("this node is too far behind the leader: read from another node")
)

// rejectf returns an error that wraps ErrRejected with a formatted reason.
func rejectf(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrRejected}, args...)...)
}
