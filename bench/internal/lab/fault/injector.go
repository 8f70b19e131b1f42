package fault

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/lab/lag"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
	"raftlab/internal/timer"
	"raftlab/kv/node"
	"raftlab/transport"
)

const (
	// pollInterval is how often the injector checks whether an election has finished.
	pollInterval = 10 * time.Millisecond
	// undoTimeout limits the time for undoing a fault.
	undoTimeout = 5 * time.Second
)

// Injector executes a script of faults and membership changes during a measurement window, and times
// the cluster's recovery from them.
type Injector struct {
	bed         *testbed.Testbed
	followers   *lag.Monitor
	valueSize   int // the mean, in bytes
	script      experiment.Script
	windowStart time.Time
	// recovery limits the wait for an election or a catch-up. It outlasts the window.
	recovery context.Context

	// Until done is closed, only the goroutine that executes the script may use these fields.
	undo    map[int]func(ctx context.Context) error // by step index
	stalls  map[*cluster.Node]int                   // the number of steps that are stalling each disk
	faults  map[*cluster.Node]int                   // the number of steps that keep each node from following
	killed  []uint64                                // IDs of the nodes that can be restarted
	missed  []string                                // steps that were skipped because the window had ended
	err     error                                   // once a step has failed, no further step starts
	pollers sync.WaitGroup                          // goroutines that wait for elections and catch-ups

	catchUps []catchUp // likewise

	mu           sync.Mutex // guards the following fields
	events       []results.Event
	electionTime maxWait // until another node became the leader
	// catchUpTraffic has an element for each node that had to catch up. It is nil if it is unknown.
	catchUpTraffic []*results.CatchUpTraffic

	done chan struct{} // closed when all steps have been executed and undone
}

// maxWait is the longest of several waits, or zero if there was none.
type maxWait struct {
	duration time.Duration
	censored bool // at least one wait was abandoned, so duration is a lower bound
}

// recordElection records an election that lasted from start until now.
func (inj *Injector) recordElection(start time.Time, censored bool) {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	inj.electionTime.duration = max(inj.electionTime.duration, time.Since(start))
	inj.electionTime.censored = inj.electionTime.censored || censored
}

// Start executes the events of a variant in the background, with times relative to windowStart. When
// window is done, it skips the remaining steps and undoes the active faults. It keeps waiting for
// elections and catch-ups until recovery is done.
func Start(
	window, recovery context.Context, windowStart time.Time,
	bed *testbed.Testbed, followers *lag.Monitor, s *experiment.Settings,
) *Injector {
	inj := &Injector{
		bed:         bed,
		followers:   followers,
		valueSize:   s.MeanValueSize(),
		script:      s.Events,
		windowStart: windowStart,
		recovery:    recovery,
		undo:        map[int]func(context.Context) error{},
		stalls:      map[*cluster.Node]int{},
		faults:      map[*cluster.Node]int{},
		done:        make(chan struct{}),
	}
	go inj.run(window)
	return inj
}

// Wait blocks until all steps have been executed and undone, and the cluster has recovered or the
// time for that is up.
func (inj *Injector) Wait() { <-inj.done }

func (inj *Injector) run(window context.Context) {
	defer close(inj.done)
	started := map[int]time.Time{} // by step index
	for _, transition := range inj.script.Timeline() {
		step := inj.script[transition.Step]
		at := inj.windowStart.Add(transition.At)
		if end := started[transition.Step].Add(step.Duration); transition.Undo && end.After(at) {
			at = end // a fault that started late still lasts as long as planned
		}

		err := timer.Sleep(window, time.Until(at))
		mayOutlastWindow := transition.Undo || err == nil && step.Action == experiment.ActionJoin
		if transition.Undo { // faults are undone even after the window
			err = inj.undoStep(window, transition.Step)
		} else if err == nil && inj.err == nil {
			err = inj.startStep(window, transition.Step)
			started[transition.Step] = time.Now()
		}

		switch {
		case err == nil:
		case window.Err() == nil, mayOutlastWindow:
			inj.err = errors.Join(inj.err, fmt.Errorf("event %q: %w", step, err))
		default:
			inj.missed = append(inj.missed, fmt.Sprintf("%q", step))
		}
	}
	inj.pollers.Wait()
}

