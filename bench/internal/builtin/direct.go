package builtin

import (
	"context"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/kv/client"
	"raftlab/kv/node"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Direct returns the driver of a raftkv cluster in this process that is called without gRPC.
func Direct() *driver.Driver {
	d := &driver.Driver{
		Name:         results.TargetDirect,
		Usage:        "nodes that the load generator calls in process, without gRPC",
		Capabilities: Raftkv().Capabilities,
		Backend:      directBackend{},
	}
	d.Topologies = []string{cluster.InProcess}
	d.CallsInProcess = true
	d.SupportsConns = false
	return d
}

type directBackend struct{ raftkvBackend }

func (directBackend) NewClient(cfg driver.ClientConfig) (driver.Client, error) {
	if cfg.Calls == results.CallsBatched { // only for unmeasured work, such as preloading keys
		return newGoClient(cfg)
	}
	return &directClient{nodes: cfg.LocalNodes, read: cfg.ReadMode}, nil
}

// directClient calls the KV service of the leader as a Go method. Follower reads and stale reads go
// to all nodes in round-robin order.
type directClient struct {
	nodes []*node.Node
	read  client.ReadMode
	next  atomic.Uint32 // round-robin counter for reads
}

func (c *directClient) Open(context.Context, int) (load.Sender, error) { return c.send, nil }

func (c *directClient) send(ctx context.Context, op *load.Op) load.Result {
	leader := slices.IndexFunc(c.nodes, func(n *node.Node) bool { return n.Leader() == n.ID() })
	if leader < 0 {
		return load.Result{Err: status.Error(codes.Unavailable, "no leader in this process")}
	}
	n := c.nodes[leader]
	if isRead(op) && c.read.IsLoadBalanced() {
		n = c.nodes[int(c.next.Add(1))%len(c.nodes)]
	}
	if op.Kind == load.Scan {
		return scanPages(op, c.read, func(req *kvv1.ScanRequest) (*kvv1.ScanResponse, error) { return n.KV().Scan(ctx, req) })
	}
	if op.Kind == load.Get {
		return getResult(n.KV().Get(ctx, &kvv1.GetRequest{Key: op.Key, Consistency: c.read.Consistency()}))
	}
	resp, err := n.KV().Put(ctx, &kvv1.PutRequest{Key: op.Key, Value: op.Value})
	return load.Result{ModRevision: resp.GetModRevision(), Err: err}
}

func (c *directClient) Close() error { return nil }
