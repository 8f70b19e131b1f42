package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// stalledAppend is the latency of a WAL append at which a disk counts as stalled, and not just slow.
// That includes a disk without any free space, because an append waits for space.
const stalledAppend = time.Second

// checkHealth returns an error if the nodes belong to several clusters, if there is no leader, or if a
// voter cannot replicate or could not be checked. st is the leader's status if the leader responded.
func checkHealth(st *clusterv1.StatusResponse, running statuses, problems []problem) error {
	if hasOtherCluster(problems) {
		return errors.New("the nodes belong to more than one cluster")
	}
	leader := running[st.GetLeaderId()]
	hasSteppedDown := leader != nil && leader.GetLeaderId() != st.GetLeaderId()
	if st.GetLeaderId() == 0 || hasSteppedDown {
		return errors.New("the cluster has no leader")
	}

	var faults []string
	for _, id := range allVoters(st) {
		if fault := voterFault(st, running[id], problems); fault != "" {
			faults = append(faults, fmt.Sprintf("node %d: %s", id, fault))
		}
	}
	if len(faults) > 0 {
		return fmt.Errorf("the cluster is degraded (%s): do not stop another node", strings.Join(faults, "; "))
	}
	return nil
}

// voterFault returns why a voter cannot replicate, or "" if it can. voter is nil if it did not respond.
// Lag alone is no fault, because a follower always lags under load.
func voterFault(leader, voter *clusterv1.StatusResponse, problems []problem) cause {
	if voter == nil {
		return causeUnreachable
	}
	progress := progressByID(leader)[voter.GetNodeId()]
	// The match index is too high for a node that has lost entries.
	replicated := min(progress.GetMatchIndex(), voter.GetLogLastIndex())

	stopsReplication := func(p problem) bool {
		switch p.cause {
		case causePeerRejects, causePeerInactive, causePeerWaits:
			return true
		case causeDiskSlow:
			return time.Duration(voter.GetCounters()["append_nanos"]) >= stalledAppend
		case causeRole: // a follower still reports a handover minutes later
			return progress == nil || replicated < leader.GetCommitIndex()
		case causePeerStalled: // a failed snapshot is still reported after another leader has sent one
			return progress == nil || replicated < leader.GetLogLastIndex()
		default:
			// Of the rest, only a broken link counts. A node that rejects clients still replicates, and a
			// rolling restart is the way to raise its limits.
			return p.peer != 0
		}
	}
	isFault := func(p problem) bool { return p.node == voter.GetNodeId() && stopsReplication(p) }
	if i := slices.IndexFunc(problems, isFault); i >= 0 {
		return problems[i].cause
	}
	if progress.GetPendingSnapshotIndex() != 0 {
		return causeNeedsSnapshot
	}
	return ""
}
