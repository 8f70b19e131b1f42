package testbed

import (
	"context"
	"slices"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// observeTimeout limits one question to a node.
const observeTimeout = 2 * time.Second

// ObserveProgress is like Observe, but may leave out everything that does not describe the node's
// position in the log. That makes it cheap enough for raftkv to call it several times a second.
func (b *Testbed) ObserveProgress(ctx context.Context, n *cluster.Node) (*target.Observation, error) {
	if !b.HasStatus {
		return b.Observe(ctx, n)
	}
	return Progress(b.Nodes.Status(ctx, n))
}

// Progress converts the result of a status request to raftkv into that of [Testbed.ObserveProgress].
func Progress(st *clusterv1.StatusResponse, err error) (*target.Observation, error) {
	if err != nil {
		return nil, err
	}
	return &target.Observation{
		IsLeader: st.GetRole() == clusterv1.Role_ROLE_LEADER,
		Term:     st.GetTerm(),
		Applied:  st.GetAppliedIndex(),
		Keys:     st.GetKeys(),
		Counters: st.GetCounters(),
	}, nil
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
