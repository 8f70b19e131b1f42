package node

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"raftlab/kv/internal/memlimit"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

const (
	// voterDiskPollInterval is how often the leader asks the voters for their free disk space, as long
	// as it is accepting writes. Otherwise it asks every second.
	voterDiskPollInterval = 2 * time.Second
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
	member  *localMember
	replica *replica.Replica
	dialer  *nodeDialer

	// quorumDiskErr is set on the leader while too few voters have disk space to form a quorum.
	quorumDiskErr atomic.Pointer[error]
}

// check returns an error that wraps replica.ErrFull if the node must reject writes for lack
// of disk space or memory. inFlightBytes is the size of the writes in flight.
func (c *capacityMonitor) check(inFlightBytes int64) error {
	if c.disk == nil {
		return c.checkMemory()
	}
	if free, reserve := c.disk.Space(); free-inFlightBytes < reserve || c.disk.Stalled() {
		return diskFullError(c.dataDir, free, reserve+inFlightBytes)
	}
	if err := c.quorumDiskErr.Load(); err != nil {
		return *err
	}
	return c.checkMemory()
}

func diskFullError(location string, free, reserve int64) error {
	return fmt.Errorf("the disk is %w: %s has %d MiB free, and writes are rejected below %d MiB, "+
		"which is reserved for deletes and a snapshot: delete keys or free up disk space",
		replica.ErrFull, location, free>>20, reserve>>20)
}

// checkDiskSpace returns an error if a node's status shows that its disk is too full to accept
// writes. It returns nil for a node with storage=memory.
func checkDiskSpace(status *clusterv1.StatusResponse) error {
	free := freeDiskBytes(status)
	reserve := int64(status.GetCounters()["disk_reserve_bytes"])
	if free >= reserve {
		return nil
	}
	return diskFullError(fmt.Sprintf("node %d", status.GetNodeId()), free, reserve)
}

func freeDiskBytes(status *clusterv1.StatusResponse) int64 {
	return int64(status.GetCounters()["disk_free_bytes"])
}

// watchMemory responds to memory pressure until ctx is done.
func (c *capacityMonitor) watchMemory(ctx context.Context) {
	runPeriodically(ctx, memoryCheckInterval, c.memory.Tick)
}

// watchDiskSpace monitors this node's free disk space and, on the leader, that of the other voters.
// It runs until ctx is done.
func (c *capacityMonitor) watchDiskSpace(ctx context.Context) {
	var lastSnapshot, lastPoll time.Time
	runPeriodically(ctx, time.Second, func() {
		lowOnSpace := c.disk.CheckSpace()
		if lowOnSpace && time.Since(lastSnapshot) >= lowSpaceSnapshotInterval && c.replica.SaveSnapshot() {
			lastSnapshot = time.Now()
		}

		if !c.member.IsLeader() {
			c.quorumDiskErr.Store(nil)
		} else if c.check(0) != nil || time.Since(lastPoll) >= voterDiskPollInterval {
			c.pollVoterDisks(ctx)
			lastPoll = time.Now()
		}
	})
}

// pollVoterDisks asks the voters for their free disk space. If those with enough space don't form a
// quorum, the leader has to reject writes. Otherwise the WALs of the others would fill up, and then
// not even deletes could commit. If the leader's own disk is full, it transfers leadership to a
// voter that has at least twice as much free space.
func (c *capacityMonitor) pollVoterDisks(ctx context.Context) {
	free, reserve := c.disk.Space()
	membership := c.replica.Membership()
	var (
		fullVoters    int
		peerErr       error
		successor     uint64
		successorFree = 2*free + minSuccessorFreeBytes
	)
	for _, id := range membership.GetVoters() {
		if id == c.member.id() {
			if free < reserve {
				fullVoters++
			}
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, membershipCheckInterval)
		status, err := c.dialer.status(ctx, id, membership.Member(id).GetAddress())
		cancel()
		if err != nil {
			continue
		}
		if err := checkDiskSpace(status); err != nil {
			fullVoters++
			peerErr = err
		}
		if peerFree := freeDiskBytes(status); peerFree > successorFree {
			successor = id
			successorFree = peerFree
		}
	}

	quorumHasSpace := 2*fullVoters < len(membership.GetVoters())
	if peerErr == nil || quorumHasSpace {
		c.quorumDiskErr.Store(nil)
	} else {
		c.quorumDiskErr.Store(&peerErr)
	}

	ownDiskFull := free < reserve || c.disk.Stalled()
	if successor == 0 || !ownDiskFull {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, memberRPCTimeout)
	defer cancel()
	if _, err := c.replica.TransferLeadership(ctx, successor); err == nil {
		c.log.Warn("transferred leadership because the disk is full", "to", successor, "free_bytes", free)
	}
}
