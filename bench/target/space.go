package target

import (
	"cmp"
	"context"
)

// DefaultQuota is the storage quota, in bytes, that a run assumes for a store at --endpoints that
// does not report one. It equals etcd's default.
const DefaultQuota = 2 << 30

// SpaceReporter is an optional interface for a [Client] that can tell how full its store is.
//
// A run at --endpoints uses at most half of the space that is free when it starts. Without a
// SpaceReporter, it assumes an empty store with [DefaultQuota] that retains overwritten values.
type SpaceReporter interface {
	// Space is called before the first write, between the phases of a run, and after the run has
	// deleted its keys. If the nodes differ, it must describe the one with the least free space. If
	// it fails, the run prints a notice and continues as if there were no SpaceReporter. With
	// [System.Evicts], it is also called during the load, up to ten times per second.
	Space(ctx context.Context) (Space, error)
}

// Space describes the storage usage and limits of a store.
type Space struct {
	// Used is the number of bytes that count against Quota, such as the size of etcd's database.
	Used int64
	// Quota is the size in bytes at which the store rejects writes or drops data. Zero means
	// unknown, in which case the run assumes [DefaultQuota].
	Quota int64
	// OverwritesInPlace is true if a put frees the space of the key's previous value. Leave it false
	// for a store that retains old versions, as etcd does until a compaction; every put then counts
	// against the quota.
	OverwritesInPlace bool
	// LogSize is the number of bytes by which a store that overwrites in place may still grow,
	// because it keeps a log of recent writes.
	LogSize int64
	// Amplification is the maximum number of bytes that the store needs for each byte of a key or
	// value. Zero means 2.
	Amplification float64
	// Evictions is the number of keys that all nodes together have dropped for lack of space since
	// they started.
	Evictions int64
	// Advice tells the operator how to reclaim the space that is still in use after the run has
	// deleted its keys, for example "run `etcdctl compact REVISION` and `etcdctl defrag`". It is
	// printed after "to free it, ".
	Advice string
}

// PutSize returns an upper bound on the storage, in bytes, that one put consumes if its key and
// value total payloadSize bytes. It applies Amplification, and adds 256 bytes for metadata and for
// the tombstone that deleting the key leaves behind.
func (s Space) PutSize(payloadSize int) int64 {
	const overhead = 256
	return int64(cmp.Or(s.Amplification, 2)*float64(payloadSize)) + overhead
}
