package target

import (
	"context"

	"raftlab/bench/internal/load"
)

// Connection tells [System.Connect] where and how to connect.
type Connection struct {
	// Endpoints are [Servers.Endpoints]. They must not be modified.
	Endpoints []string
	// Settings holds the variant's settings. It has the type of [System.Settings].
	Settings any
	// Conns is the number of connections to spread the load over. It is at least 1.
	Conns int
}

// Client reads and writes the keys of a store. It must be safe for concurrent use, and its calls
// must return when their context is done.
//
// A failed operation is counted in the report and the load continues, unless the error is
// [Permanent].
type Client interface {
	// Put stores a value and returns once the store has acknowledged the write. The caller reuses
	// key and value, so Put must neither modify them nor retain them after it returns.
	Put(ctx context.Context, key, value []byte) error
	// Get returns the value of the latest acknowledged put. A missing key is not an error: found is
	// false. Get must neither modify nor retain key, and the caller owns the returned value.
	Get(ctx context.Context, key []byte) (value []byte, found bool, err error)
	// Close closes the client's connections.
	Close() error
}

// StaleGetter is an optional interface for a [Client] whose store also offers reads that may return
// outdated values. If [System.Consistency] returns "stale", the load calls GetStale, and Get is used
// only to read back acknowledged writes.
type StaleGetter interface {
	// GetStale is like [Client.Get], but may return an outdated value.
	GetStale(ctx context.Context, key []byte) (value []byte, found bool, err error)
}

// Permanent marks an error that retrying cannot fix, such as a value above the store's size limit
// or a full store. If [System.Connect] or a method of [Client] returns such an error, the variant
// fails immediately with its message, which should say what to change.
//
// Errors with the gRPC codes InvalidArgument, Unauthenticated, PermissionDenied and Unimplemented
// are always permanent. Permanent(nil) returns nil.
func Permanent(err error) error { return load.Permanent(err) }
