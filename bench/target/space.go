package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/kv/setting"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// DefaultQuota is the quota, in bytes, that a run assumes for a store at --endpoints that doesn't report one. It is
// etcd's default.
const DefaultQuota = 2 << 30

// SpaceReporter may be implemented by a Client. A run at --endpoints uses at most half of the space that is free when
// it starts. Without a SpaceReporter it assumes an empty store with DefaultQuota that keeps overwritten values.
type SpaceReporter interface {
	// Space is called before the first write, between the phases of a run, and after the run has deleted its keys.
	// If the nodes differ, it reports the one with the least free space. After an error, the run goes on as if there
	// were no SpaceReporter, and says so.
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
	// LogSize is the number of bytes by which a store that OverwritesInPlace may still grow because it keeps a log of
	// recent writes.
	LogSize int64
	// Amplification is the most bytes that the store needs for each byte of a key or value; 0 means 2. The run adds
	// 256 bytes to each put, for metadata and for the record of the key's deletion.
	Amplification float64
	// Advice tells the store's owner how to reclaim the space that remains in use after the run has deleted its
	// keys, such as "run `etcdctl compact REVISION` and `etcdctl defrag`". It is printed after "To free it, ".
	Advice string
}

// PutSize returns the most bytes that a put of a key and value of this total size takes in the store.
func (s Space) PutSize(bytes int) int64 {
	const metadata = 256
	return int64(cmp.Or(s.Amplification, 2)*float64(bytes)) + metadata
}

// ReadSpace asks a target that has been opened for its space.
func ReadSpace(ctx context.Context, on load.Target) (Space, error) {
	var reporter any = on
	if t, ok := on.(*systemTarget); ok {
		reporter = t.client
	}
	if r, ok := reporter.(SpaceReporter); ok {
		return r.Space(ctx)
	}
	return Space{}, errors.New("its client has no method Space")
}

// Space implements SpaceReporter. It asks the nodes at the endpoints.
func (t *raftkv) Space(ctx context.Context) (Space, error) {
	var tightest Space
	var failure error
	for _, endpoint := range t.options.Endpoints {
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		st, err := t.client.Status(attempt, endpoint, false)
		cancel()
		if err != nil {
			failure = err
			continue
		}
		s := spaceOf(st)
		if tightest.Amplification == 0 || s.Quota-s.Used < tightest.Quota-tightest.Used {
			tightest = s
		}
	}
	if tightest.Amplification == 0 {
		return Space{}, failure
	}
	return tightest, nil
}

// spaceOf returns the space of a raftkv node in bytes of memory. If the disk would be full first, it lowers the quota.
func spaceOf(st *clusterv1.StatusResponse) Space {
	const (
		inMemory = 1.25 // the allocator rounds sizes up
		onDisk   = 4    // two snapshots, a WAL as large as one of them, and the reserve for the next
	)
	gauge := func(name string) int64 { return int64(st.GetCounters()[name]) }
	size := func(name string) int64 {
		value, _ := setting.ParseSize(st.GetConfig()[name]) // 0 if the node lacks the setting
		return int64(value)
	}
	asMemory := func(disk int64) int64 { return int64(float64(disk) * inMemory / onDisk) }
	s := Space{
		Used:              gauge("memory_live_bytes"),
		Quota:             gauge("memory_max_live_bytes"),
		OverwritesInPlace: true,
		LogSize:           max(0, size("log-retention")-int64(st.GetLogBytes())),
		Amplification:     inMemory,
	}
	if _, hasDisk := st.GetCounters()["disk_free_bytes"]; hasDisk {
		free := asMemory(max(0, gauge("disk_free_bytes")-gauge("disk_reserve_bytes")))
		s.Quota = min(cmp.Or(s.Quota, DefaultQuota), max(1, s.Used+free))
		s.LogSize = max(s.LogSize, asMemory(size("snapshot-threshold-size")))
	}
	return s
}

// fullMemory returns an error if a raftkv node rejects writes for lack of memory, by its status.
func fullMemory(st *clusterv1.StatusResponse) error {
	live := st.GetCounters()["memory_live_bytes"]
	limit := st.GetCounters()["memory_max_live_bytes"]
	if live <= limit {
		return nil
	}
	return fmt.Errorf("memory is full: node %d has %d MiB in use, and writes stop at %d MiB: "+
		"use fewer keys or smaller values, or raise memory-limit", st.GetNodeId(), live>>20, limit>>20)
}
