package fault

import (
	"context"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/timer"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	"raftlab/transport"
)

// A node that is catching up is polled at intervals of a fraction of the time that it has taken so
// far. That bounds the relative error, and keeps the polls from taking much of its CPU time.
const (
	catchUpResolution      = 0.02
	minCatchUpPollInterval = 2 * time.Millisecond
)

// trafficTimeout limits the wait for the leader's counters.
const trafficTimeout = 5 * time.Second

// catchUp is a node that has to catch up with the leader.
type catchUp struct {
	node    *cluster.Node
	start   time.Time
	traffic *sentTraffic // what the node had been sent at the start, or nil if that is unknown
	// lacksAllKeys is false for a node that already has an unknown part of the data.
	lacksAllKeys bool
}

// join adds an empty node to the cluster as a learner. The time that its process takes to start is
// not part of the catch-up time, unless the node joins by starting.
//
// Once it has begun, it may outlast the window: some stores respond only when the node has caught
// up.
func (inj *Injector) join(window context.Context) error {
	ctx := inj.recovery
	inj.logEvent(experiment.ActionJoin, 0, "an empty node joined")
	n, err := inj.bed.Nodes.StartEmptyNode(ctx)
	if err != nil {
		return err
	}
	before := inj.trafficTo(ctx, n.ID)
	start, err := inj.bed.Nodes.Join(ctx, n)
	if err != nil {
		return err
	}
	inj.timeCatchUp(window, catchUp{node: n, start: start, traffic: before, lacksAllKeys: true})
	return nil
}

// Prepare partitions the follower that an event of a variant will reconnect, if there is one. Call
// it before the keys are loaded.
func Prepare(ctx context.Context, bed *testbed.Testbed, s *experiment.Settings) (err error) {
	if !s.Events.HasAction(experiment.ActionReconnect) {
		return nil
	}
	if bed.CutOff, err = selectNode(ctx, bed, experiment.NodeFollower); err != nil {
		return fmt.Errorf("partition a follower for the event %s: %w", experiment.ActionReconnect, err)
	}
	return bed.Nodes.ChangeLinksAround(ctx, bed.CutOff, func(f *transport.Faults) { f.Partition = true })
}

// reconnect ends the partition that Prepare has begun.
func (inj *Injector) reconnect(ctx context.Context) error {
	id := inj.bed.CutOff.ID
	n := inj.bed.Nodes.Node(id) // it may have been restarted
	c := catchUp{node: n, traffic: inj.trafficTo(ctx, id), lacksAllKeys: true}
	c.start = time.Now()
	inj.logEvent(experiment.ActionReconnect, id, "node %d, a follower that had missed all writes, was reconnected", id)
	if err := inj.bed.Nodes.RestoreLinksAround(ctx, n); err != nil {
		return err
	}
	inj.timeCatchUp(ctx, c)
	return nil
}

// timeReturn measures the catch-up of a node whose pause or partition has just ended. Some stores
// have their outage only then, so a window that ends before the node has caught up is too short.
func (inj *Injector) timeReturn(window context.Context, n *cluster.Node) {
	if inj.bed.Observe != nil && len(inj.bed.Nodes.Nodes()) > 1 && !n.Exited() {
		inj.timeCatchUp(window, catchUp{node: n, start: time.Now()})
	}
}

// timeCatchUp measures, in the background, the time until a node has applied everything that the
// leader has applied by now. The time is a lower bound if the node never catches up, or does so
// only after the window, because catching up is easier without load.
func (inj *Injector) timeCatchUp(window context.Context, c catchUp) {
	n, start, before := c.node, c.start, c.traffic
	if inj.bed.Observe == nil {
		inj.logEvent("", n.ID, "it is unknown whether node %d caught up: the nodes report no status", n.ID)
		return
	}
	inj.pollers.Go(func() {
		ctx := inj.recovery
		var leader *cluster.Node
		var goal target.Observation // the leader's state at the start
		recordTime := func(censored bool) {
			elapsed := inj.recordWait(&inj.catchUpTime, start, censored)
			if c.lacksAllKeys {
				inj.recordJoin(goal.Keys, elapsed, censored)
			}
		}
		hasCaughtUp := func(status *target.Observation) bool {
			// A deposed leader that has not stepped down has a log of its own, however long that is.
			isRival := status.IsLeader && n != leader && status.Term <= goal.Term
			return status.Applied >= goal.Applied && !isRival
		}
		unreported := false // the store does not report how much it has applied
		for {
			if goal.Applied == 0 {
				if current, status, err := inj.observeLeader(ctx, n); err == nil {
					leader = current
					goal = *status
					unreported = goal.Applied == 0
				}
			} else if status, err := inj.bed.Observe(ctx, n); err == nil && hasCaughtUp(status) {
				inj.logEvent("", n.ID, "node %d caught up", n.ID)
				recordTime(window.Err() != nil)
				inj.recordTraffic(before, inj.trafficTo(ctx, n.ID))
				return
			}

			if unreported && window.Err() != nil {
				inj.logEvent("", n.ID, "it is unknown whether node %d caught up: the leader reports no applied writes", n.ID)
				return
			}
			interval := max(minCatchUpPollInterval, time.Duration(catchUpResolution*float64(time.Since(start))))
			if n.Exited() || timer.Sleep(ctx, interval) != nil {
				inj.logEvent("", n.ID, "node %d still had not caught up", n.ID)
				recordTime(true)
				inj.recordTraffic(before, nil)
				return
			}
		}
	})
}

