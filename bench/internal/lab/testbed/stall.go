package testbed

import (
	"context"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/timer"
	"raftlab/kv/setting"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	"raftlab/transport"
)

// This file recognizes replication that has stopped at the message-size limit. A stall looks like
// a slow cluster to the clients, so the evidence comes from the leader's counters and not from a
// timeout.

const (
	// StallPollInterval is how often the leader is asked for its counters. Raft retries an append
	// with every heartbeat, so two polls are enough with the default tick.
	StallPollInterval = 250 * time.Millisecond
	// minDroppedRetries is the number of appends that the leader must drop, without any progress of
	// the follower, to show that retrying does not help.
	minDroppedRetries = 2
)

// StallError says that replication to a node has stopped at its receive limit.
type StallError struct {
	// Node is the ID of the node.
	Node uint64
	// Limit is its receive limit in bytes.
	Limit uint64
	// AppendSize is a value of append-size that avoids the stall, or 0 if a single entry may exceed Limit.
	AppendSize uint64
}

// Error implements error.
func (e *StallError) Error() string {
	remedies := "raise that limit or use chunking=fragment"
	if e.AppendSize > 0 {
		remedies = fmt.Sprintf("set append-size=%s, raise that limit, or use chunking=fragment", setting.Size(e.AppendSize))
	}
	return fmt.Sprintf("replication stalls: the appends to node %d exceed max-message-size=%s; %s",
		e.Node, setting.Size(e.Limit), remedies)
}

// fittingAppendSize returns [StallError.AppendSize] for a leader with the given settings. A leader
// accepts no entry above its own limit, but its log may have some above a lower one.
func fittingAppendSize(leaderConfig map[string]string, limit uint64) uint64 {
	ownLimit, isKnown := param.MaxMessageSize.Lookup(leaderConfig)
	if !isKnown || limit < uint64(ownLimit) {
		return 0
	}
	return uint64(transport.FittingAppendSize(transport.MaxFrameSize(param.Compression.Of(leaderConfig), int(limit))))
}

// CancelOnStall calls cancel with a permanent *StallError if replication stalls before ctx is done.
// With needsAllPeers, a single blocked follower is a stall. It returns at once and watches in the
// background. It requires IsInstrumented.
func (b *Testbed) CancelOnStall(ctx context.Context, cancel context.CancelCauseFunc, needsAllPeers bool) {
	detector := stallDetector{needsAllPeers: needsAllPeers}
	go func() {
		var leader *cluster.Node
		for timer.Sleep(ctx, StallPollInterval) == nil {
			if leader == nil {
				leader, _ = b.Nodes.Leader(ctx) // nil only if ctx is done
				if leader == nil {
					return
				}
			}
			st, err := b.Nodes.Status(ctx, leader)
			if err != nil || st.GetRole() != clusterv1.Role_ROLE_LEADER {
				leader = nil
			} else if stall := detector.observe(st); stall != nil {
				cancel(load.Permanent(stall))
				return
			}
		}
	}()
}

// stallDetector finds a stall in successive statuses of the leader.
type stallDetector struct {
	// needsAllPeers makes a single blocked peer a stall. Otherwise, the cluster stalls only if it has
	// no quorum without the blocked peers.
	needsAllPeers bool

	term  uint64
	peers map[uint64]peerMark // by node ID
}

// peerMark is the state of a peer when it was first seen at its current position in the log.
type peerMark struct {
	match   uint64
	dropped uint64
}

// observe takes the next status of a leader and returns the stall that it proves, or nil.
func (d *stallDetector) observe(st *clusterv1.StatusResponse) *StallError {
	if d.peers == nil || st.GetTerm() != d.term { // another leader has other counters
		d.term = st.GetTerm()
		d.peers = map[uint64]peerMark{}
	}

	voters := st.GetMembership().GetVoters()
	available := len(voters)
	var stall *StallError
	for _, progress := range st.GetProgress() {
		id := progress.GetId()
		counters := PeerCounters(st, id)
		now := peerMark{match: progress.GetMatchIndex(), dropped: counters["messages_dropped_too_large"]}
		mark, known := d.peers[id]
		switch {
		case !known, now.match != mark.match, progress.GetPendingSnapshotIndex() != 0:
			d.peers[id] = now
		case now.dropped >= mark.dropped+minDroppedRetries:
			limit := counters["receive_limit_bytes"]
			stall = &StallError{Node: id, Limit: limit, AppendSize: fittingAppendSize(st.GetConfig(), limit)}
			if slices.Contains(voters, id) {
				available--
			}
		}
	}
	if hasQuorum := 2*available > len(voters); hasQuorum && !d.needsAllPeers {
		return nil
	}
	return stall
}

// PeerCounters returns a node's counters for one of its peers, or nil if it does not know that peer.
func PeerCounters(st *clusterv1.StatusResponse, id uint64) map[string]uint64 {
	for _, peer := range st.GetTransport() {
		if peer.GetId() == id {
			return peer.GetCounters()
		}
	}
	return nil
}
