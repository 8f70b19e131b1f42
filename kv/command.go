package kv

import "slices"

// Kind identifies the operation that a [Command] performs. Its values match CommandKind in
// proto/raftlab/kv/v1/command.proto.
type Kind uint8

// The kinds of commands.
const (
	// KindPut sets Key to Value.
	KindPut Kind = 1
	// KindDelete deletes Key. Deleting a key that does not exist succeeds.
	KindDelete Kind = 2
	// KindCompareAndSwap sets Key to Value if the key's current value is Expect or, with
	// ExpectAbsent, if the key does not exist.
	KindCompareAndSwap Kind = 3
	// KindBatch applies Steps atomically and in order. Batches cannot be nested.
	KindBatch Kind = 4
	// KindGet reads Key. It is valid only as a step of a batch.
	KindGet Kind = 5
	// KindOpenSession opens a session that expires after SessionTTL without activity. Like the other
	// two session commands, it is not valid as a step of a batch.
	KindOpenSession Kind = 6
	// KindRenewSession renews the session SessionID and drops its acknowledged results.
	KindRenewSession Kind = 7
	// KindCloseSession closes the session SessionID. Closing an expired session succeeds.
	KindCloseSession Kind = 8
)

// Command is a client operation that is replicated through the Raft log. This package never
// modifies a command's byte slices.
type Command struct {
	// Kind selects the operation, and thereby which of the other fields are used.
	Kind Kind
	// ExpectAbsent makes a compare-and-swap succeed only if the key does not exist.
	ExpectAbsent bool
	// Key is the key to read, write or delete.
	Key []byte
	// Value is the value that a put or a compare-and-swap writes.
	Value []byte
	// Expect is the value that a compare-and-swap requires the key to have.
	Expect []byte
	// Steps are the operations of a batch.
	Steps []Command

	// SessionID identifies the command's session. It is 0 for a command outside of a session.
	SessionID uint64
	// SessionSequence numbers the commands of a session, starting at 1. A retry uses the same number
	// as the first attempt.
	SessionSequence uint64
	// SessionAcknowledged confirms that the client has received the results of all commands with a
	// lower sequence number, so the store no longer needs to cache them.
	SessionAcknowledged uint64
	// SessionTTL is the time to live of the session that KindOpenSession opens, in nanoseconds.
	SessionTTL int64
}

// AddsData reports whether the command can make the store grow, that is, whether it is or contains
// a put or a compare-and-swap.
func (c *Command) AddsData() bool {
	if c.Kind == KindPut || c.Kind == KindCompareAndSwap {
		return true
	}
	return slices.ContainsFunc(c.Steps, func(step Command) bool { return step.AddsData() })
}

// Result is the outcome of one [Command].
type Result struct {
	// Revision is the revision of the store after the command.
	Revision uint64
	// Index is the Raft index of the entry that contained the command. For a retry in a session, it is
	// the index of the attempt that was applied.
	Index uint64
	// Version is the number of writes to the key since it was created.
	Version uint64
	// CreateRevision is the revision at which the key was created.
	CreateRevision uint64
	// ModRevision is the revision of the last write to the key.
	ModRevision uint64
	// Value is the value that a get read, or the current value after a failed compare-and-swap. It
	// may share memory with the store. The caller may retain it but must not modify it.
	Value []byte
	// Found reports whether the key existed. It is set by a get, a delete and a failed
	// compare-and-swap; see Result in kv.proto.
	Found bool
	// Succeeded is false if a compare-and-swap did not match, if a batch was rolled back for that
	// reason, or if the command was rejected.
	Succeeded bool
	// Steps holds the results of a batch's steps, up to and including the first one that failed.
	Steps []Result

	// SessionID is the ID of the session that KindOpenSession opened.
	SessionID uint64
	// Rejection is the reason why a command in a session was not applied, or 0 if it was not rejected.
	Rejection Rejection
	// ValueOmitted reports that this is the cached result of a retried command and that Value is
	// missing because it was too large to cache.
	ValueOmitted bool
}

// Rejection is the reason why the store did not apply a command in a session.
type Rejection uint8

// The reasons for a rejection. Only RejectedSessionFull guarantees that the command has never been
// applied. After the other two, an earlier attempt may have been applied.
const (
	// RejectedSessionExpired means that the session has expired or was closed, and that its cached
	// results are gone.
	RejectedSessionExpired Rejection = iota + 1
	// RejectedAcknowledged means that the client has already acknowledged the command's result.
	RejectedAcknowledged
	// RejectedSessionFull means that too many results, or too many bytes of results, are waiting to be
	// acknowledged. A session caches at most 1,024 results.
	RejectedSessionFull
)
