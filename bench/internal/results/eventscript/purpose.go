package eventscript

import (
	"slices"
	"strconv"
	"time"
)

// firstLeader is cluster.FirstLeader, which the analysis must not link.
const firstLeader = 1

// IsAboutCatchUp reports whether the purpose of a script is a catch-up: a node joins or a follower
// returns, while a cluster with the given number of voters keeps serving. A script that may take
// the leader or the quorum away is about downtime instead, although its nodes catch up too.
func (sc Script) IsAboutCatchUp(voters int) bool {
	return sc.sparesLeader(voters) && sc.seenByLeader().HasCatchUp()
}

// sparesLeader reports whether a script leaves the leader in place, with a quorum of the given number of voters.
func (sc Script) sparesLeader(voters int) bool {
	sc = sc.seenByLeader()
	stopsService := func(step Step) bool { return sc.stopsService(step, voters) }
	return !slices.ContainsFunc(sc, stopsService) && !sc.Has(Action.MovesLeadership)
}

// ForcesFailover reports whether a script is about downtime, or moves the leadership.
func (sc Script) ForcesFailover(voters int) bool {
	return sc.IsAboutDowntime(voters) || sc.Has(Action.MovesLeadership)
}

// IsAboutDowntime reports whether a script kills, pauses or partitions the leader, or so many of the given
// number of voters that the others are no quorum. A stalled disk only delays writes, which their latency shows.
func (sc Script) IsAboutDowntime(voters int) bool {
	sc = sc.seenByLeader()
	return slices.ContainsFunc(sc, func(step Step) bool {
		return step.Action.has(disablesNode) && sc.stopsService(step, voters)
	})
}

// stopsService reports whether one of the script's steps may take the leader or the quorum away.
func (sc Script) stopsService(step Step, voters int) bool {
	return step.Action.TakesNodeOut() && (mayBeLeader(step.Node) || 2*sc.disabledAt(step.At) >= voters)
}

// seenByLeader replaces each partial partition with its effect on replication: a follower that loses
// the leader is as good as partitioned, and a link between two followers is not needed.
func (sc Script) seenByLeader() Script {
	var seen Script
	for _, step := range sc {
		switch {
		case step.Peer == "", mayBeLeader(step.Peer):
		case mayBeLeader(step.Node):
			step.Node = step.Peer
		default:
			continue
		}
		step.Peer = ""
		seen = append(seen, step)
	}
	return seen
}

// mayBeLeader reports whether a step's node may be the leader, if none of the earlier steps has
// replaced it.
func mayBeLeader(node string) bool {
	id, err := strconv.ParseUint(node, 10, 64)
	if err != nil {
		return node == NodeLeader
	}
	return id == firstLeader
}

// disabledAt returns how many voters the script has disabled at a time.
func (sc Script) disabledAt(at time.Duration) int {
	var killed, others []string
	for i, step := range sc {
		node := step.Node
		if node == NodeFollower || node == "" { // each step chooses a follower without a fault
			node = NodeFollower + strconv.Itoa(i)
		}
		switch {
		case step.At > at:
			if step.Action.EndsInitialFault() {
				others = append(others, node)
			}
		case step.Action.EndsProcess():
			killed = append(killed, node)
		case step.Action.RestartsNode():
			killed = killed[:len(killed)-1]
		case step.Action.TakesNodeOut() && at < step.At+step.Duration:
			others = append(others, node)
		}
	}
	nodes := slices.Concat(killed, others)
	slices.Sort(nodes)
	return len(slices.Compact(nodes))
}