// logEvent records an event. action is the planned action, or "" for a consequence of one.
func (inj *Injector) logEvent(action string, node uint64, format string, args ...any) {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	inj.events = append(inj.events, results.Event{
		OffsetS:     time.Since(inj.windowStart).Seconds(),
		Description: fmt.Sprintf(format, args...),
		Action:      action,
		Node:        node,
	})
}

func (inj *Injector) logNewLeader(id uint64) {
	inj.logEvent("", id, "node %d became the leader", id)
	inj.followers.NoteLeader(id)
}

// Failed reports whether a step has failed or was missed, so that the cluster may be in any state.
// It must not be called before Wait has returned.
func (inj *Injector) Failed() bool { return inj.err != nil || len(inj.missed) > 0 }

// Record copies the events and the recovery times to the trial. It must not be called before Wait
// has returned.
//
// It invalidates the trial if a step failed or was missed. A profiling or an interrupted trial may
// miss steps, because its window can be shorter than the script.
func (inj *Injector) Record(t *results.Trial) {
	t.Events = slices.Clone(inj.events)
	inj.recordCatchUps(t)
	t.LeaderlessNs = int64(inj.electionTime.duration)
	if inj.electionTime.censored {
		t.CensoredMetrics = append(t.CensoredMetrics, results.MetricLeaderless)
	}

	if inj.err != nil {
		t.Downgrade(results.OutcomeInvalid, inj.err.Error())
	} else if len(inj.missed) > 0 && t.Kind != results.TrialProfile && !t.Stopped {
		t.Downgrade(results.OutcomeInvalid, "the window ended before events "+humanize.List(inj.missed))
	}
}

// startStep executes the step with the given index. If the step is a temporary fault, it registers
// a function that undoes it.
func (inj *Injector) startStep(ctx context.Context, index int) error {
	step := inj.script[index]
	switch step.Action {
	case experiment.ActionJoin:
		return inj.join()
	case experiment.ActionReconnect:
		return inj.reconnect(ctx)
	case experiment.ActionRestart:
		return inj.restart(ctx)
	case experiment.ActionTransferLeadership:
		return inj.transferLeadership(ctx)
	}

	n, err := selectNode(ctx, inj.bed, step.Node)
	if err != nil {
		return err
	}
	if step.Action != experiment.ActionSlow { // a distant node still has to keep up
		inj.followers.Excuse(n)
		inj.faults[n]++
	}
	subject := fmt.Sprintf("node %d", n.ID)
	if len(inj.bed.Nodes.Nodes()) > 1 {
		switch step.Node {
		case experiment.NodeLeader:
			subject += ", the leader,"
			if step.Action != experiment.ActionSlow {
				defer inj.timeElection(n.ID, step.Duration)
			}
		case experiment.NodeFollower:
			subject += ", a follower,"
		}
	}

	switch step.Action {
	case experiment.ActionKill:
		inj.logEvent(step.Action, n.ID, "%s was killed", subject)
		inj.killed = append(inj.killed, n.ID)
		return n.Kill()
	case experiment.ActionPause:
		inj.logEvent(step.Action, n.ID, "%s was paused", subject)
		inj.undo[index] = func(context.Context) error {
			if n.Exited() { // it was killed while it was paused
				return nil
			}
			inj.logEvent("", n.ID, "node %d resumed", n.ID)
			err := n.Resume()
			inj.timeReturn(n)
			return err
		}
		return n.Pause()
	case experiment.ActionStallDisk:
		inj.logEvent(step.Action, n.ID, "%s had its disk stalled", subject)
		return inj.stallDisk(ctx, index, n)
	case experiment.ActionSlow:
		inj.logEvent(step.Action, n.ID, "%s had its link delay increased by %v", subject, step.Delay)
	default:
		inj.logEvent(step.Action, n.ID, "%s was partitioned from the others", subject)
	}

	isPartition := step.Action == experiment.ActionPartition
	inj.undo[index] = func(undoCtx context.Context) error {
		inj.logEvent("", n.ID, "the links of node %d were restored", n.ID)
		err := inj.bed.Nodes.RestoreLinksAround(undoCtx, n)
		if isPartition {
			inj.timeReturn(n)
		}
		return err
	}
	return inj.bed.Nodes.ChangeLinksAround(ctx, n, func(f *transport.Faults) {
		f.Delay += step.Delay
		f.Partition = isPartition
	})
}

