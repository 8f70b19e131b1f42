package node

import (
	"cmp"
	"context"
	"slices"

	"go.etcd.io/raft/v3"

	"raftlab/internal/metric"
	"raftlab/internal/process"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// Status implements Cluster. It doesn't need the leader and waits for nothing except this
// node.
func (s *clusterService) Status(ctx context.Context, req *clusterv1.StatusRequest) (*clusterv1.StatusResponse, error) {
	resp, err := s.n.status(ctx)
	if err != nil {
		return nil, s.errors.toStatus(err)
	}
	if req.GetWithStateHash() {
		// Use one view, so that hash, revision and index match.
		view := s.n.store.View()
		hash, state := view.Hash(), view.State()
		resp.StateHash = hash[:]
		resp.AppliedIndex, resp.Revision, resp.Keys = state.Index, state.Revision, state.Keys
	}
	return resp, nil
}

// status combines the status of the node's parts.
func (n *Node) status(ctx context.Context) (*clusterv1.StatusResponse, error) {
	rs, err := n.replica.Status(ctx)
	if err != nil {
		return nil, err
	}
	state := n.store.State()
	resp := &clusterv1.StatusResponse{
		NodeId: n.self.GetId(), Incarnation: n.self.GetIncarnation(), ClusterId: n.clusterID(),
		Role: roles[rs.Role], Term: rs.Term,
		LeaderId: rs.Leader, LeaderAddress: rs.Membership.Member(rs.Leader).GetAddress(),
		CommitIndex: rs.Commit, AppliedIndex: state.Index,
		LogFirstIndex: rs.FirstIndex, LogLastIndex: rs.LastIndex, LogBytes: rs.LogBytes,
		Membership: rs.Membership, Revision: state.Revision, Keys: state.Keys,
		Counters: map[string]uint64{},
		Problem:  rs.Problem,
		Version:  process.CurrentBuild().Version(),
		Config:   n.cfg.Values(),
	}
	if rs.Role == raft.StateFollower && slices.Contains(rs.Membership.GetLearners(), n.ID()) {
		resp.Role = clusterv1.Role_ROLE_LEARNER
	}
	if resp.GetClusterId() == 0 {
		resp.JoinWaitReason = *n.awaited.Load()
	}
	problems := make(map[uint64]string)
	for _, p := range rs.Progress {
		if p.ID != n.self.GetId() {
			resp.Progress = append(resp.Progress, &clusterv1.PeerProgress{
				Id: p.ID, Learner: p.Learner, MatchIndex: p.Match, RecentActive: p.RecentActive,
				PendingSnapshotIndex: p.PendingSnapshot,
			})
			problems[p.ID] = p.Problem
		}
	}
	counters := map[uint64]map[string]uint64{0: resp.GetCounters()} // by peer
	for _, p := range n.transport.PeerStats() {
		counters[p.ID] = map[string]uint64{}
		resp.Transport = append(resp.Transport, &clusterv1.PeerTransport{
			Id: p.ID, PeerAddress: p.Address, Problem: cmp.Or(p.Problem, problems[p.ID]), Counters: counters[p.ID],
		})
	}
	n.eachMetric(rs, func(peer uint64, m metric.Metric) {
		if m.Kind == metric.KindHistogram {
			if s := m.Histogram.Snapshot(); len(s.Buckets) > 0 {
				resp.Distributions = append(resp.Distributions, &clusterv1.Distribution{
					Name: m.Name, Description: formatHelp(m.Usage), PeerId: peer, Count: s.Count(),
					Mean: s.Mean(), P50: s.Quantile(0.5), P99: s.Quantile(0.99), Max: s.Quantile(1),
				})
			}
		} else if to := counters[peer]; to != nil { // nil of a new peer
			to[m.Name] = m.Value
		}
	})
	return resp, nil
}

var roles = map[raft.StateType]clusterv1.Role{
	raft.StateFollower: clusterv1.Role_ROLE_FOLLOWER, raft.StatePreCandidate: clusterv1.Role_ROLE_PRE_CANDIDATE,
	raft.StateCandidate: clusterv1.Role_ROLE_CANDIDATE, raft.StateLeader: clusterv1.Role_ROLE_LEADER,
}
