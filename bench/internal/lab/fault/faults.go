package fault

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/kv/node"
)

// startFault starts a step that kills a node, or gives it a fault for a time.
func (inj *Injector) startFault(ctx context.Context, s *step) error {
	if inj.isBlockedByPause(s) || inj.wouldBlockAnEnd(s) {
		return errNotYet
	}
	if s.Peer != "" {
		return inj.startPartialPartition(ctx, s)
	}
	n, err := inj.selectNode(ctx, s, s.Node, nil)
	if err != nil {
		return err
	}
	if s.Action == eventscript.ActionKill || s.Action == eventscript.ActionPause {
		inj.bed.RPCs.Collect(ctx, n)
	}
	s.node = n
	s.isActive = s.Action != eventscript.ActionKill
	if s.Action != eventscript.ActionSlow { // a distant node still has to keep up
		inj.followers.Excuse(n)
	}
	subject := fmt.Sprintf("node %d", n.ID)
	if len(inj.bed.Nodes.Nodes()) > 1 {
		switch s.Node {
		case eventscript.NodeLeader:
			subject += ", the leader,"
			if s.Action != eventscript.ActionSlow {
				defer inj.timeElection(n.ID, s.Duration)
			}
		case eventscript.NodeFollower:
			subject += ", a follower,"
		}
	}

	logStart := func(predicate string) {
		inj.logEvent(s.Action, n.ID, "%s %s", subject, predicate)
		s.started = time.Now()
	}
	switch s.Action {
	case eventscript.ActionKill:
		logStart("was killed")
		return n.Kill()
	case eventscript.ActionPause:
		logStart("was paused")
		return n.Pause()
	case eventscript.ActionStallDisk:
		logStart("had its disk stalled")
		return inj.bed.Nodes.SetDiskFaults(ctx, n, node.DiskFaults{Stall: true})
	case eventscript.ActionSlow:
		logStart("had its link delay increased by " + s.Delay.String())
	default:
		logStart("was partitioned from the others")
	}
	return inj.applyLinkFaults(ctx)
}

// endFault ends the fault of a step. If several faults of one kind overlap on a node, it is undone
// when the last of them ends.
func (inj *Injector) endFault(ctx context.Context, s *step) error {
	if inj.isBlockedByPause(s) { // a script may not plan this, so one of the two steps has started late
		s.overrun = errors.New("it could not end on time, because a node was paused")
		return errNotYet
	}
	hadEnded := !s.isInEffect()
	s.isActive = false
	if hadEnded {
		return nil
	}
	if s.peer != nil {
		return errors.Join(s.overrun, inj.endPartialPartition(ctx, s))
	}

	n := inj.bed.Nodes.Node(s.node.ID) // it may have been restarted
	isLast := !slices.ContainsFunc(inj.stepsOn(n), func(other *step) bool { return other.Action == s.Action })
	returns := s.Action != eventscript.ActionSlow && len(inj.bed.Nodes.Nodes()) > 1
	c := catchUp{node: n}
	if returns {
		c.usage = inj.startMeter(ctx, n.ID)
	}
	var err error
	switch {
	case s.changesLinks():
		inj.logRestored(s, fmt.Sprintf("the links of node %d were restored", n.ID))
		err = inj.applyLinkFaults(ctx)
	case isLast && s.Action == eventscript.ActionPause:
		inj.logEvent("", n.ID, "node %d resumed", n.ID)
		err = n.Resume()
	case isLast:
		inj.logEvent("", n.ID, "the disk of node %d resumed", n.ID)
		err = inj.bed.Nodes.SetDiskFaults(ctx, n, node.DiskFaults{})
	}
	if returns {
		c.start = time.Now()
		if c.usage == nil { // the node may have been paused until now
			c.usage = inj.startMeter(ctx, n.ID)
		}
		inj.timeReturn(ctx, c)
	}
	return errors.Join(s.overrun, err)
}

// isBlockedByPause reports whether a step has to change links or a disk while a node that emulates
// them is paused.
func (inj *Injector) isBlockedByPause(s *step) bool {
	return s.needsRunningNodes() && inj.hasPausedNode()
}

// wouldBlockAnEnd reports whether s is a pause that would block the end of a fault that should have
// ended before it. Every fault ends a little late, because it takes time to start.
func (inj *Injector) wouldBlockAnEnd(s *step) bool {
	return s.Action == eventscript.ActionPause && slices.ContainsFunc(inj.steps, func(other *step) bool {
		return other.isActive && other.needsRunningNodes() && other.Duration > 0 && other.At+other.Duration <= s.At
	})
}

func (inj *Injector) hasPausedNode() bool {
	return slices.ContainsFunc(inj.bed.Nodes.Nodes(), (*cluster.Node).Paused)
}
