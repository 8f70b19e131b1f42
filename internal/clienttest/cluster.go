// Package clienttest provides a fake cluster with scripted faults for testing clients.
//
// Each fake node is a gRPC server on the loopback interface. They all delegate to one real
// single-node cluster, so operations have their real semantics, while the test controls leadership
// and failures.
//
//	cluster := clienttest.Start(t, 3)
//	stopping := clienttest.Rejection(codes.Unavailable, "stopping")
//	cluster.Node(1).Script(clienttest.Put, clienttest.Step{Err: stopping})
//	c, err := client.New(client.Config{Endpoints: cluster.Addresses()})
//
// Node 1 is the initial leader. [Cluster.WriteCount] reveals whether a write was applied twice.
package clienttest

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"raftlab/kv"
	"raftlab/kv/node"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// anyLoopbackPort makes a listener choose a free port.
const anyLoopbackPort = "127.0.0.1:0"

// Cluster is a set of fake nodes that share one store.
type Cluster struct {
	nodes      []*Node
	backend    *node.Node       // the real node that serves all key-value operations
	membership *kvv1.Membership // immutable; membership changes succeed but have no effect
	leader     atomic.Uint64    // 0 if there is no leader
}

// Start starts a cluster with the nodes 1 to size, and stops it when the test ends.
func Start(tb testing.TB, size int) *Cluster {
	tb.Helper()
	c := New(size)
	tb.Cleanup(c.Close)
	return c
}

// New is like [Start] for callers that have no test to clean up after them, such as examples. They
// must call [Cluster.Close]. New panics if it cannot listen.
func New(size int) *Cluster {
	c := &Cluster{backend: startBackend()}
	c.leader.Store(1)
	c.membership = &kvv1.Membership{ClusterId: c.backend.Membership().GetClusterId()}
	for id := uint64(1); id <= uint64(size); id++ {
		n := &Node{
			ID:         id,
			KVServer:   c.backend.KV(),
			cluster:    c,
			scripts:    map[string][]Step{},
			callCounts: map[string]int{},
		}
		n.Restart()
		c.nodes = append(c.nodes, n)
		c.membership.Voters = append(c.membership.Voters, id)
		c.membership.Nodes = append(c.membership.Nodes, &kvv1.Member{Id: id, Address: n.Address})
	}
	return c
}

// startBackend starts a single-node cluster and waits until it has a leader.
func startBackend() *node.Node {
	listener := listen(anyLoopbackPort)
	cfg := node.DefaultConfig()
	cfg.Addr = listener.Addr().String()
	cfg.PeerAddr = anyLoopbackPort
	cfg.Join = cfg.Addr

	n, err := node.New(node.Options{Config: cfg, ClientListener: listener})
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

func listen(address string) net.Listener {
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", address)
	if err != nil {
		panic(err)
	}
	return listener
}

// Close stops all nodes.
func (c *Cluster) Close() {
	for _, n := range c.nodes {
		n.Stop()
	}
	_ = c.backend.Stop(context.Background())
}

// Node returns the node with the given ID.
func (c *Cluster) Node(id uint64) *Node { return c.nodes[id-1] }

// Addresses returns the addresses of all nodes in order of ID.
func (c *Cluster) Addresses() []string {
	addresses := make([]string, 0, len(c.nodes))
	for _, n := range c.nodes {
		addresses = append(addresses, n.Address)
	}
	return addresses
}

// SetLeader makes the node with the given ID the leader. An ID of 0 leaves the cluster without one.
func (c *Cluster) SetLeader(id uint64) { c.leader.Store(id) }

// WriteCount returns the number of writes that have been applied to key since it was created, or 0
// if it does not exist.
func (c *Cluster) WriteCount(key string) int {
	item, _, _ := c.backend.Store().Get([]byte(key))
	return int(item.Version)
}

// Keys returns all keys in the store, sorted.
func (c *Cluster) Keys() (keys []string) {
	c.backend.Store().View().Scan(nil, nil, func(item kv.Item) bool {
		keys = append(keys, string(item.Key))
		return true
	})
	return keys
}
