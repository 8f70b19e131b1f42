package kv

import (
	"bytes"
	"math"
	"slices"
)

// A record stores a key with its value and revisions.
//
// The head slice holds the key, and the value in the capacity behind it. A large value
// instead shares the memory of its log entry: copying a megabyte costs more than the rest
// of the write.
//
// A put overwrites a small value of the same size in place, without an allocation. Only
// the store that made the record may do so, under its lock, and only if the record is
// newer than the last view. Readers of the live store must therefore copy small values.
// They may keep large ones.
type record struct {
	createRevision, modRevision, version uint64 // create revision, mod revision, version
	inline                               []byte
	shared                               *[]byte // the value, unless it is in head
	group                                *group  // nil if allocated alone
}

const (
	// minSharedValueSize is the minimum size of a value that shares the memory of its entry. The
	// value must also be at least half of the entry, so it never pins more than twice its
	// size.
	minSharedValueSize = 256 << 10

	// maxOverwriteSize is the maximum size of a value that is overwritten in place, and that
	// readers must copy.
	maxOverwriteSize = 1 << 10
)

// notShared is an entry size that keeps every value from sharing it.
const notShared = math.MaxInt

// record creates a record. The value belongs to an immutable entry of the given size in
// bytes.
func (a *allocator) record(key, value []byte, entry int) *record {
	size := len(key) + len(value)
	switch {
	case size <= maxGroupedSize:
		return a.grouped(key, value)
	case len(value) >= minSharedValueSize && 2*len(value) >= entry:
		shared := slices.Clip(value)
		return &record{inline: append(make([]byte, 0, len(key)), key...), shared: &shared}
	}
	r := &record{inline: append(make([]byte, 0, size), key...)}
	copy(r.value(), value)
	return r
}

// overwrite replaces the value in place and reports whether it could. The caller must be
// allowed to write to the record.
func (r *record) overwrite(value []byte) bool {
	old := r.value()
	if len(old) != len(value) || len(old) > maxOverwriteSize {
		return false
	}
	copy(old, value)
	return true
}

// key returns the key. It is immutable, and appending to it copies it.
func (r *record) key() []byte { return slices.Clip(r.inline) }

// value returns the value, which the next put may overwrite.
func (r *record) value() []byte {
	if r.shared != nil {
		return *r.shared
	}
	return r.inline[len(r.inline):cap(r.inline)]
}

// item returns the record of a view. Appending to its slices copies them.
func (r *record) item() Item {
	return Item{Key: r.key(), Value: r.value(), Version: r.version, CreateRevision: r.createRevision, ModRevision: r.modRevision}
}

// stableValue returns the value for a reader, copied if a later put may overwrite it.
func (r *record) stableValue() []byte {
	if v := r.value(); len(v) > maxOverwriteSize {
		return v
	}
	return bytes.Clone(r.value())
}
