package node

import (
	"context"
	"fmt"
	"time"

	"raftlab/kv/internal/replica"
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

// checkCapacity returns an error that wraps replica.ErrFull if the node must reject writes for lack
// of disk space or memory. inFlightBytes is the size of the writes in flight.
func (n *Node) checkCapacity(inFlightBytes int64) error {
	if n.disk == nil {
		return n.memory.Check()
	}
	if free, reserve := n.disk.Space(); free-inFlightBytes < reserve || n.disk.Stalled() {
		return diskFullError(n.cfg.DataDir, free, reserve+inFlightBytes)
	}
	if err := n.quorumDiskErr.Load(); err != nil {
		return *err
	}
	return n.memory.Check()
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

// watchDiskSpace monitors this node's free disk space and, on the leader, that of the other voters.
// It runs until the node stops.
func (n *Node) watchDiskSpace() {
	var lastSnapshot, lastPoll time.Time
	n.runPeriodically(time.Second, func() {
		lowOnSpace := n.disk.CheckSpace()
		if lowOnSpace && time.Since(lastSnapshot) >= lowSpaceSnapshotInterval && n.replica.SaveSnapshot() {
			lastSnapshot = time.Now()
		}

		if !n.isLeader() {
			n.quorumDiskErr.Store(nil)
		} else if n.checkCapacity(0) != nil || time.Since(lastPoll) >= voterDiskPollInterval {
			n.pollVoterDisks()
			lastPoll = time.Now()
		}
	})
}

// pollVoterDisks asks the voters for their free disk space. If those with enough space don't form a
// quorum, the leader has to reject writes. Otherwise the WALs of the others would fill up, and then
// not even deletes could commit. If the leader's own disk is full, it transfers leadership to a
// voter that has at least twice as much free space.
func (n *Node) pollVoterDisks() {
	free, reserve := n.disk.Space()
	membership := n.replica.Membership()
	var (
		fullVoters    int
		peerErr       error
		successor     uint64
		successorFree = 2*free + minSuccessorFreeBytes
	)
	for _, id := range membership.GetVoters() {
		if id == n.ID() {
			if free < reserve {
				fullVoters++
			}
			continue
		}
		ctx, cancel := context.WithTimeout(n.ctx, membershipCheckInterval)
		status, err := n.fetchNodeStatus(ctx, id, membership.Member(id).GetAddress())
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
		n.quorumDiskErr.Store(nil)
	} else {
		n.quorumDiskErr.Store(&peerErr)
	}

	ownDiskFull := free < reserve || n.disk.Stalled()
	if successor == 0 || !ownDiskFull {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, memberRPCTimeout)
	defer cancel()
	if _, err := n.replica.TransferLeadership(ctx, successor); err == nil {
		n.log.Warn("transferred leadership because the disk is full", "to", successor, "free_bytes", free)
	}
}
