package client

import (
	"fmt"
	"slices"
	"strings"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// ReadMode selects the consistency of a read and the node that serves it. The zero value is
// [ReadLinearizable]. Only the constants of this package are valid; other values cause a panic.
type ReadMode uint8

// The read modes. All except ReadStale are linearizable: they observe every write that was
// acknowledged before the read started.
const (
	// ReadLinearizable is served by the leader after it has confirmed its leadership with a quorum
	// (Raft's ReadIndex).
	ReadLinearizable ReadMode = iota

	// ReadLease is served by the leader without contacting a quorum, as long as it holds a lease. It
	// is unsafe if the leader's clock can stop, as it does in a suspended virtual machine. See
	// CONSISTENCY_LEASE in kv.proto.
	ReadLease

	// ReadFollower is load-balanced round-robin over all nodes, or the nearest by [Config.Distance]. The
	// node obtains a read index from the leader and serves the read when it has applied that index.
	ReadFollower

	// ReadStale is load-balanced like ReadFollower. The node serves the read from its local
	// state, which may be arbitrarily out of date.
	ReadStale
)

var readModeNames = []string{
	ReadLinearizable: "linearizable",
	ReadLease:        "lease",
	ReadFollower:     "follower",
	ReadStale:        "stale",
}

// ReadModeNames returns the names that [ParseReadMode] accepts. The caller may modify the slice.
func ReadModeNames() []string { return slices.Clone(readModeNames) }

// ParseReadMode returns the read mode with the given name: "linearizable", "lease", "follower" or
// "stale". For any other name it returns an error that lists these.
func ParseReadMode(name string) (ReadMode, error) {
	i := slices.Index(readModeNames, name)
	if i < 0 {
		return 0, fmt.Errorf("read=%q is not one of %s", name, strings.Join(readModeNames, ", "))
	}
	return ReadMode(i), nil
}

// String returns the name of the read mode, as accepted by [ParseReadMode].
func (m ReadMode) String() string { return readModeNames[m] }

// Consistency returns the consistency level that a request in this mode carries. It is for programs
// that make their own RPCs.
func (m ReadMode) Consistency() kvv1.Consistency {
	return [...]kvv1.Consistency{
		ReadLinearizable: kvv1.Consistency_CONSISTENCY_LINEARIZABLE,
		ReadLease:        kvv1.Consistency_CONSISTENCY_LEASE,
		ReadFollower:     kvv1.Consistency_CONSISTENCY_LINEARIZABLE,
		ReadStale:        kvv1.Consistency_CONSISTENCY_STALE,
	}[m]
}
