package runner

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
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/timer"
	"raftlab/transport"
)

// injector carries out a plan of faults and membership changes during a window.
type injector struct {
	*testbed

	plan       experiment.Plan
	baseFaults transport.Faults // of links without a planned fault
	begin      time.Time
	// recovery outlasts the window. It limits the wait for an election or a catch-up.
	recovery context.Context

	// Only the goroutine that carries out the plan uses these until done.
	undo    map[int]func(ctx context.Context) error // by step
	killed  []uint64
	missed  []string       // steps that came too late for the window
	err     error          // of a step; no other follows it
	pollers sync.WaitGroup // for nodes that are catching up

	mu           sync.Mutex
	events       []results.Event
	catchUpTime  maxWait // of joining and restarted nodes
	electionTime maxWait // until another node led

	done chan struct{} // closed when all steps are done and undone
}

// maxWait is the maximum of several waits; 0 without any.
type maxWait struct {
	duration time.Duration
	censored bool // some wait was cut short
}

// recordWait adds a wait that began at begin and ends now.
func (e *injector) recordWait(l *maxWait, begin time.Time, atLeast bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	l.duration = max(l.duration, time.Since(begin))
	l.censored = l.censored || atLeast
}

// startInjector starts the plan of a window that began at begin. When ctx ends with the window, it
// skips the remaining steps and undoes the current ones. Elections and catch-ups are awaited until recovery ends.
func startInjector(
	ctx, recovery context.Context, begin time.Time, b *testbed, plan experiment.Plan, links transport.Faults,
) *injector {
	e := &injector{
		testbed: b, plan: plan, baseFaults: links, begin: begin, recovery: recovery,
		undo: map[int]func(context.Context) error{}, done: make(chan struct{}),
	}
	go func() {
		defer close(e.done)
		began := map[int]time.Time{} // by step
		for _, m := range plan.Timeline() {
			at := e.begin.Add(m.At)
			if end := began[m.Step].Add(plan[m.Step].Duration); m.Undo && end.After(at) {
				at = end // a fault that began late lasts as long as planned
			}
			err := timer.Sleep(ctx, time.Until(at))
			if m.Undo { // even after the window
				err = e.undoStep(ctx, m.Step)
			} else if err == nil && e.err == nil {
				err = e.startStep(ctx, m.Step)
				began[m.Step] = time.Now()
			}
			switch step := fmt.Sprintf("%q", e.plan[m.Step]); {
			case err == nil:
			case ctx.Err() == nil || m.Undo:
				e.err = errors.Join(e.err, fmt.Errorf("events %s: %w", step, err))
			default:
				e.missed = append(e.missed, step)
			}
		}
		e.pollers.Wait()
	}()
	return e
}

// logEvent records an event. do is the planned action, or empty for its consequences.
func (e *injector) logEvent(do string, node uint64, format string, args ...any) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.events = append(e.events, results.Event{
		OffsetS: time.Since(e.begin).Seconds(), Description: fmt.Sprintf(format, args...), Action: do, Node: node,
	})
}

// record copies the events to the trial, and makes it invalid if a step failed or came too late. In the
// profile block late steps are fine, because its window may be shorter. Call it after done.
func (e *injector) record(t *results.Trial) {
	t.Events = e.events
	t.CatchUpS = e.catchUpTime.duration.Seconds()
	t.LeaderlessNs = int64(e.electionTime.duration)
	if e.catchUpTime.censored {
		t.CensoredMetrics = append(t.CensoredMetrics, results.MetricCatchUp)
		t.Warn("a node did not catch up while the load ran, so the catch-up time is a lower bound: use a longer --duration")
	}
	if e.electionTime.censored {
		t.CensoredMetrics = append(t.CensoredMetrics, results.MetricLeaderless)
	}
	if e.err != nil {
		t.Downgrade(results.OutcomeInvalid, e.err.Error())
	} else if len(e.missed) > 0 && t.Kind != results.TrialProfile {
		t.Downgrade(results.OutcomeInvalid, "the window ended before events "+humanize.List(e.missed))
	}
}

