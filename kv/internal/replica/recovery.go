package replica

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
)

// Bounds of the exponential backoff after a snapshot transfer has been abandoned. Under the same
// load, the next transfer is likely to end in the same way.
const (
	minRecoveryBackoff = 5 * time.Second
	maxRecoveryBackoff = 30 * time.Second
)

// recoveries is the state with which a leader that is short of memory puts the majority's writes
// before the recovery of the other nodes.
type recoveries struct {
	backoffs map[uint64]recoveryBackoff // by node ID, until the node has caught up

	// The last two samples of the applied index, which is sampled once per election timeout.
	recentApplied  uint64
	earlierApplied uint64
}

// recoveryBackoff postpones the next snapshot for a follower. Raft sends neither entries nor another
// snapshot until it is told that the last one has failed, so the backoff delays that report.
type recoveryBackoff struct {
	delay     time.Duration
	retryTick uint64 // 0 once Raft has been told
}

func (r *recoveries) isBackingOff(id uint64) bool { return r.backoffs[id].retryTick > 0 }

// isCaughtUp reports whether a follower has recovered. Under load, the last index is out of its reach, so
// it has an election timeout to reach each sample of the applied index.
func (c *core) isCaughtUp(p Progress) bool { return p.hasReached(c.recoveries.recentApplied) }

// Abandoned is the result of AbandonRecoveries.
type Abandoned struct {
	// Released reports whether anything was given up.
	Released bool
	// Peers are the nodes whose snapshot transfers and queued appends the caller must cancel. Until
	// then, the transport keeps them in memory.
	Peers []uint64
}

// AbandonRecoveries gives up the snapshots and the entries that lagging followers need, where that
// may free the given number of bytes. Those followers later start over with a new snapshot. revision
// is the store's current revision.
//
// It gives up nothing while the leader needs a lagging follower for its quorum, because no write can
// commit until that follower has recovered.
func (r *Replica) AbandonRecoveries(ctx context.Context, bytes int64, revision uint64) Abandoned {
	abandoned, _ := callCore(ctx, r, func(c *core, reply func(Abandoned, error)) {
		reply(c.AbandonRecoveries(bytes, revision), nil)
	}, nil)
	return abandoned
}

// AbandonRecoveries implements Replica.AbandonRecoveries.
func (c *core) AbandonRecoveries(bytes int64, revision uint64) Abandoned {
	if c.role == raft.StateLeader && !c.isQuorumUpToDate() {
		return Abandoned{}
	}

	// The appends that are queued for a slow follower keep more in memory than the log's size shows,
	// including entries that the log has discarded. A follower that is less than an election timeout
	// behind is about to receive its appends, which saves it a snapshot.
	var peers []uint64
	c.visitProgress(func(p Progress) {
		if p.ID != c.cfg.ID && p.Replicating && p.Match < c.recoveries.earlierApplied {
			peers = append(peers, p.ID)
		}
	})

	discardLog := len(peers) > 0 || int64(c.logBytes()) >= bytes
	c.snapshots.updateTransfers()
	for id, t := range c.snapshots.transfers {
		// The snapshot of a store that has not changed takes no memory of its own, so a follower can
		// still recover from a leader that is full.
		if t.view != nil && t.index < c.applied && (t.view.State().Revision < revision || discardLog) {
			c.snapshots.abandonTransfer(id)
			peers = append(peers, id)
		}
	}
	c.visitProgress(func(p Progress) {
		if slices.Contains(peers, p.ID) && p.PendingSnapshot > 0 {
			c.backOffRecovery(p.ID)
		}
	})

	released := c.ReleaseUnneededLog()
	if discardLog {
		released = c.releaseEntries(noLimit) || released
	}
	return Abandoned{Released: released || len(peers) > 0, Peers: peers}
}

// isQuorumUpToDate reports whether the live voters that have acknowledged all applied entries form a quorum.
// The leader need not be one of them; see earlyApply.
func (c *core) isQuorumUpToDate() bool {
	upToDate := make(map[uint64]bool)
	c.visitProgress(func(p Progress) { upToDate[p.ID] = p.RecentActive && p.Match >= c.applied })
	return c.hasQuorumOf(func(id uint64) bool { return upToDate[id] })
}

// backOffRecovery postpones the next snapshot for a follower whose transfer has been abandoned.
func (c *core) backOffRecovery(id uint64) {
	delay := min(max(minRecoveryBackoff, 2*c.recoveries.backoffs[id].delay), maxRecoveryBackoff)
	c.recoveries.backoffs[id] = recoveryBackoff{delay: delay, retryTick: c.ticks + max(1, uint64(delay/c.cfg.Tick))}
	c.compactedPast[id] = problemLogReleased
	c.cfg.Logger.Warn("canceled a snapshot transfer to free memory for writes", "peer", id, "retry_in", delay)
}

// tickRecoveries ends the backoffs that have expired. It ends all of them if nothing has been applied
// for an election timeout: either the load has ended, or the quorum now needs one of those followers.
func (c *core) tickRecoveries() {
	r := &c.recoveries
	isIdle := false
	if c.ticks%uint64(c.cfg.ElectionTicks) == 0 {
		isIdle = c.applied == r.recentApplied
		r.earlierApplied = r.recentApplied
		r.recentApplied = c.applied
	}
	for id, backoff := range r.backoffs {
		if r.isBackingOff(id) && (isIdle || c.ticks >= backoff.retryTick) {
			r.backoffs[id] = recoveryBackoff{delay: backoff.delay}
			c.rn.ReportSnapshot(id, raft.SnapshotFailure)
		}
	}
}