// stallDisk stalls a node's disk for the step with the given index. If several stalls of one disk
// overlap, it resumes when the last of them ends.
func (inj *Injector) stallDisk(ctx context.Context, index int, n *cluster.Node) error {
	inj.stalls[n]++
	inj.undo[index] = func(undoCtx context.Context) error {
		defer inj.timeReturn(n)
		inj.stalls[n]--
		if inj.stalls[n] > 0 || n.Exited() {
			return nil
		}
		inj.logEvent("", n.ID, "the disk of node %d resumed", n.ID)
		return inj.bed.Nodes.SetDiskFaults(undoCtx, n, node.DiskFaults{})
	}
	return inj.bed.Nodes.SetDiskFaults(ctx, n, node.DiskFaults{Stall: true})
}

// undoStep undoes the step with the given index if it was started, even if ctx is already done.
func (inj *Injector) undoStep(ctx context.Context, index int) error {
	undo := inj.undo[index]
	if undo == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	return undo(ctx)
}

// selectNode returns the node that a selector refers to. The selector is a node ID or a role. To
// resolve a role, selectNode waits until the cluster has a leader.
func selectNode(ctx context.Context, bed *testbed.Testbed, selector string) (*cluster.Node, error) {
	if id, err := strconv.ParseUint(selector, 10, 64); err == nil {
		if n := bed.Nodes.Node(id); n != nil && !n.Exited() {
			return n, nil
		}
		return nil, fmt.Errorf("node %d does not exist or has exited", id)
	}

	leader, err := bed.Nodes.Leader(ctx)
	if err != nil || selector == experiment.NodeLeader {
		return leader, err
	}
	for _, n := range bed.Nodes.Nodes() {
		if n != leader && !n.Paused() {
			return n, nil
		}
	}
	return nil, errors.New("no follower is running")
}

// timeElection measures, in the background, how long it takes until a node other than oldLeader is
// the leader. If the fault or the recovery timeout ends first, the time is a lower bound. A
// faultDuration of 0 means that the old leader was killed.
func (inj *Injector) timeElection(oldLeader uint64, faultDuration time.Duration) {
	start := time.Now()
	inj.pollers.Go(func() {
		ctx := inj.recovery
		if faultDuration > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, faultDuration)
			defer cancel()
		}
		for {
			leader, err := inj.bed.Nodes.Leader(ctx)
			// If a killed node is the leader, it has been restarted and has won a new election.
			if err == nil && (leader.ID != oldLeader || faultDuration == 0) {
				inj.logNewLeader(leader.ID)
				inj.recordElection(start, false)
				return
			}
			if timer.Sleep(ctx, pollInterval) != nil {
				inj.recordElection(start, true)
				return
			}
		}
	})
}

// transferLeadership transfers leadership to a follower.
func (inj *Injector) transferLeadership(ctx context.Context) error {
	leader, err := selectNode(ctx, inj.bed, experiment.NodeLeader)
	if err != nil {
		return err
	}
	transferee, err := selectNode(ctx, inj.bed, experiment.NodeFollower)
	if err != nil {
		return err
	}
	inj.logEvent(experiment.ActionTransferLeadership, leader.ID,
		"node %d was asked to transfer leadership to node %d", leader.ID, transferee.ID)
	if err := inj.bed.Nodes.TransferLeadership(ctx, transferee.ID); err != nil {
		return err
	}
	inj.logNewLeader(transferee.ID)
	return nil
}

// restart restarts the most recently killed node with its data.
func (inj *Injector) restart(ctx context.Context) error {
	if len(inj.killed) == 0 {
		return errors.New("there is no killed node to restart")
	}
	id := inj.killed[len(inj.killed)-1]
	inj.killed = inj.killed[:len(inj.killed)-1]

	before := inj.trafficTo(ctx, id)
	start := time.Now()
	inj.logEvent(experiment.ActionRestart, id, "node %d was restarted", id)
	n, err := inj.bed.Nodes.Restart(ctx, id)
	if err != nil {
		return err
	}
	if len(inj.bed.Nodes.Nodes()) > 1 {
		inj.timeCatchUp(catchUp{node: n, start: start, traffic: before})
	} else {
		inj.logEvent("", id, "node %d accepted connections again", id)
	}
	return nil
}
