package client

import (
	"fmt"
	"slices"
	"strings"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// ReadMode selects the consistency of a read and the node that answers it. The zero value is
// ReadLinearizable.
type ReadMode uint8

// All reads except ReadStale are linearizable: they see every write acknowledged before
// they started.
const (
	// ReadLinearizable is answered by the leader after a round of heartbeats.
	ReadLinearizable ReadMode = iota
	// ReadLease is answered by the leader at once, while it holds a lease. It is unsafe if
	// the leader's clock can stop, as in a suspended virtual machine (see CONSISTENCY_LEASE
	// in kv.proto).
	ReadLease
	// ReadFollower is answered by all nodes in turn. Each one first asks the leader for a
	// round of heartbeats.
	ReadFollower
	// ReadStale is answered by all nodes in turn from their own state, which may be old.
	ReadStale
)

var readNames = []string{"linearizable", "lease", "follower", "stale"}

// ReadModeNames returns the names that ParseReadMode accepts.
func ReadModeNames() []string { return slices.Clone(readNames) }

// ParseReadMode returns the Read with a name.
func ParseReadMode(name string) (ReadMode, error) {
	i := slices.Index(readNames, name)
	if i < 0 {
		return 0, fmt.Errorf("read %q is not one of %s", name, strings.Join(readNames, ", "))
	}
	return ReadMode(i), nil
}

// String returns the name.
func (r ReadMode) String() string { return readNames[r] }

// Consistency returns the consistency to request from the node.
func (r ReadMode) Consistency() kvv1.Consistency {
	return [...]kvv1.Consistency{
		ReadLinearizable: kvv1.Consistency_CONSISTENCY_LINEARIZABLE, ReadLease: kvv1.Consistency_CONSISTENCY_LEASE,
		ReadFollower: kvv1.Consistency_CONSISTENCY_LINEARIZABLE, ReadStale: kvv1.Consistency_CONSISTENCY_STALE,
	}[r]
}

// IsLoadBalanced reports whether any node can answer, so that the client asks all in turn.
func (r ReadMode) IsLoadBalanced() bool { return r == ReadFollower || r == ReadStale }
