package load

import (
	"context"
	"fmt"
	"sync"
)

// Kind is the type of an operation.
type Kind uint8

const (
	// Put writes a value.
	Put Kind = iota
	// Get reads a value.
	Get
	// numKinds is the number of kinds that occur in a History.
	numKinds
	// Delete removes a key. Only WriteKeys sends it, so it is never recorded.
	Delete = numKinds
	// Scan reads a range of keys and their values.
	Scan = Delete + 1
)

// String returns the name of the kind, such as "put".
func (k Kind) String() string { return [...]string{"put", "get", "delete", "scan"}[k] }

// MarshalText implements encoding.TextMarshaler.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Kind) UnmarshalText(text []byte) error {
	for *k = range numKinds {
		if k.String() == string(text) {
			return nil
		}
	}
	return fmt.Errorf("unknown operation kind %q", text)
}

// Op is one operation. The client reuses its slices as soon as the Sender returns.
type Op struct {
	// Kind is the type of the operation.
	Kind Kind
	// Key is the key to read, write or delete, or the first key of a scan.
	Key []byte
	// Value is the value of a put.
	Value []byte
	// Range describes a scan. It is nil for other kinds.
	Range *Range
	// Insert marks a put of a key that the load has not written before.
	Insert bool
	// Large marks an operation of a load or a preload on a key with a large value.
	Large bool
	// ReadBack marks a get that verifies an acknowledged write. It must not be served as a stale
	// read, even if the gets of the measured load are.
	ReadBack bool

	followsGet bool // the put is the second half of a read-modify-write
}

// Range limits a scan.
type Range struct {
	// End is the first key that the scan must not read.
	End []byte
	// Limit is the maximum number of keys to read. It is positive.
	Limit int
}

// Result is the response to an operation.
type Result struct {
	// ModRevision is the store revision that last modified the key. It is 0 if the key does not
	// exist or the target has no revisions.
	ModRevision uint64
	// LogIndex is the index of the Raft log entry of a put. It is 0 if the target does not report one.
	LogIndex uint64
	// Found reports whether a get found its key.
	Found bool
	// Value is the value that a get found, and is empty otherwise. It is owned by the sender and valid
	// until its next call.
	Value []byte
	// Scanned is the number of keys that a scan has read.
	Scanned int
	// Err is not nil if the operation failed.
	Err error
}

// Sender sends one operation of a client and blocks until the response arrives or ctx is done. If
// the connection breaks, the next call reconnects. A Sender must not retain op, and is called by
// one goroutine at a time.
type Sender func(ctx context.Context, op *Op) Result

// Target is a system under test.
type Target interface {
	// Open connects the client with the given number, counted from 0. The connection lasts until
	// ctx is done. Open must be safe for concurrent use.
	Open(ctx context.Context, client int) (Sender, error)
}

// connect opens the senders of all clients concurrently.
func connect(ctx context.Context, target Target, clients int) ([]Sender, error) {
	senders := make([]Sender, clients)
	errs := make([]error, clients)
	var wg sync.WaitGroup
	for i := range senders {
		wg.Go(func() { senders[i], errs[i] = target.Open(ctx, i) })
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil { // all clients fail for the same reason, so one error is enough
			return nil, fmt.Errorf("open client %d: %w", i, err)
		}
	}
	return senders, nil
}