func (e *injector) startStep(ctx context.Context, step int) error {
	s := e.plan[step]
	switch s.Action {
	case experiment.ActionJoin:
		return e.join(ctx)
	case experiment.ActionRestart:
		return e.restart(ctx)
	case experiment.ActionTransferLeadership:
		return e.transfer(ctx)
	}
	n, err := e.selectNode(ctx, s.Node)
	if err != nil {
		return err
	}
	if s.Node == experiment.NodeLeader && s.Action != experiment.ActionSlow && len(e.nodes.Nodes()) > 1 {
		defer e.awaitLeader(n.ID, s.Duration)
	}
	role := ""
	if len(e.nodes.Nodes()) > 1 {
		role = map[string]string{experiment.NodeLeader: ", the leader,", experiment.NodeFollower: ", a follower,"}[s.Node]
	}
	switch s.Action {
	case experiment.ActionKill:
		e.logEvent(s.Action, n.ID, "node %d%s was killed", n.ID, role)
		e.killed = append(e.killed, n.ID)
		return n.Kill()
	case experiment.ActionPause:
		e.logEvent(s.Action, n.ID, "node %d%s was paused", n.ID, role)
		e.undo[step] = func(context.Context) error {
			if n.Exited() { // it was killed while paused
				return nil
			}
			e.logEvent("", n.ID, "node %d resumed", n.ID)
			return n.Resume()
		}
		return n.Pause()
	}
	faults, fault := e.baseFaults, "was cut off from the others"
	faults.Delay, faults.Partition = faults.Delay+s.Delay, s.Action == experiment.ActionPartition
	if s.Action == experiment.ActionSlow {
		fault = fmt.Sprintf("got links with %v more delay", s.Delay)
	}
	e.logEvent(s.Action, n.ID, "node %d%s %s", n.ID, role, fault)
	e.undo[step] = func(ctx context.Context) error {
		e.logEvent("", n.ID, "the links of node %d were restored", n.ID)
		return e.nodes.SetFaultsAround(ctx, n, e.baseFaults)
	}
	return e.nodes.SetFaultsAround(ctx, n, faults)
}

// undoStep undoes a step if it was started, even after the window.
func (e *injector) undoStep(ctx context.Context, step int) error {
	undo := e.undo[step]
	if undo == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	return undo(ctx)
}

// selectNode returns a node by its ID or its present role. For a role it waits for a leader.
func (e *injector) selectNode(ctx context.Context, which string) (*cluster.Node, error) {
	if id, err := strconv.ParseUint(which, 10, 64); err == nil {
		if n := e.nodes.Node(id); n != nil && !n.Exited() {
			return n, nil
		}
		return nil, fmt.Errorf("there is no node %d, or it has ended", id)
	}
	leader, err := e.nodes.Leader(ctx)
	if err != nil || which == experiment.NodeLeader {
		return leader, err
	}
	for _, n := range e.nodes.Nodes() {
		if n != leader && !n.Paused() {
			return n, nil
		}
	}
	return nil, errors.New("there is no follower at this time")
}

// awaitLeader records when a node other than the lost one leads. If the fault ends first, or the wait for recovery,
// the time is a lower bound. A fault of 0 s is a kill.
func (e *injector) awaitLeader(lost uint64, fault time.Duration) {
	begin := time.Now()
	e.pollers.Go(func() {
		ctx := e.recovery
		if fault > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, fault)
			defer cancel()
		}
		for {
			n, err := e.nodes.Leader(ctx)
			// A killed node that leads has been restarted and elected again.
			if err == nil && (n.ID != lost || fault == 0) {
				e.logEvent("", n.ID, "node %d became the leader", n.ID)
				e.recordWait(&e.electionTime, begin, false)
				return
			}
			if timer.Sleep(ctx, 10*time.Millisecond) != nil {
				e.recordWait(&e.electionTime, begin, true)
				return
			}
		}
	})
}

func (e *injector) transfer(ctx context.Context) error {
	leader, err := e.selectNode(ctx, experiment.NodeLeader)
	if err != nil {
		return err
	}
	to, err := e.selectNode(ctx, experiment.NodeFollower)
	if err != nil {
		return err
	}
	e.logEvent(experiment.ActionTransferLeadership, leader.ID, "node %d was asked to hand leadership to node %d", leader.ID, to.ID)
	if err := e.nodes.TransferLeadership(ctx, to.ID); err != nil {
		return err
	}
	e.logEvent("", to.ID, "node %d became the leader", to.ID)
	return nil
}

