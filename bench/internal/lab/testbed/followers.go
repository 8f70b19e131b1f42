package testbed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/report/humanize"
	"raftlab/bench/target"
	"raftlab/internal/timer"
)

// A quorum hides a follower that has stopped replicating: the clients notice nothing, and the
// cluster may even be faster. This file finds such a follower in any store that reports its applied
// index.

const (
	// observeTimeout limits one question to a node.
	observeTimeout = 2 * time.Second
	// minFollowerPollInterval is the first pause between two questions. Later ones are a tenth of the
	// wait so far.
	minFollowerPollInterval = 5 * time.Millisecond
)

// ErrNoStatus is wrapped by the error for a running node that has not reported its applied index.
var ErrNoStatus = errors.New("does not report its status")

// LagError says that a follower is behind the leader and does not advance.
type LagError struct {
	// Node is the ID of the follower.
	Node uint64
	// Behind is the difference between the leader's applied index and the follower's. It is 0 if the
	// follower has stopped responding.
	Behind uint64
}

// Error implements error.
func (e *LagError) Error() string {
	switch e.Behind {
	case 0:
		return fmt.Sprintf("node %d is running, but has stopped reporting its status", e.Node)
	case 1:
		return fmt.Sprintf("node %d is 1 entry behind and not advancing", e.Node)
	}
	return fmt.Sprintf("node %d is %s entries behind and not advancing", e.Node, humanize.Integer(e.Behind))
}

// CheckFollowers waits until each running node has either reached the leader's applied index or
// advanced. If one has done neither within patience, it returns a [*LagError]. If that node has not
// responded, and is missing from an earlier sample too, the error wraps [ErrNoStatus] instead: a
// store may serve its status only at the leader. It returns nil if the nodes report no applied
// index, or are external.
func (b *Testbed) CheckFollowers(ctx context.Context, patience time.Duration, earlier Sample) error {
	pending := b.Nodes.Nodes()
	if b.Observe == nil || b.isExternal || len(pending) < 2 {
		return nil
	}
	start := time.Now()
	latest := b.observeEach(ctx, pending)
	first := maps.Clone(latest)
	goal := leaderApplied(latest)
	for {
		pending = slices.DeleteFunc(pending, func(n *cluster.Node) bool {
			if first[n] == nil {
				first[n] = latest[n]
			}
			o := latest[n]
			return goal == 0 || n.Exited() || o != nil && (o.Applied >= goal || o.Applied > first[n].Applied)
		})
		waited := time.Since(start)
		if len(pending) == 0 {
			return nil
		}
		if waited >= patience {
			break
		}
		if err := timer.Sleep(ctx, max(minFollowerPollInterval, waited/10)); err != nil {
			return err
		}
		maps.Copy(latest, b.observeEach(ctx, pending))
	}

	for _, n := range pending {
		if o := latest[n]; o != nil {
			return &LagError{Node: n.ID, Behind: goal - o.Applied}
		}
		if _, hasResponded := earlier.counters[n]; hasResponded {
			return &LagError{Node: n.ID}
		}
	}
	return fmt.Errorf("node %d %w", pending[0].ID, ErrNoStatus)
}

// observeEach asks some nodes concurrently. Those that do not respond are missing from the result.
func (b *Testbed) observeEach(ctx context.Context, nodes []*cluster.Node) map[*cluster.Node]*target.Observation {
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	observations := map[*cluster.Node]*target.Observation{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() {
			if o, err := b.Observe(ctx, n); err == nil {
				mu.Lock()
				defer mu.Unlock()
				observations[n] = o
			}
		})
	}
	wg.Wait()
	return observations
}

// leaderApplied returns the applied index of the leader with the highest term. If the terms can't
// tell, it returns the lowest of those that claim to lead, and if none does, the highest of any
// node.
func leaderApplied(observations map[*cluster.Node]*target.Observation) uint64 {
	var leader *target.Observation
	var highest uint64
	for _, o := range observations {
		highest = max(highest, o.Applied)
		if o.IsLeader && (leader == nil || o.Term > leader.Term || o.Term == leader.Term && o.Applied < leader.Applied) {
			leader = o
		}
	}
	if leader == nil {
		return highest
	}
	return leader.Applied
}

// LeaderDespite waits for a leader like [cluster.Cluster.Leader]. It believes a node that is or was
// partitioned only if no other one claims to lead in the same or a later term, because such a node
// may never learn that it has been deposed.
func (b *Testbed) LeaderDespite(ctx context.Context, suspect uint64) (*cluster.Node, error) {
	leader, err := b.Nodes.Leader(ctx)
	if err != nil || leader.ID != suspect || b.Observe == nil || b.HasStatus { // raftkv's terms have decided
		return leader, err
	}
	observations := b.observeEach(ctx, slices.DeleteFunc(b.Nodes.Nodes(), (*cluster.Node).Paused))
	for n, o := range observations {
		if claim := observations[leader]; n != leader && o.IsLeader && (claim == nil || o.Term >= claim.Term) {
			return n, nil
		}
	}
	return leader, nil
}

// CheckCrashes returns the error of a server that has exited without being killed, or nil.
func (b *Testbed) CheckCrashes() error {
	for _, n := range b.Nodes.AllNodes() {
		if n.Crashed() {
			return n.ExitError()
		}
	}
	return nil
}
