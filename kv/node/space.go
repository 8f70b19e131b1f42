package node

import (
	"context"
	"fmt"
	"time"

	"raftlab/kv/internal/replica"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

const (
	// disksInterval is the longest time between the leader's questions for space.
	disksInterval = 2 * time.Second
	// heirRoom is the least free space of a node that takes over from one with a full disk.
	heirRoom = 1 << 20
)

// full returns the reason for refusing writes, given the bytes of writes under way.
func (n *Node) full(bytes int64) error {
	if n.disk == nil {
		return memoryFull()
	}
	if free, reserve := n.disk.Space(); free-bytes < reserve || n.disk.Stalled() {
		return diskFull(n.cfg.DataDir, free, reserve+bytes)
	}
	if err := n.othersFull.Load(); err != nil {
		return *err
	}
	return memoryFull()
}

func diskFull(where string, free, reserve int64) error {
	return fmt.Errorf("the disk is %w: %s has %d MiB free, and writes stop at %d MiB, "+
		"the room for deletes and a snapshot: delete keys, or free space there",
		replica.ErrFull, where, free>>20, reserve>>20)
}

// CheckDiskSpace returns an error if the disk of a node is full, by its status.
func CheckDiskSpace(st *clusterv1.StatusResponse) error {
	free, reserve := int64(st.GetCounters()["disk_free_bytes"]), int64(st.GetCounters()["disk_reserve_bytes"])
	if free >= reserve {
		return nil
	}
	return diskFull(fmt.Sprintf("node %d", st.GetNodeId()), free, reserve)
}

// watchDisk looks after the disk while the node runs. While space is scarce, it saves a
// snapshot from time to time, so that deletes free space soon.
func (n *Node) watchDisk() {
	var saved, asked time.Time
	n.every(time.Second, func() {
		if n.disk.CheckSpace() && time.Since(saved) >= fullInterval && n.replica.SaveSnapshot() {
			saved = time.Now()
		}
		if n.replica.Leader() != n.ID() {
			n.othersFull.Store(nil)
		} else if n.full(0) != nil || time.Since(asked) >= disksInterval {
			n.askDisks()
			asked = time.Now()
		}
	})
}

// askDisks asks the voters for their free space. If a majority has too little, the leader must
// refuse writes: their journals would stop, and then even deletes. If this node is full, a
// voter with at least twice as much free space becomes the leader.
func (n *Node) askDisks() {
	free, reserve := n.disk.Space()
	m := n.replica.Membership()
	heir, most := uint64(0), 2*free+heirRoom
	fullNodes, problem := 0, error(nil)
	for _, id := range m.GetVoters() {
		if id == n.ID() {
			if free < reserve {
				fullNodes++
			}
			continue
		}
		ctx, cancel := context.WithTimeout(n.life, membershipCheckInterval)
		st, err := askNode(ctx, n, id, m.Member(id).GetAddress(), clusterv1.ClusterClient.Status,
			&clusterv1.StatusRequest{})
		cancel()
		if err != nil {
			continue
		}
		if err := CheckDiskSpace(st); err != nil {
			fullNodes++
			problem = err
		}
		if theirs := int64(st.GetCounters()["disk_free_bytes"]); theirs > most {
			heir, most = id, theirs
		}
	}
	others := &problem
	if problem == nil || 2*fullNodes < len(m.GetVoters()) {
		others = nil
	}
	n.othersFull.Store(others)
	if heir == 0 || free >= reserve && !n.disk.Stalled() {
		return
	}
	ctx, cancel := context.WithTimeout(n.life, memberTimeout)
	defer cancel()
	if _, err := n.replica.TransferLeadership(ctx, heir); err == nil {
		n.log.Warn("the disk is full: handed over leadership", "to", heir, "free_bytes", free)
	}
}
