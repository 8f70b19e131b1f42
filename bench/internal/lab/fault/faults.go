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
	if s.Action.ChangesProcess() {
		inj.bed.RPCs.Collect(ctx, n)
	}
	s.node = n
	s.isActive = !s.Action.EndsProcess()
	if s.Action.HoldsBackNode() { // a node that is only slow still has to keep up
		inj.followers.Excuse(n)
	}
	subject := fmt.Sprintf("node %d", n.ID)
	if len(inj.bed.Nodes.Nodes()) > 1 {
		switch s.Node {
		case eventscript.NodeLeader:
			subject += ", the leader,"
			if s.Action.HoldsBackNode() {
				defer inj.watchElection(n.ID, s.Duration)
			}
		case eventscript.NodeFollower:
			subject += ", a follower,"
		}
	}

	inj.log(s.startEvent(subject + " " + s.predicate()))
	s.started = time.Now()
	return inj.applyFault(ctx, s)
}

// predicate says what a fault does to its whole node: "was partitioned from the others".
func (s *step) predicate() string {
	switch {
	case s.Delay > 0:
		return s.Action.Predicate() + " by " + s.Delay.String()
	case s.Action.ChangesLinks():
		return s.Action.Predicate() + " from the others"
	}
	return s.Action.Predicate()
}

// applyFault adds the fault of a step that has just started to those of its resource.
func (inj *Injector) applyFault(ctx context.Context, s *step) error {
	switch s.Action.Resource() {
	case eventscript.Process:
		if s.Action.CrashesNode() {
			if err := s.node.Kill(); err != nil {
				return err
			}
			return inj.bed.Nodes.SetDiskFaults(ctx, s.node, node.DiskFaults{}) // see step.isInEffect
		}
		if s.Action.SuspendsProcess() {
			return s.node.Pause()
		}
	case eventscript.Links:
		return inj.applyLinkFaults(ctx)
	case eventscript.Disk:
		return inj.bed.Nodes.SetDiskFaults(ctx, s.node, diskFaults(inj.stepsOn(s.node)))
	case eventscript.Leadership: // it has no faults
	}
	return errNotImplemented
}

// endFault ends the fault of a step, and times the catch-up of a node that it has held back.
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
	returns := s.Action.HoldsBackNode() && len(inj.bed.Nodes.AllNodes()) > 1
	c := catchUp{node: n}
	if returns {
		c.usage = inj.startMeter(ctx, n.ID)
	}
	err := inj.undoFault(ctx, s, n)
	if returns {
		c.start = time.Now()
		if c.usage == nil { // the node may have been paused until now
			c.usage = inj.startMeter(ctx, n.ID)
		}
		inj.timeReturn(ctx, c)
	}
	return errors.Join(s.overrun, err)
}

// undoFault removes the fault of a step that has just ended from its node n. Faults that overlap with it on the
// same resource remain, whatever their actions.
func (inj *Injector) undoFault(ctx context.Context, s *step, n *cluster.Node) error {
	remaining := inj.stepsOn(n)
	switch s.Action.Resource() {
	case eventscript.Process:
		if slices.ContainsFunc(remaining, func(other *step) bool { return other.Action.SuspendsProcess() }) {
			return nil
		}
		inj.logEvent("", n.ID, "node %d resumed", n.ID)
		return n.Resume()
	case eventscript.Links:
		inj.logRestored(s, fmt.Sprintf("the links of node %d were restored", n.ID))
		return inj.applyLinkFaults(ctx)
	case eventscript.Disk:
		faults := diskFaults(remaining)
		switch faults {
		case diskFaults(append(remaining, s)): // nothing changes
			return nil
		case node.DiskFaults{}:
			inj.logEvent("", n.ID, "the disk of node %d resumed", n.ID)
		default:
			inj.logEvent("", n.ID, "%s", s.describeOverlappedEnd())
		}
		return inj.bed.Nodes.SetDiskFaults(ctx, n, faults)
	case eventscript.Leadership: // it has no faults
	}
	return errNotImplemented
}

// diskFaults returns the combined effect of steps on the disk of their node. The longest of several delays
// prevails, as it does on a link.
func diskFaults(steps []*step) node.DiskFaults {
	var faults node.DiskFaults
	for _, s := range steps {
		if s.Action.ChangesDisk() {
			faults.Stall = faults.Stall || s.Action.HoldsBackNode()
			faults.Delay = max(faults.Delay, s.Delay)
		}
	}
	return faults
}

// isBlockedByPause reports whether a step has to change links or a disk while a node that emulates
// them is paused.
func (inj *Injector) isBlockedByPause(s *step) bool {
	return s.Action.NeedsRunningNodes() && inj.hasPausedNode()
}

// wouldBlockAnEnd reports whether s is a pause that would block the end of a fault that should have
// ended before it. Every fault ends a little late, because it takes time to start.
func (inj *Injector) wouldBlockAnEnd(s *step) bool {
	return s.Action.SuspendsProcess() && slices.ContainsFunc(inj.steps, func(other *step) bool {
		return other.isActive && other.Action.NeedsRunningNodes() && other.Duration > 0 && other.At+other.Duration <= s.At
	})
}

func (inj *Injector) hasPausedNode() bool {
	return slices.ContainsFunc(inj.bed.Nodes.Nodes(), (*cluster.Node).Paused)
}
