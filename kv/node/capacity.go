package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
	"raftlab/kv/internal/memlimit"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// voterPollInterval is how often the leader asks the voters whether they have room, and how long it
	// waits for their responses. While it rejects writes, it asks twice as often.
	voterPollInterval = 2 * time.Second
	// lowSpaceSnapshotInterval is how often a node that is low on disk space saves a snapshot, so that
	// deletes free space promptly.
	lowSpaceSnapshotInterval = 5 * time.Second
	// minSuccessorFreeBytes is the minimum free space of a node that takes over from a leader whose
	// disk is full.
	minSuccessorFreeBytes = 1 << 20
)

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
}

// check returns an error that wraps replica.ErrFull if the node must reject writes for lack
// of disk space or memory. inFlightBytes is the size of the writes in flight.
func (c *capacityMonitor) check(inFlightBytes int64) error {
	if c.disk != nil {
		if err := checkDisk(c.dataDir, c.disk.Space(), c.disk.Stalled(), inFlightBytes); err != nil {
			return err
		}
	}
	if err := c.checkMemory(); err != nil {
		return err
	}
	// A former leader must not report the other voters' lack of room to its successor as its own.
	if err := c.quorumErr.Load(); err != nil && c.member.IsLeader() {
		return *err
	}
	return nil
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
	size, isKnown := replica.AnnouncedSize(m)
	if !isKnown {
		size = math.MaxInt64 // make as much room as possible, and then try
	}
	hasUnsaved := c.replica.HasUnsavedEntries() // first, so that MakeRoom sees a snapshot that was just saved
	missing := c.disk.MakeRoom(size)
	switch {
	case missing == 0:
		return nil
	case hasUnsaved && c.disk.MakeRoom(c.store.Size()) == 0:
		c.replica.SaveSnapshot()
		return errMakingRoom
	case !isKnown:
		return nil
	}
	return fmt.Errorf("the disk is %w: %s needs another %d MiB for the leader's snapshot of %d MiB: "+
		"add disk space or delete keys", replica.ErrFull, c.dataDir, toMiB(missing), toMiB(size))
}

// watchMemory responds to memory pressure until ctx is done.
func (c *capacityMonitor) watchMemory(ctx context.Context) {
	runPeriodically(ctx, memoryCheckInterval, c.memory.Tick)
}

// watchDiskSpace monitors this node's free disk space until ctx is done.
func (c *capacityMonitor) watchDiskSpace(ctx context.Context) {
	var lastSnapshot time.Time
	runPeriodically(ctx, time.Second, func() {
		lowOnSpace := c.disk.CheckSpace()
		if lowOnSpace && time.Since(lastSnapshot) >= lowSpaceSnapshotInterval && c.replica.SaveSnapshot() {
			lastSnapshot = time.Now()
		}
	})
}

// onLeaderChange makes a new leader ask the voters at once, because it knows nothing about them yet.
func (c *capacityMonitor) onLeaderChange() {
	select {
	case c.leaderChanged <- struct{}{}:
	default:
	}
}

// watchVoters monitors the capacity of the other voters whenever this node leads, until ctx is done.
func (c *capacityMonitor) watchVoters(ctx context.Context) {
	voters := voterCapacities{}
	for {
		start := time.Now()
		var nextPoll <-chan time.Time
		if c.member.IsLeader() {
			c.pollVoters(ctx, voters)
			c.transferIfDiskIsFull(ctx, voters)
			interval := voterPollInterval
			if c.check(0) != nil {
				interval /= 2
			}
			nextPoll = time.After(interval - time.Since(start))
		} else {
			clear(voters)
			c.quorumErr.Store(nil)
		}

		select {
		case <-nextPoll:
		case <-c.leaderChanged:
		case <-ctx.Done():
			return
		}
	}
}