// restart restarts the last killed node with its data.
func (e *injector) restart(ctx context.Context) error {
	if len(e.killed) == 0 {
		return errors.New("no killed node is left to restart")
	}
	id := e.killed[len(e.killed)-1]
	e.killed = e.killed[:len(e.killed)-1]
	begin := time.Now()
	e.logEvent(experiment.ActionRestart, id, "node %d was restarted", id)
	n, err := e.nodes.Restart(ctx, id)
	canCatchUp := e.observe != nil && len(e.nodes.Nodes()) > 1
	if !canCatchUp && err == nil {
		e.logEvent("", id, "node %d took connections again", id)
	} else if err == nil {
		e.awaitCatchUp(ctx, begin, n)
	}
	return err
}

func (e *injector) join(ctx context.Context) error {
	begin := time.Now()
	e.logEvent(experiment.ActionJoin, 0, "a node without data joined")
	n, err := e.nodes.AddLearner(ctx)
	if err == nil {
		e.awaitCatchUp(ctx, begin, n)
	}
	return err
}

// awaitCatchUp records when a node has caught up with the leader's present state. The time is a lower bound if the node
// never does, or only after the window: catching up is easier without load.
func (e *injector) awaitCatchUp(window context.Context, since time.Time, n *cluster.Node) {
	e.pollers.Go(func() {
		ctx := e.recovery
		var goal uint64
		silent := false // the system doesn't report its progress
		for {
			if goal == 0 {
				if leader, err := e.nodes.Leader(ctx); err == nil {
					if seen, err := e.observe(ctx, leader); err == nil {
						goal = seen.Applied
						silent = goal == 0
					}
				}
			} else if seen, err := e.observe(ctx, n); err == nil && seen.Applied >= goal {
				break
			}
			if silent && window.Err() != nil {
				e.logEvent("", n.ID, "it is unknown whether node %d caught up: the leader reports no applied writes", n.ID)
				return
			}
			if n.Exited() || timer.Sleep(ctx, 10*time.Millisecond) != nil {
				e.logEvent("", n.ID, "node %d had still not caught up", n.ID)
				e.recordWait(&e.catchUpTime, since, true)
				return
			}
		}
		e.logEvent("", n.ID, "node %d had caught up", n.ID)
		e.recordWait(&e.catchUpTime, since, window.Err() != nil)
	})
}

// minRecoveryTimeout is how long a trial waits, after its window, for a service that planned events have interrupted.
const minRecoveryTimeout = 30 * time.Second

// recoveryTimeout limits the wait for the service after a window with planned events.
func (b *testbed) recoveryTimeout() time.Duration {
	s := &b.variant.Settings
	down := 0
	for _, step := range s.Events {
		switch step.Action {
		case experiment.ActionKill:
			down++
		case experiment.ActionRestart:
			down--
		}
	}
	if 2*down >= s.Cluster.Nodes { // no quorum is left, so waiting is pointless
		return backlogTimeout
	}
	// An election takes up to two timeouts, and a split vote repeats it.
	return max(minRecoveryTimeout, 6*s.Node.Tick*time.Duration(s.Node.ElectionTicks))
}

// measureDowntime records the longest time without a response since the first planned event; without events in the whole
// window, for comparison. In an open loop operations are due all the time, so nobody was served in it. Downtime that
// outlasts the window ends with the first response after it, and is a lower bound if none came.
func measureDowntime(t *results.Trial, rec *load.Recording) {
	if rec.Config.MaxCompletions == 0 || rec.Operations == 0 {
		return
	}
	if len(rec.Completions) == 0 {
		t.Warn("downtime is unknown, because there were too many operations to keep their times: set a lower rate")
		return
	}
	var from, last, downtime time.Duration
	if i := slices.IndexFunc(t.Events, func(e results.Event) bool { return e.Action != "" }); i >= 0 {
		from = time.Duration(t.Events[i].OffsetS * float64(time.Second))
	}
	end := time.Duration(t.WindowS * float64(time.Second))
	for _, at := range rec.Completions {
		if at >= end {
			break
		}
		if at > from {
			downtime = max(downtime, at-last)
		}
		last = at
	}
	resumed := rec.ResumedAt
	if resumed == 0 {
		resumed = end + rec.Config.RecoveryTimeout
		t.CensoredMetrics = append(t.CensoredMetrics, results.MetricDowntime)
		t.Warn(fmt.Sprintf("the service had not returned %v after the window, so its downtime is a lower bound",
			rec.Config.RecoveryTimeout))
	}
	t.DowntimeNs = int64(max(downtime, resumed-last))
}
