package kv

import "slices"

// Kind is the kind of a Command, with the values of CommandKind in
// proto/raftlab/kv/v1/command.proto.
type Kind uint8

// Get is only a step of a Batch. Session kinds are never steps.
const (
	KindPut            Kind = 1
	KindDelete         Kind = 2
	KindCompareAndSwap Kind = 3
	KindBatch          Kind = 4
	KindGet            Kind = 5
	KindOpenSession    Kind = 6
	KindRenewSession   Kind = 7
	KindCloseSession   Kind = 8
)

// Command is a client's mutation. Its byte slices are immutable.
type Command struct {
	Kind         Kind
	ExpectAbsent bool
	Key          []byte
	Value        []byte
	Expect       []byte
	Steps        []Command // of a batch

	SessionID           uint64 // 0 without a session
	SessionSequence     uint64 // of the command in its session, from 1
	SessionAcknowledged uint64 // the client has received all answers before this one
	SessionTTL          int64  // of a session to be opened, nanoseconds
}

// AddsData reports whether the command can add data to the store.
func (c *Command) AddsData() bool {
	return c.Kind == KindPut || c.Kind == KindCompareAndSwap ||
		slices.ContainsFunc(c.Steps, func(step Command) bool { return step.AddsData() })
}

// Result answers one Command. Its Value may alias the store and is read-only.
type Result struct {
	Revision       uint64 // of the store, after the command
	Index          uint64 // raft index of the entry
	Version        uint64 // writes of the key since it was created
	CreateRevision uint64
	ModRevision    uint64
	Value          []byte   // of a get, or the current value if a compare-and-swap did not match
	Found          bool     // the key existed: see Result in kv.proto
	Succeeded      bool     // false when a compare-and-swap did not match
	Steps          []Result // of a batch, up to the one that failed

	SessionID    uint64    // of the opened session
	Rejection    Rejection // why the command was not applied; 0 if it was
	ValueOmitted bool      // a repeated answer lacks its values
}
