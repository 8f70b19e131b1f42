package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"raftlab/kv/internal/replica"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// voterPollInterval is how often the leader asks the voters whether they have room, and how long it
	// waits for their responses. While it rejects writes, it asks twice as often.
	voterPollInterval = 2 * time.Second
	// minSuccessorFreeBytes is the minimum free space of a node that takes over from a leader whose
	// disk is full.
	minSuccessorFreeBytes = 1 << 20
)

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
	for ctx.Err() == nil {
		if c.member.IsLeader() {
			c.pollVoters(ctx, voters)
			continue
		}
		clear(voters)
		c.quorumErr.Store(nil)
		select {
		case <-c.leaderChanged:
		case <-ctx.Done():
		}
	}
}

// pollVoters asks the other voters for their capacity, and returns when it is time to ask again. It acts
// on each response as it arrives, so that an unreachable voter delays nothing. A voter that is full gets
// a second request, to which it responds as soon as it has room.
func (c *capacityMonitor) pollVoters(ctx context.Context, voters voterCapacities) {
	start := time.Now()
	membership := c.replica.Membership()
	ids := slices.Concat(membership.GetVoters(), membership.GetVotersOutgoing())
	maps.DeleteFunc(voters, func(id uint64, _ voterCapacity) bool { return !slices.Contains(ids, id) })

	var mu sync.Mutex // guards voters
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

	var polls, waits sync.WaitGroup
	defer waits.Wait()
	pollCtx, cancel := context.WithTimeout(ctx, voterPollInterval)
	defer cancel()
	for _, member := range membership.GetNodes() {
		id := member.GetId()
		if id == c.member.id() || !slices.Contains(ids, id) {
			continue
		}
		polls.Go(func() {
			status, _ := c.dialer.status(pollCtx, id, member.GetAddress(), &clusterv1.StatusRequest{}) // nil after any error
			record(id, status)
			if status.GetWriteRejection() == "" {
				return
			}
			waits.Go(func() {
				req := &clusterv1.StatusRequest{WaitForRoom: true}
				if status, err := c.dialer.status(pollCtx, id, member.GetAddress(), req); err == nil {
					record(id, status)
				}
			})
		})
	}
	polls.Wait()

	mu.Lock()
	polled := maps.Clone(voters)
	mu.Unlock()
	c.transferIfDiskIsFull(ctx, polled)

	interval := voterPollInterval
	if _, err := c.check(0); err != nil {
		interval /= 2
	}
	select {
	case <-time.After(interval - time.Since(start)):
	case <-c.leaderChanged:
	case <-ctx.Done():
	}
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
