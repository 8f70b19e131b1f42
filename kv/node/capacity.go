package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/time/rate"

	"raftlab/kv"
	"raftlab/kv/internal/memlimit"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage"
)

// A shortage is what a node lacks when it rejects writes.
type shortage int

const (
	noShortage shortage = iota
	diskShortage
	memoryShortage
	quorumShortage // of voters that have room
	shortageKinds  // the number of the values above
)

// capacityCounters counts the rejections of a [capacityMonitor]. Each attempt of a client counts.
type capacityCounters struct {
	Disk   uint64 `counter:"disk_space_reached" usage:"requests that the leader rejected because its disk was full"`
	Memory uint64 `counter:"memory_limit_reached" usage:"requests that the leader rejected because its live heap was too close to memory-limit"`
	Quorum uint64 `counter:"quorum_capacity_reached" usage:"requests that the leader rejected because another voter was full, and no quorum was known to have room"`
}

// capacityMonitor decides whether the node has the disk space and the memory to accept writes. It
// is safe for concurrent use.
type capacityMonitor struct {
	log     *slog.Logger
	memory  *memlimit.Guard
	disk    *storage.Disk // nil unless storage=wal
	dataDir string
	store   *kv.Store
	member  *localMember
	replica *replica.Replica
	dialer  *nodeDialer

	leaderChanged chan struct{} // capacity 1; wakes watchVoters
	// quorumErr is set on the leader while a voter is full and no quorum is known to have room.
	quorumErr atomic.Pointer[error]

	rejections [shortageKinds]struct {
		count atomic.Uint64
		log   rate.Sometimes
	}
}

// admit is [capacityMonitor.check] for writes that have arrived. It counts and logs their rejection,
// unless this node is not the leader, and so passes them on.
func (c *capacityMonitor) admit(inFlightBytes int64) error {
	lacking, err := c.check(inFlightBytes)
	if err != nil && c.member.IsLeader() {
		rejections := &c.rejections[lacking]
		rejections.count.Add(1)
		rejections.log.Do(func() { c.log.Warn("rejecting writes", "reason", err) })
	}
	return err
}

func (c *capacityMonitor) counters() capacityCounters {
	return capacityCounters{
		Disk:   c.rejections[diskShortage].count.Load(),
		Memory: c.rejections[memoryShortage].count.Load(),
		Quorum: c.rejections[quorumShortage].count.Load(),
	}
}

// check returns an error that wraps replica.ErrFull if the node must reject writes for lack
// of disk space or memory. inFlightBytes is the size of the writes in flight.
func (c *capacityMonitor) check(inFlightBytes int64) (shortage, error) {
	if c.disk != nil {
		if err := checkDisk(c.dataDir, c.disk.Space(), c.disk.Stalled(), inFlightBytes); err != nil {
			return diskShortage, err
		}
	}
	if err := c.checkMemory(); err != nil {
		return memoryShortage, err
	}
	// A former leader must not report the other voters' lack of room to its successor as its own.
	if err := c.quorumErr.Load(); err != nil && c.member.IsLeader() {
		return quorumShortage, *err
	}
	return noShortage, nil
}

// waitForRoom returns once the node no longer rejects writes, or ctx is done.
func (c *capacityMonitor) waitForRoom(ctx context.Context) {
	for ctx.Err() == nil {
		var diskMeasured <-chan struct{}
		if c.disk != nil {
			diskMeasured = c.disk.NextMeasurement() // first, so that none is missed
		}
		if _, err := c.check(0); err == nil {
			return
		}
		select {
		case <-diskMeasured:
		case <-time.After(memoryCheckInterval):
		case <-ctx.Done():
		}
	}
}

// checkDisk is the part of [capacityMonitor.check] that concerns the data directory dir.
func checkDisk(dir string, space storage.Space, stalled bool, inFlightBytes int64) error {
	if space.Free-inFlightBytes < space.Reserve() {
		// Rounding up keeps the total above the free space.
		snapshot, deletes, writes := toMiB(space.NextSnapshot), toMiB(space.Margin), toMiB(inFlightBytes+space.Unapplied)
		return fmt.Errorf("the disk is %w: %s has %d MiB free, but %d MiB is reserved (%d MiB for the next snapshot, "+
			"%d MiB for deletes, and %d MiB for writes that have not been applied yet): delete keys or add disk space",
			replica.ErrFull, dir, space.Free>>20, snapshot+deletes+writes, snapshot, deletes, writes)
	}
	if stalled {
		return fmt.Errorf("the disk is %w: %s has %d MiB free, but a write to the WAL is waiting for space: "+
			"check the file system's quotas and free inodes", replica.ErrFull, dir, space.Free>>20)
	}
	return nil
}

// toMiB converts bytes to MiB, rounding up.
func toMiB(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

var errMakingRoom = errors.New("the node is truncating its WAL to make room for the snapshot: " +
	"if this lasts, check its disk")

// admitSnapshot makes room on the disk for the snapshot that a MsgSnap offers, and returns an error until
// it fits. The leader shows that error in its status, and repeats the offer.
//
// The reserve covers only this node's own store, which the leader's may have outgrown. The WAL can't
// simply be deleted, because it holds acknowledged entries and the transfer may never finish. So the node
// replaces it with a snapshot of its own.
func (c *capacityMonitor) admitSnapshot(m *raftpb.Message) error {
	if c.disk == nil {
		return nil
	}
	size := replica.AnnouncedSize(m)
	hasUnsaved := c.replica.HasUnsavedEntries() // first, so that MakeRoom sees a snapshot that was just saved
	missing := c.disk.MakeRoom(size)
	switch {
	case missing == 0:
		return nil
	case hasUnsaved && c.disk.MakeRoom(c.store.Size()) == 0:
		c.replica.SaveSnapshot()
		return errMakingRoom
	}
	return fmt.Errorf("the disk is %w: %s needs another %d MiB for the leader's snapshot of %d MiB: "+
		"add disk space or delete keys", replica.ErrFull, c.dataDir, toMiB(missing), toMiB(size))
}

// watchMemory responds to memory pressure until ctx is done.
func (c *capacityMonitor) watchMemory(ctx context.Context) {
	runPeriodically(ctx, memoryCheckInterval, c.memory.Tick)
}

// watchDiskSpace measures this node's free disk space until ctx is done. That reveals what other
// programs do to it. The node's own writes cause measurements of their own.
func (c *capacityMonitor) watchDiskSpace(ctx context.Context) {
	runPeriodically(ctx, time.Second, func() { c.disk.CheckSpace() })
}
