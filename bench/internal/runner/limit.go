package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/timer"
	"raftlab/kv/setting"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	"raftlab/transport"
)

// This file recognizes the variants that break down at the message-size limit. A stall looks like a
// slow cluster to the clients, so the evidence comes from the leader's counters and not from a
// timeout.

const (
	// stallPollInterval is how often the leader is asked for its counters. Raft retries an append
	// with every heartbeat, so two polls are enough with the default tick.
	stallPollInterval = 250 * time.Millisecond
	// minDroppedRetries is the number of appends that the leader must drop, without any progress of
	// the follower, to show that retrying does not help.
	minDroppedRetries = 2
)

// stallError says that replication to a node has stopped at its receive limit.
type stallError struct {
	node  uint64
	limit uint64 // in bytes
}

// Error implements error.
func (e *stallError) Error() string {
	return fmt.Sprintf("replication stalls: the appends to node %d exceed max-message-size=%s; "+
		"raise that limit or use chunking=fragment", e.node, setting.Size(e.limit))
}

// limitOf returns the limit that explains the error of a trial, or nil.
func (b *testbed) limitOf(err error) *results.Limit {
	if stall, ok := errors.AsType[*stallError](err); ok {
		return &results.Limit{Kind: results.LimitStalls, Bytes: stall.limit}
	}
	if s := &b.variant.Settings; s.HasOversizedValues() && status.Code(err) == codes.InvalidArgument {
		return &results.Limit{Kind: results.LimitRejectsValues, Bytes: s.MaxValueSize()}
	}
	return nil
}

// isExpectedToBreak reports whether a variant will most likely run into a results.Limit. It only
// serves to estimate the duration of a run: such a variant is measured like any other.
func isExpectedToBreak(s *experiment.Settings) bool {
	// The writes of a closed loop are replicated in about two batches at a time.
	typicalAppend := float64(s.Load.Clients) * float64(s.MeanValueSize()) / 2
	isSaturated := s.Op == "put" && s.Load.Rate == 0
	stalls := s.Node.Chunking == transport.ChunkingNone && isSaturated && typicalAppend > float64(s.Node.MaxMessageSize)
	return stalls || s.HasOversizedValues()
}

// startsRaftkv reports whether the servers are raftkv nodes that run with the variant's settings.
func (b *testbed) startsRaftkv() bool {
	external := b.variant.Settings.Cluster.Topology == cluster.External
	return b.system != nil && b.system.RunsNodes && !external
}

// mayExceedLimit reports whether the leader can build a message that a follower does not accept.
func (b *testbed) mayExceedLimit() bool {
	return b.startsRaftkv() && b.variant.Settings.Node.Chunking != transport.ChunkingFragment
}

// endsAtStall reports whether a stall ends the variant. In a search for the highest rate it does not:
// there it only shows that one load is too high, and a lower one may work.
func (b *testbed) endsAtStall() bool { return b.mayExceedLimit() && b.runner.SLO == nil }

// cancelOnStall calls cancel with a permanent *stallError if replication stalls before ctx is done.
// It returns at once and watches in the background, but only if endsAtStall.
func (b *testbed) cancelOnStall(ctx context.Context, cancel context.CancelCauseFunc) {
	if !b.endsAtStall() {
		return
	}
	detector := stallDetector{needsAllPeers: b.runner.Experiment.Metric == results.MetricCatchUp}
	nodes := b.nodes
	go func() {
		var leader *cluster.Node
		for timer.Sleep(ctx, stallPollInterval) == nil {
			if leader == nil {
				leader, _ = nodes.Leader(ctx) // nil only if ctx is done
				if leader == nil {
					return
				}
			}
			st, err := nodes.Status(ctx, leader)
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
func (d *stallDetector) observe(st *clusterv1.StatusResponse) *stallError {
	if d.peers == nil || st.GetTerm() != d.term { // another leader has other counters
		d.term = st.GetTerm()
		d.peers = map[uint64]peerMark{}
	}

	voters := st.GetMembership().GetVoters()
	available := len(voters)
	var stall *stallError
	for _, progress := range st.GetProgress() {
		id := progress.GetId()
		counters := peerCounters(st, id)
		now := peerMark{match: progress.GetMatchIndex(), dropped: counters["messages_dropped_too_large"]}
		mark, known := d.peers[id]
		switch {
		case !known, now.match != mark.match, progress.GetPendingSnapshotIndex() != 0:
			d.peers[id] = now
		case now.dropped >= mark.dropped+minDroppedRetries:
			stall = &stallError{node: id, limit: counters["receive_limit_bytes"]}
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

// peerCounters returns a node's counters for one of its peers, or nil if it does not know that peer.
func peerCounters(st *clusterv1.StatusResponse, id uint64) map[string]uint64 {
	for _, peer := range st.GetTransport() {
		if peer.GetId() == id {
			return peer.GetCounters()
		}
	}
	return nil
}

// oversizedAppends returns the totals of all nodes at the end of the window, or nil if they do not
// apply or are unknown.
func (t *trial) oversizedAppends() *results.OversizedAppends {
	if !t.mayExceedLimit() || t.Counters == nil {
		return nil
	}
	var total results.OversizedAppends
	for _, counters := range t.after.counters {
		total.Dropped += counters[results.CounterDroppedTooLarge]
		if t.variant.Settings.Node.Chunking == transport.ChunkingReactive {
			total.Retried += counters[results.CounterRejectedTooLarge]
		}
	}
	return &total
}
