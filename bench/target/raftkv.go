package target

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/internal/load"
	"raftlab/kv/client"
	"raftlab/kv/node"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

type raftkv struct {
	client  *client.Client
	options Options
	find    sync.Once
}

func newRaftkv(o Options) (*raftkv, error) {
	c, err := client.New(client.Config{
		Endpoints: o.Endpoints, EndpointsOnly: o.External, Conns: o.Conns, AttemptTimeout: o.AttemptTimeout,
		Unary: o.Calls == Unary || o.Calls == Prepared, DialOptions: append(o.dialOptions(), o.Certificate.DialOption(0)),
	})
	if err != nil {
		return nil, fmt.Errorf("target raftkv: %w", err)
	}
	return &raftkv{client: c, options: o}, nil
}

func (t *raftkv) Open(ctx context.Context, _ int) (load.Sender, error) {
	// A load without writes finds the leader by asking, or else by its calls.
	t.find.Do(func() { _ = t.client.Refresh(ctx) })
	return t.do, nil
}

func (t *raftkv) do(ctx context.Context, op *load.Op) load.Result {
	if op.Kind == load.Get {
		return result(t.client.Get(ctx, op.Key, t.options.read))
	}
	if op.Kind == load.Delete {
		_, err := t.client.Delete(ctx, op.Key)
		return load.Result{Err: err}
	}
	resp, err := t.client.Put(ctx, op.Key, op.Value)
	return load.Result{ModRevision: resp.GetModRevision(), Err: markTooLarge(err)}
}

// markTooLarge marks the Go client's rejection of a request above max-request-size as permanent. A node that is only busy
// uses the same code, but reports an outcome.
func markTooLarge(err error) error {
	if status.Code(err) != codes.ResourceExhausted {
		return err
	}
	if st := status.Convert(err); len(st.Details()) == 0 && strings.Contains(st.Message(), "max-request-size") {
		return Permanent(err)
	}
	return err
}

func (t *raftkv) Close() error { return t.client.Close() }

// direct calls the service of the leader in this process, and reads there or on all nodes.
type direct struct {
	nodes []*node.Node
	read  client.Read
	turns atomic.Uint32 // of nodes that are read on
}

func (t *direct) Close() error { return nil }

func (t *direct) Open(context.Context, int) (load.Sender, error) {
	return func(ctx context.Context, op *load.Op) load.Result {
		leader := slices.IndexFunc(t.nodes, func(n *node.Node) bool { return n.Replica().Leader() == n.ID() })
		if leader < 0 {
			return load.Result{Err: status.Error(codes.Unavailable, "no leader in this process")}
		}
		n := t.nodes[leader]
		if op.Kind == load.Get {
			if t.read.Spread() {
				n = t.nodes[int(t.turns.Add(1))%len(t.nodes)]
			}
			return result(n.KV().Get(ctx, &kvv1.GetRequest{Key: op.Key, Consistency: t.read.Consistency()}))
		}
		resp, err := n.KV().Put(ctx, &kvv1.PutRequest{Key: op.Key, Value: op.Value})
		return load.Result{ModRevision: resp.GetModRevision(), Err: err}
	}, nil
}
