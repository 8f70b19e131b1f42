package target

import (
	"context"

	"raftlab/bench/internal/load"
)

// Connection tells [System.Connect] and [System.Observe] where and how to connect.
type Connection struct {
	// Endpoints are [Servers.Endpoints] or the value of --endpoints. They must not be modified.
	Endpoints []string
	// Settings holds the variant's settings. It has the type of [System.Settings].
	Settings any
	// Conns is the number of connections to spread the load over, if [System.SupportsConns] is set.
	// Zero means one.
	Conns int
	// External is true if the endpoints come from --endpoints. Credentials in the environment are
	// meant for such a store only, not for servers that [System.Start] has launched.
	External bool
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

// Scanner is an optional interface for a [Client] whose store can read a range of keys. Workloads
// with scans, such as workload=ycsb-e, require it; see [System.SupportsScans].
type Scanner interface {
	// Scan reads the first limit keys in [start, end) in ascending order, together with their values,
	// and returns how many it has read. It must neither modify nor retain start and end. Neither of
	// them is empty, and limit is positive.
	Scan(ctx context.Context, start, end []byte, limit int) (count int, err error)
}

// Deleter is an optional interface for a [Client]. It lets a run at --endpoints delete its keys
// when it finishes.
type Deleter interface {
	// Delete deletes a key, which it must neither modify nor retain. A missing key is not an error.
	Delete(ctx context.Context, key []byte) error
}

// TextClient is an optional interface for a [Client] that may be unable to send arbitrary bytes, for
// example because it puts values into JSON strings.
type TextClient interface {
	// NeedsText is called once after [System.Connect]. If it returns true, values have the same size
	// as otherwise, but consist only of ASCII letters, digits, dashes and underscores.
	NeedsText() bool
}

// NoteReporter is an optional interface for a [Client] that adds notes to the report.
type NoteReporter interface {
	// Notes returns what a reader of the results must know about the connection, for example that
	// none of the endpoints is the leader. It is called before Close, and the report shows each
	// distinct note once. Notes must not contain secrets.
	Notes() []string
}

// Permanent marks an error that retrying cannot fix, such as a value above the store's size limit,
// a wrong password or a full store. If [System.Connect] or a method of [Client] returns such an
// error, the variant fails immediately with its message, which should say what to change.
//
// Errors with the gRPC codes InvalidArgument, Unauthenticated, PermissionDenied and Unimplemented
// are always permanent. Permanent(nil) returns nil.
func Permanent(err error) error { return load.Permanent(err) }
