package kv

import (
	"bytes"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// A record holds a key, its value and its revisions.
//
// The key and the value normally share one buffer: inline[:len] is the key and inline[len:cap] is
// the value. A large value points into its log entry instead, because copying a megabyte would cost
// more than the rest of the write.
//
// A put overwrites a small value of the same size in place, without allocating. Only the store that
// created the record may do so, only while it holds its lock, and only if the record is newer than
// the latest view. Readers of the live store must therefore copy small values, but they may retain
// large ones.
type record struct {
	createRevision uint64
	modRevision    uint64
	version        uint64
	inline         []byte
	shared         *[]byte // the value, if it is not inline
	group          *group  // nil if the record was allocated individually
}

const (
	// minSharedValueSize is the size in bytes from which a value shares memory with its log entry.
	// The value must also make up at least half of the entry, so that it never pins more than twice
	// its own size.
	minSharedValueSize = 256 << 10

	// maxOverwriteSize is the size in bytes of the largest value that is overwritten in place, and
	// hence of the largest value that readers must copy.
	maxOverwriteSize = 1 << 10
)

// neverShare is an entry size for newRecord that makes it copy every value.
const neverShare = math.MaxInt

// newRecord returns a record for key and value. The value must be part of an immutable log entry of
// entrySize bytes, unless entrySize is neverShare.
func (a *allocator) newRecord(key, value []byte, entrySize int) *record {
	size := len(key) + len(value)
	switch {
	case size <= maxGroupedSize:
		return a.newGroupedRecord(key, value)
	case len(value) >= minSharedValueSize && 2*len(value) >= entrySize:
		shared := slices.Clip(value)
		return &record{inline: append(make([]byte, 0, len(key)), key...), shared: &shared}
	}
	r := &record{inline: append(make([]byte, 0, size), key...)}
	copy(r.value(), value)
	return r
}

// tryOverwrite replaces the value in place if it is small and its size stays the same, and reports
// whether it did. The caller must ensure that no view refers to the record.
func (r *record) tryOverwrite(value []byte) bool {
	old := r.value()
	if len(old) != len(value) || len(old) > maxOverwriteSize {
		return false
	}
	copy(old, value)
	return true
}

// key returns the immutable key. Its capacity is clipped so that an append cannot reach the value.
func (r *record) key() []byte { return slices.Clip(r.inline) }

// value returns the value without copying it. The next put may overwrite it.
func (r *record) value() []byte {
	if r.shared != nil {
		return *r.shared
	}
	return r.inline[len(r.inline):cap(r.inline)]
}

// encodedSize returns the size in bytes of the record as a KeyValue message.
func (r *record) encodedSize() int {
	return sizeBytesField(r.inline) + sizeBytesField(r.value()) +
		sizeVarintField(r.version) + sizeVarintField(r.createRevision) + sizeVarintField(r.modRevision)
}

// snapshotSize returns the number of bytes that the record takes up in a snapshot. It depends on the
// revisions too.
func (r *record) snapshotSize() int64 { return int64(1 + protowire.SizeBytes(r.encodedSize())) }

// stableValue returns a value that the caller may retain. It makes a copy only if a later put could
// overwrite the original.
func (r *record) stableValue() []byte {
	value := r.value()
	if len(value) > maxOverwriteSize {
		return value
	}
	return bytes.Clone(value)
}

// item converts the record to an Item without copying, which is safe for the records of a view. The
// slices have no spare capacity, so appending to them cannot corrupt the store.
func (r *record) item() Item {
	return Item{
		Key:            r.key(),
		Value:          r.value(),
		Version:        r.version,
		CreateRevision: r.createRevision,
		ModRevision:    r.modRevision,
	}
}
