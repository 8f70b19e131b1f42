package testbed

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/results"
	"raftlab/kv/node"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	"raftlab/transport"
)

// RPCMeter finds the longest unary RPC between the nodes of raftkv during a window, or during its time
// slices. The nodes time their own RPCs, so no clocks need to agree. A nil meter measures nothing. It is
// safe for concurrent use.
type RPCMeter struct {
	nodes *cluster.Cluster

	mu sync.Mutex
	// first holds each node's status at the start of the period, or nil if it did not respond. A node
	// that has started since then has no entry. The map is nil between two periods.
	first        map[*cluster.Node]*clusterv1.StatusResponse
	longest      *clusterv1.Span
	isIncomplete bool // the RPCs of some node are unknown
}

// mayUseUnaryRPCs reports whether a cluster needs a meter. The others are spared its requests.
func mayUseUnaryRPCs(s *variant.Spec) bool {
	isUnary := func(cfg node.Config) bool { return cfg.PeerTransport == transport.PeerTransportUnary }
	return s.IsExternal() || slices.ContainsFunc(s.NodeConfigs(), isUnary)
}

// Begin starts a period whose RPCs count.
func (m *RPCMeter) Begin(ctx context.Context) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	nodes := m.nodes.Nodes()
	statuses := make([]*clusterv1.StatusResponse, len(nodes))
	var requests sync.WaitGroup
	for i, n := range nodes {
		requests.Go(func() { statuses[i] = m.status(ctx, n, math.MaxInt64) }) // only its clock matters
	}
	requests.Wait()

	m.first = map[*cluster.Node]*clusterv1.StatusResponse{}
	for i, n := range nodes {
		m.first[n] = statuses[i]
	}
}

// Collect asks a node for its longest RPC of the current period, if there is one. Call it before
// killing or pausing the node, which [RPCMeter.End] can then no longer ask.
func (m *RPCMeter) Collect(ctx context.Context, n *cluster.Node) {
	if m == nil || n.Exited() || n.Paused() {
		return
	}
	m.mu.Lock()
	isMeasuring := m.first != nil
	first, wasRunning := m.first[n]
	m.mu.Unlock()
	if !isMeasuring {
		return
	}

	st := m.status(ctx, n, max(1, first.GetActivity().GetNowUnixNanos())) // 1 asks a new node for everything
	// An external endpoint may lead to a different node each time.
	knowsStart := !wasRunning || st.GetNodeId() == first.GetNodeId()

	m.mu.Lock()
	defer m.mu.Unlock()
	switch rpc := st.GetActivity().GetLongestUnaryRpc(); {
	case st == nil, !knowsStart:
		m.isIncomplete = true
	case rpc.GetDurationNanos() > m.longest.GetDurationNanos():
		m.longest = rpc
	}
}

// End ends the current period.
func (m *RPCMeter) End(ctx context.Context) {
	if m == nil {
		return
	}
	var requests sync.WaitGroup
	for _, n := range m.nodes.Nodes() {
		requests.Go(func() { m.Collect(ctx, n) })
	}
	requests.Wait()

	m.mu.Lock()
	defer m.mu.Unlock()
	m.first = nil
}

// Longest returns the duration of the longest RPC of all periods in nanoseconds, or 0 if there was none.
func (m *RPCMeter) Longest() (ns int64, doubts results.Doubts) {
	if m == nil {
		return 0, doubts
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.longest != nil && (m.longest.GetUnfinished() || m.isIncomplete) {
		doubts.CensoredMetrics = []string{results.MetricLongestRPC}
	}
	return int64(m.longest.GetDurationNanos()), doubts
}

// status returns a node's status with its activity since a time on its clock, or nil if it does not respond.
func (m *RPCMeter) status(ctx context.Context, n *cluster.Node, sinceUnixNanos int64) *clusterv1.StatusResponse {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	st, _ := m.nodes.StatusWithActivity(ctx, n, time.Unix(0, sinceUnixNanos))
	return st
}