// pollVoters asks the other voters for their capacity. It acts on each response as it arrives, so
// that an unreachable voter delays nothing.
func (c *capacityMonitor) pollVoters(ctx context.Context, voters voterCapacities) {
	ctx, cancel := context.WithTimeout(ctx, voterPollInterval)
	defer cancel()
	membership := c.replica.Membership()
	var mu sync.Mutex
	record := func(id uint64, status *clusterv1.StatusResponse) {
		mu.Lock()
		defer mu.Unlock()
		voters.record(id, status)
		if err := voters.check(membership); err != nil {
			c.quorumErr.Store(&err)
		} else {
			c.quorumErr.Store(nil)
		}
	}
	record(c.member.id(), &clusterv1.StatusResponse{}) // check looks at the leader's own capacity first

	ids := slices.Concat(membership.GetVoters(), membership.GetVotersOutgoing())
	maps.DeleteFunc(voters, func(id uint64, _ voterCapacity) bool { return !slices.Contains(ids, id) })
	var polls sync.WaitGroup
	for _, member := range membership.GetNodes() {
		if id := member.GetId(); id != c.member.id() && slices.Contains(ids, id) {
			polls.Go(func() {
				status, _ := c.dialer.status(ctx, id, member.GetAddress()) // nil after any error
				record(id, status)
			})
		}
	}
	polls.Wait()
}

// transferIfDiskIsFull transfers leadership from a node whose disk is full to a voter that has at
// least twice as much free space.
func (c *capacityMonitor) transferIfDiskIsFull(ctx context.Context, voters voterCapacities) {
	if c.disk == nil {
		return
	}
	space := c.disk.Space()
	if space.Free >= space.Reserve() && !c.disk.Stalled() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, memberRPCTimeout)
	defer cancel()
	status, err := c.replica.Status(ctx)
	if err != nil {
		return
	}
	successor := voters.chooseSuccessor(status.Successors, 2*space.Free+minSuccessorFreeBytes)
	if successor == 0 {
		return
	}
	if err := c.replica.HandOver(ctx, successor); err == nil {
		c.log.Warn("transferred leadership because the disk is full", "to", successor, "free_bytes", space.Free)
	}
}

// voterCapacity is what the leader knows about a voter. The zero value means that it knows nothing.
type voterCapacity struct {
	responds      bool
	rejection     string // why it was full when it last responded, or ""
	freeDiskBytes int64  // 0 unless it responds
}

// voterCapacities holds the capacity of each voter by its ID.
type voterCapacities map[uint64]voterCapacity

// record takes a voter's status, or nil if it has not responded. Such a voter no longer counts as
// having room, but it still counts as full.
func (v voterCapacities) record(id uint64, status *clusterv1.StatusResponse) {
	if status == nil {
		v[id] = voterCapacity{rejection: v[id].rejection}
		return
	}
	v[id] = voterCapacity{
		responds:      true,
		rejection:     status.GetWriteRejection(),
		freeDiskBytes: int64(status.GetCounters()["disk_free_bytes"]),
	}
}

// chooseSuccessor returns the first of the candidates that accepts writes and has more than
// minFreeBytes of disk space. If all that have this much are full, it returns the one with the most
// space, and if there are none, 0.
func (v voterCapacities) chooseSuccessor(candidates []uint64, minFreeBytes int64) (successor uint64) {
	for _, id := range candidates {
		switch voter := v[id]; {
		case voter.freeDiskBytes <= minFreeBytes:
		case voter.rejection == "":
			return id
		case voter.freeDiskBytes > v[successor].freeDiskBytes:
			successor = id
		}
	}
	return successor
}

// check returns an error if a voter is known to be full and no quorum is known to have room. Further
// puts could then exhaust a voter that every commit needs, after which not even deletes would commit.
// A joint configuration needs a quorum in both of its halves.
func (v voterCapacities) check(membership *kvv1.Membership) error {
	return cmp.Or(v.checkQuorum(membership.GetVoters()), v.checkQuorum(membership.GetVotersOutgoing()))
}

func (v voterCapacities) checkQuorum(ids []uint64) error {
	var lacking []string
	var reason string
	for _, id := range ids {
		voter := v[id]
		if voter.rejection != "" && (reason == "" || voter.responds) {
			reason = fmt.Sprintf("on node %d, %s", id, voter.rejection)
		}
		if !voter.responds {
			lacking = append(lacking, fmt.Sprintf("node %d has not responded", id))
		} else if voter.rejection != "" {
			lacking = append(lacking, fmt.Sprintf("node %d is full", id))
		}
	}
	if reason == "" || 2*len(lacking) < len(ids) {
		return nil
	}
	return fmt.Errorf("the cluster is %w: no quorum is known to have room (%s); %s",
		replica.ErrFull, strings.Join(lacking, ", "), reason)
}
