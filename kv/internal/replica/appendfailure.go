package replica

import (
	"fmt"

	"go.etcd.io/raft/v3"
)

// appendFailure is the last error of a leader's connection for appends. Only the error can tell an
// operator whether packets are lost or a proxy ends the stream.
type appendFailure struct {
	peer   uint64
	reason string
}

// recordAppendFailure keeps the error of a connection to a peer that responds to heartbeats. The
// errors of a peer that is down would hide it.
func (c *core) recordAppendFailure(id uint64, reason string) {
	if c.role == raft.StateLeader && c.isResponsivePeer(id) {
		c.appendFailure = appendFailure{peer: id, reason: reason}
	}
}

// withAppendFailure adds the last error to the result of handoverProblem if lost appends are the cause.
func (c *core) withAppendFailure(problem string) string {
	cause := c.handover.cause
	if c.role == raft.StateLeader {
		cause = c.holdupCause()
	}
	if problem == "" || cause != causeAppendsLost || c.appendFailure.peer == 0 {
		return problem
	}
	return fmt.Sprintf("%s. Last error, for node %d: %s", problem, c.appendFailure.peer, c.appendFailure.reason)
}
