// Package clienttest simulates a cluster for tests of clients: gRPC servers on loopback with
// scripted faults. One node of package node does the work for all of them.
//
//	cluster := clienttest.Start(t, 3)
//	cluster.Node(1).Script(clienttest.Put, clienttest.Step{Err: clienttest.Rejection(codes.Unavailable, "stopping")})
//	c, err := client.New(client.Config{Endpoints: cluster.Addresses()})
//
// The first node is the leader. Applied counts the writes of a key, which shows whether one
// was applied twice.
package clienttest

import (
	"cmp"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"raftlab/kv"
	"raftlab/kv/node"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Cluster is a set of nodes that share one store.
type Cluster struct {
	nodes []*Node

	worker     *node.Node
	membership *kvv1.Membership // never changes
	leader     atomic.Uint64    // 0: none
}

// Start starts nodes 1 to n and stops them at the end of the test.
func Start(tb testing.TB, n int) *Cluster {
	tb.Helper()
	c := New(n)
	tb.Cleanup(c.Close)
	return c
}

// New starts nodes 1 to n without a test. Close stops them. New panics if it can't listen.
func New(n int) *Cluster {
	c := &Cluster{worker: startWorker()}
	c.leader.Store(1)
	c.membership = &kvv1.Membership{ClusterId: c.worker.Membership().GetClusterId()}
	for id := uint64(1); id <= uint64(n); id++ {
		node := &Node{ID: id, KVServer: c.worker.KV(), cluster: c, scripts: map[string][]Step{}, calls: map[string]int{}}
		node.Restart()
		c.nodes = append(c.nodes, node)
		c.membership.Voters = append(c.membership.Voters, id)
		c.membership.Nodes = append(c.membership.Nodes, &kvv1.Member{Id: id, Address: node.Address})
	}
	return c
}

// startWorker starts a node that is a cluster of its own.
func startWorker() *node.Node {
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	cfg := node.DefaultConfig()
	cfg.Addr, cfg.PeerAddr, cfg.Join = l.Addr().String(), "127.0.0.1:0", l.Addr().String()
	n, err := node.New(node.Options{Config: cfg, ClientListener: l})
	if err == nil {
		err = n.Start()
	}
	if err != nil {
		panic(err)
	}
	for n.Leader() == 0 {
		time.Sleep(time.Millisecond)
	}
	return n
}

// Close stops all nodes.
func (c *Cluster) Close() {
	for _, node := range c.nodes {
		node.Stop()
	}
	_ = c.worker.Stop(context.Background())
}

// Node returns the node with an id.
func (c *Cluster) Node(id uint64) *Node { return c.nodes[id-1] }

// Addresses returns the addresses of all nodes, in order of id.
func (c *Cluster) Addresses() []string {
	addresses := make([]string, 0, len(c.nodes))
	for _, n := range c.nodes {
		addresses = append(addresses, n.Address)
	}
	return addresses
}

// SetLeader moves leadership; 0 leaves the cluster without a leader.
func (c *Cluster) SetLeader(id uint64) { c.leader.Store(id) }

// WriteCount returns the number of applied writes of a key since it was created.
func (c *Cluster) WriteCount(key string) int {
	item, _, _ := c.worker.Store().Get([]byte(key))
	return int(item.Version)
}

// Keys returns the existing keys, sorted.
func (c *Cluster) Keys() (keys []string) {
	c.worker.Store().View().Scan(nil, nil, func(item kv.Item) bool {
		keys = append(keys, string(item.Key))
		return true
	})
	return keys
}

// Node is the server of one node.
type Node struct {
	ID      uint64
	Address string
	// OnMessage handles the messages of Stream, if set before the first one. answer
	// computes the results, send sends some of them. An error ends the stream.
	OnMessage func(req *kvv1.StreamRequest, answer func(*kvv1.StreamRequest) *kvv1.StreamResponse,
		send func(*kvv1.StreamResponse) error) error
	MaxRequestSize uint64 // told to clients, not enforced; 0: no limit
	// Options for the server, effective from the next Restart.
	Options  []grpc.ServerOption
	Problem  string // in the answer to Status, like Counters
	Counters map[string]uint64

	kvv1.KVServer // of the worker
	clusterv1.UnimplementedClusterServer
	cluster *Cluster
	server  *grpc.Server
	served  chan struct{}

	mu      sync.Mutex
	scripts map[string][]Step
	calls   map[string]int
}

// Stop immediately stops the server and closes its connections.
func (n *Node) Stop() {
	if n.server == nil {
		return
	}
	n.server.Stop()
	<-n.served
	n.server = nil
}

// Restart stops the server and starts it at the same address. It panics if it can't listen.
func (n *Node) Restart() {
	n.Stop()
	var config net.ListenConfig
	l, err := config.Listen(context.Background(), "tcp", cmp.Or(n.Address, "127.0.0.1:0"))
	if err != nil {
		panic(err)
	}
	n.Address = l.Addr().String()
	server, served := grpc.NewServer(append([]grpc.ServerOption{
		grpc.UnaryInterceptor(n.serve), grpc.MaxRecvMsgSize(64 << 20),
		grpc.StaticStreamWindowSize(1 << 20), grpc.StaticConnWindowSize(1 << 20),
	}, n.Options...)...), make(chan struct{})
	kvv1.RegisterKVServer(server, n)
	clusterv1.RegisterClusterServer(server, n)
	n.server, n.served = server, served
	go func() {
		defer close(served)
		// Serve ends with Stop. If the listener fails, calls fail.
		_ = server.Serve(l)
	}()
}

// Rejection returns the error of a request that was not applied.
func Rejection(code codes.Code, message string) error {
	return refuse(code, message, &kvv1.Outcome{Applied: kvv1.Applied_APPLIED_NO})
}

// UnknownOutcome returns the error of a request that may have been applied.
func UnknownOutcome(code codes.Code, message string) error {
	return refuse(code, message, &kvv1.Outcome{Applied: kvv1.Applied_APPLIED_UNKNOWN})
}

func refuse(code codes.Code, message string, details ...protoadapt.MessageV1) error {
	st, err := status.New(code, message).WithDetails(details...)
	if err != nil {
		panic(err) // a well-known message always marshals
	}
	return st.Err()
}

// notLeader returns the refusal of a node that doesn't lead.
func (n *Node) notLeader() error {
	detail := &kvv1.NotLeader{LeaderId: n.cluster.leader.Load()}
	if detail.LeaderId != 0 {
		detail.LeaderAddress = n.cluster.Node(detail.LeaderId).Address
	}
	return refuse(codes.FailedPrecondition, "not the leader", &kvv1.Outcome{Applied: kvv1.Applied_APPLIED_NO}, detail)
}

// administer answers a request about the cluster, or returns nil for another.
func (n *Node) administer(req any) any {
	c, m := n.cluster, n.cluster.membership
	switch req := req.(type) {
	case *clusterv1.InitRequest:
		return &clusterv1.InitResponse{ClusterId: m.GetClusterId(), NodeId: n.ID, Created: true}
	case *clusterv1.DescribeRequest:
		self := &kvv1.Member{Id: n.ID, Address: n.Address}
		return &clusterv1.DescribeResponse{Node: self, ClusterId: m.GetClusterId(), MaxRequestSize: n.MaxRequestSize}
	case *clusterv1.AddLearnerRequest:
		return &clusterv1.AddLearnerResponse{Membership: m}
	case *clusterv1.ChangeMembershipRequest:
		return &clusterv1.ChangeMembershipResponse{Membership: m}
	case *clusterv1.RemoveNodeRequest:
		return &clusterv1.RemoveNodeResponse{Membership: m}
	case *clusterv1.TransferLeadershipRequest:
		c.leader.Store(req.GetTo())
		return &clusterv1.TransferLeadershipResponse{LeaderId: req.GetTo(), Term: 4}
	case *clusterv1.StatusRequest:
		st := &clusterv1.StatusResponse{
			NodeId: n.ID, ClusterId: m.GetClusterId(), Term: 3, LeaderId: c.leader.Load(), Membership: m,
			Problem: n.Problem, Counters: n.Counters,
		}
		if st.LeaderId != 0 {
			st.LeaderAddress = c.Node(st.LeaderId).Address
		}
		return st
	}
	return nil
}
