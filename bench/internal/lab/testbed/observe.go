package testbed

import (
	"context"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// ObserveProgress is like Observe, but may leave out everything that does not describe the node's
// position in the log. That makes it cheap enough for raftkv to call it several times a second.
func (b *Testbed) ObserveProgress(ctx context.Context, n *cluster.Node) (*driver.Observation, error) {
	if !b.HasStatus {
		return b.Observe(ctx, n)
	}
	return Progress(b.Nodes.Status(ctx, n))
}

// Progress converts the result of a status request to raftkv into that of [Testbed.ObserveProgress].
func Progress(st *clusterv1.StatusResponse, err error) (*driver.Observation, error) {
	if err != nil {
		return nil, err
	}
	abandoned := make(map[uint64]uint64)
	for _, peer := range st.GetTransport() {
		abandoned[peer.GetId()] = peer.GetCounters()["snapshots_abandoned"]
	}
	return &driver.Observation{
		IsLeader: st.GetRole() == clusterv1.Role_ROLE_LEADER,
		Term:     st.GetTerm(),
		Applied:  st.GetAppliedIndex(),
		Keys:     st.GetKeys(),
		Counters: st.GetCounters(),

		AbandonedSnapshots: abandoned,
	}, nil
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
