package target

import "context"

// DefaultQuota is the quota, in bytes, that a run assumes for a store at --endpoints that doesn't report one. It is
// etcd's default.
const DefaultQuota = 2 << 30

// SpaceReporter may be implemented by a Client. A run at --endpoints uses at most half of the space that is free when
// it starts. Without a SpaceReporter it assumes an empty store with DefaultQuota that keeps overwritten values.
type SpaceReporter interface {
	// Space is called before the first write, between the phases of a run, and after the run has deleted its keys.
	// If the nodes differ, it reports the one with the least free space. After an error that isn't [Permanent], the
	// run goes on as if there were no SpaceReporter, and says so.
	Space(ctx context.Context) (Space, error)
}

// Space describes how full a store is.
type Space struct {
	// Used is the number of bytes that count against Quota, such as the size of etcd's database.
	Used int64
	// Quota is the size in bytes at which the store rejects writes or drops data. 0 means unknown: the run then
	// assumes DefaultQuota.
	Quota int64
	// OverwritesInPlace tells that a put frees the space of the key's previous value. Leave it false for a store
	// that keeps old versions, as etcd does until a compaction: each put then counts.
	OverwritesInPlace bool
	// Advice tells the store's owner how to reclaim the space that remains in use after the run has deleted its
	// keys, such as "run `etcdctl compact REVISION` and `etcdctl defrag`". It is printed after "To free it, ".
	Advice string
}
