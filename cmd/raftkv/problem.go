package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"raftlab/kv/node"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	"raftlab/transport/auth"
)

// cause classifies a problem. Unlike the description, which holds numbers that change, it stays the
// same for as long as the problem lasts.
type cause string

const (
	causeFull              cause = "has no room for writes"
	causeInFlightLimit     cause = "too much memory in flight"
	causeAdmissionLimit    cause = "too many operations in flight"
	causeDiskSlow          cause = "disk is slow"
	causeRole              cause = "cannot follow or lead"
	causeCertificateExpiry cause = "certificate is expiring"
	causeCAExpiry          cause = "CA is expiring"
	causeOtherCluster      cause = "belongs to another cluster"
	causeUnreachable       cause = "unreachable from this host"
	causePeerRejects       cause = "rejects peer connections"
	causePeerInactive      cause = "unreachable from the leader"
	causePeerWaits         cause = "waits for its disk instead of responding"
	causePeerStalled       cause = "replication is stalled"
	causeNeedsSnapshot     cause = "waits for a snapshot"
)

// problem is something that is wrong with a node.
type problem struct {
	node        uint64
	peer        uint64 // the other end of a broken link, or 0
	cause       cause
	description string // names the node, says what is wrong and, if possible, what to do
}

// problemf returns a problem whose description starts with the node's ID.
func problemf(id uint64, c cause, format string, args ...any) problem {
	return problem{node: id, cause: c, description: fmt.Sprintf("node %d: ", id) + fmt.Sprintf(format, args...)}
}

// nodeProblems returns the problems that a node reports about itself.
func nodeProblems(st *clusterv1.StatusResponse) []problem {
	var problems []problem
	id := st.GetNodeId()
	counters := st.GetCounters()
	if reason := st.GetWriteRejection(); reason != "" {
		effect := "would reject writes as the leader"
		if st.GetRole() == clusterv1.Role_ROLE_LEADER {
			effect = "rejects all writes except deletes"
		}
		problems = append(problems, problemf(id, causeFull, "%s, because %s", effect, reason))
	}
	if counters["client_rejecting"] != 0 {
		problems = append(problems, problemf(id, causeInFlightLimit,
			"rejects some calls, because requests and responses in flight exceed their share of memory-limit: "+
				"make fewer calls at a time, check that clients read their responses, or raise memory-limit"))
	}
	if counters["admission_rejecting"] != 0 {
		problems = append(problems, problemf(id, causeAdmissionLimit,
			"rejects some calls, because the operations in flight are too many or exceed admission-bytes: "+
				"make fewer calls at a time, or raise admission-bytes if they are large"))
	}
	if latency := time.Duration(counters["append_nanos"]); latency >= node.SlowAppend {
		problems = append(problems, problemf(id, causeDiskSlow,
			"the disk is slow: a WAL append takes %v. Reduce the load on the disk, or replace the node",
			latency.Round(time.Millisecond)))
	}
	if st.GetProblem() != "" {
		problems = append(problems, problemf(id, causeRole, "%s", st.GetProblem()))
	}
	if expiresIn, usesTLS := counters["certificate_expires_in_nanos"]; usesTLS {
		// The certificate and the CA are separate problems, because they are renewed separately.
		const never = math.MaxInt64
		certificate := auth.Expiry{Certificate: time.Duration(expiresIn), CA: never}
		for _, warning := range certificate.Warnings() {
			problems = append(problems, problemf(id, causeCertificateExpiry, "%s", warning))
		}
		ca := auth.Expiry{Certificate: never, CA: time.Duration(counters["ca_expires_in_nanos"])}
		for _, warning := range ca.Warnings() {
			problems = append(problems, problemf(id, causeCAExpiry, "%s", warning))
		}
	}
	return problems
}

// brokenLinks returns a problem for each direction in which a link between running voters is broken.
// The leader can't know them all: a link between followers is idle until an election needs it.
func brokenLinks(voters []uint64, running statuses) []problem {
	var problems []problem
	for _, from := range voters {
		for _, peer := range running[from].GetTransport() {
			to := peer.GetId()
			// A link that is still being dialed has not failed yet, but can't carry an election either.
			isBroken := peer.GetCounters()["link_broken"] != 0 || peer.GetCounters()["connected"] == 0
			isRunningVoter := running[to] != nil && slices.Contains(voters, to)
			if isBroken && isRunningVoter {
				p := problemf(from, cause(fmt.Sprintf("its link to node %d is broken", to)),
					"its link to node %d at %s is broken: %s", to, peer.GetPeerAddress(),
					cmp.Or(peer.GetProblem(), "not connected yet"))
				p.peer = to
				problems = append(problems, p)
			}
		}
	}
	return problems
}

// peerProblems returns the problems that a node, normally the leader, has with its peers, followed by
// the broken links between all voters. running holds the members that responded to this command.
func peerProblems(st *clusterv1.StatusResponse, running statuses) []problem {
	var problems []problem
	voters := allVoters(st)
	links := brokenLinks(voters, running)
	progress := progressByID(st)
	for _, peer := range st.GetTransport() {
		id := peer.GetId()
		isNamed := slices.ContainsFunc(links, func(p problem) bool { return p.node == st.GetNodeId() && p.peer == id })
		if isNamed || slices.Contains(st.GetMembership().GetRemovedIds(), id) {
			continue
		}
		reported := peer.GetProblem()
		rejects := peer.GetCounters()["rejected"] != 0
		inactive := progress[id] != nil && !progress[id].GetRecentActive()
		switch {
		case inactive && !rejects && running[id].GetCounters()["raft_loop_waiting"] != 0:
			problems = append(problems, problemf(id, causePeerWaits,
				"does not respond to the leader, because raft-loop=%s waits for its disk", running[id].GetConfig()["raft-loop"]))
		case inactive && !rejects:
			advice := "Restart it, or replace it if its data is lost"
			if running[id] != nil {
				advice = "It is running, so check that the other nodes can reach " + peer.GetPeerAddress()
			}
			problems = append(problems, problemf(id, causePeerInactive, "%s. %s", cmp.Or(reported, "no response"), advice))
		case reported == "":
			// collectStatuses reports an unreachable leader.
			if running[id] == nil && slices.Contains(voters, id) && id != st.GetLeaderId() {
				problems = append(problems, problemf(id, causeUnreachable,
					"its links were not checked, because it is unreachable from this host"))
			}
		case rejects:
			problems = append(problems, problemf(id, causePeerRejects, "%s", reported))
		default:
			problems = append(problems, problemf(id, causePeerStalled, "%s", reported))
		}
	}
	return append(problems, links...)
}

// otherClusterProblem describes the node at address, which belongs to a different cluster than the
// one that is shown. Either of the two may hold the data that matters, so it advises deleting neither.
func otherClusterProblem(other *clusterv1.StatusResponse, address string) problem {
	data := "in memory"
	if dir := other.GetConfig()["data-dir"]; dir != "" {
		data = "in " + dir
	}
	return problem{
		node:  other.GetNodeId(),
		cause: causeOtherCluster,
		description: fmt.Sprintf("node %d at %s belongs to another cluster, %016x, and has its data %s: "+
			"correct --endpoints. If the nodes should be one cluster, check that each was started with its own "+
			"data directory", other.GetNodeId(), address, other.GetClusterId(), data),
	}
}

// hasOtherCluster reports whether the nodes that responded belong to more than one cluster.
func hasOtherCluster(problems []problem) bool {
	return slices.ContainsFunc(problems, func(p problem) bool { return p.cause == causeOtherCluster })
}