// recordJoin records the rate at which an empty node caught up with a store of the given number of
// keys, unless another node was slower. If elapsed is censored, the rate is an upper bound.
func (inj *Injector) recordJoin(keys uint64, elapsed time.Duration, censored bool) {
	if keys == 0 {
		return
	}
	// The load has written all keys, and the size of a value depends only on its key.
	valueBytes := keys * uint64(inj.valueSize)
	join := &results.Join{Keys: keys, ValueBytes: valueBytes, Seconds: elapsed.Seconds()}

	inj.mu.Lock()
	defer inj.mu.Unlock()
	if inj.slowestJoin == nil || join.KeysPerS() < inj.slowestJoin.KeysPerS() {
		inj.slowestJoin = join
	}
	inj.joinCensored = inj.joinCensored || censored
}

// observeLeader waits until the cluster has a leader, and returns it with its state. The lagging
// node may wrongly claim to be that leader.
func (inj *Injector) observeLeader(
	ctx context.Context, lagging *cluster.Node,
) (*cluster.Node, *target.Observation, error) {
	leader, err := inj.bed.LeaderDespite(ctx, lagging.ID)
	if err != nil {
		return nil, nil, err
	}
	status, err := inj.bed.Observe(ctx, leader)
	return leader, status, err
}

// sentTraffic is what one leader has sent to a node so far.
type sentTraffic struct {
	results.CatchUpTraffic

	term uint64
}

// trafficTo returns what the leader has sent to a node, or nil if that is unknown. It does not wait
// for an election, which would hold up the script.
func (inj *Injector) trafficTo(ctx context.Context, id uint64) *sentTraffic {
	if !inj.bed.HasStatus {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, trafficTimeout)
	defer cancel()
	for _, n := range inj.bed.Nodes.Nodes() {
		if n.Exited() || n.Paused() {
			continue
		}
		if st, err := inj.bed.Nodes.Status(ctx, n); err == nil && st.GetRole() == clusterv1.Role_ROLE_LEADER {
			return trafficInStatus(st, id)
		}
	}
	return nil
}

// trafficInStatus returns what a leader has sent to a node. It returns nil for an older build of
// raftkv, which does not count that.
func trafficInStatus(st *clusterv1.StatusResponse, id uint64) *sentTraffic {
	counters := testbed.PeerCounters(st, id) // nil for a node that is not a member yet
	messages, isCounted := counters["append_chunks_sent"]
	if counters != nil && !isCounted {
		return nil
	}
	return &sentTraffic{
		CatchUpTraffic: results.CatchUpTraffic{Messages: messages, ResentBytes: counters["entry_resent_bytes"]},
		term:           st.GetTerm(),
	}
}

// recordTraffic records what a node was sent between two samples. That is unknown if either is nil
// or if the leader has changed.
func (inj *Injector) recordTraffic(before, after *sentTraffic) {
	var traffic *results.CatchUpTraffic
	if before != nil && after != nil && before.term == after.term {
		traffic = &results.CatchUpTraffic{
			Messages:    testbed.CounterDelta(after.Messages, before.Messages),
			ResentBytes: testbed.CounterDelta(after.ResentBytes, before.ResentBytes),
		}
	}
	inj.mu.Lock()
	defer inj.mu.Unlock()
	inj.catchUpTraffic = append(inj.catchUpTraffic, traffic)
}

// totalTraffic returns the sum over all nodes, or nil if there are none or any of them is nil.
func totalTraffic(byNode []*results.CatchUpTraffic) *results.CatchUpTraffic {
	if len(byNode) == 0 || slices.Contains(byNode, nil) {
		return nil
	}
	var total results.CatchUpTraffic
	for _, traffic := range byNode {
		total.Messages += traffic.Messages
		total.ResentBytes += traffic.ResentBytes
	}
	return &total
}
