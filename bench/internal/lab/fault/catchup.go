package fault

import (
	"context"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/timer"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// A node that is catching up is polled at intervals of a fraction of the time that it has taken so
// far. That bounds the relative error, and keeps the polls from taking much of its CPU time.
const (
	catchUpResolution      = 0.02
	minCatchUpPollInterval = 2 * time.Millisecond
)

// trafficTimeout limits the wait for the leader's counters.
const trafficTimeout = 5 * time.Second

// join adds an empty node to the cluster as a learner. The time that its process takes to start is
// not part of the catch-up time.
func (inj *Injector) join(ctx context.Context) error {
	inj.logEvent(experiment.ActionJoin, 0, "an empty node joined")
	n, err := inj.bed.Nodes.StartEmptyNode(ctx)
	if err != nil {
		return err
	}
	before := inj.trafficTo(ctx, n.ID)
	start := time.Now()
	if err := inj.bed.Nodes.Join(ctx, n); err != nil {
		return err
	}
	inj.timeCatchUp(ctx, experiment.ActionJoin, start, n, before)
	return nil
}

// timeCatchUp measures, in the background, the time from start until n has applied everything that
// the leader has applied by now. The time is a lower bound if the node never catches up, or does so
// only after the window, because catching up is easier without load.
//
// action is the event that started n. before is the traffic to n at start, or nil if that is unknown.
func (inj *Injector) timeCatchUp(
	window context.Context, action string, start time.Time, n *cluster.Node, before *sentTraffic,
) {
	inj.pollers.Go(func() {
		ctx := inj.recovery
		var leaderApplied, leaderKeys uint64
		recordTime := func(censored bool) {
			elapsed := inj.recordWait(&inj.catchUpTime, start, censored)
			if action == experiment.ActionJoin { // a restarted node already has an unknown part of the data
				inj.recordJoin(leaderKeys, elapsed, censored)
			}
		}
		unreported := false // the store does not report how much it has applied
		for {
			if leaderApplied == 0 {
				if status, err := inj.observeLeader(ctx); err == nil {
					leaderApplied = status.Applied
					leaderKeys = status.Keys
					unreported = leaderApplied == 0
				}
			} else if status, err := inj.bed.Observe(ctx, n); err == nil && status.Applied >= leaderApplied {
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

// observeLeader waits until the cluster has a leader and returns its state.
func (inj *Injector) observeLeader(ctx context.Context) (*target.Observation, error) {
	leader, err := inj.bed.Nodes.Leader(ctx)
	if err != nil {
		return nil, err
	}
	return inj.bed.Observe(ctx, leader)
}

// sentTraffic is what one leader has sent to a node so far.
type sentTraffic struct {
	results.CatchUpTraffic

	term uint64
}

// trafficTo returns what the leader has sent to a node, or nil if that is unknown. It does not wait
// for an election, which would hold up the plan.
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
