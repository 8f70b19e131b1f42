package target

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/load"
	"raftlab/internal/h2"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport/dial"
)

// prepared calls the nodes by package h2. What a node refused, the Go client repeats: it waits where that
// helps, and finds the new leader.
type prepared struct {
	*raftkv

	leader atomic.Pointer[[]*h2.Client] // connections to the believed leader; nil if unknown

	mu      sync.Mutex
	cluster string
	nodes   map[string][]*h2.Client // by address
}

func (t *prepared) Close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	errs := []error{t.raftkv.Close()}
	for _, conns := range t.nodes {
		for _, c := range conns {
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}

// Open connects to the leader, so that no handshake counts as load. If it fails, the first call tries again
// and tells the reason.
func (t *prepared) Open(ctx context.Context, number int) (load.Sender, error) {
	if conns, err := t.connections(ctx, false, number); err == nil {
		_ = (*conns)[number%len(*conns)].Connect(ctx)
	}
	m := newMessages(t.options)
	return func(ctx context.Context, op *load.Op) load.Result {
		spread := op.Kind == load.Get && t.options.read.Spread()
		conns, err := t.connections(ctx, spread, number)
		if err != nil {
			return t.do(ctx, op)
		}
		attempt, cancel := ctx, context.CancelFunc(func() {})
		if t.options.AttemptTimeout > 0 {
			attempt, cancel = context.WithTimeout(ctx, t.options.AttemptTimeout)
		}
		r := m.call(attempt, (*conns)[number%len(*conns)], op)
		cancel()
		if r.Err == nil || ctx.Err() != nil {
			return r
		}
		if !spread && status.Code(r.Err) != codes.ResourceExhausted { // not the answer of a busy leader
			t.leader.CompareAndSwap(conns, nil)
		}
		if op.Kind == load.Get || h2.Unprocessed(r.Err) || client.Applied(r.Err) == kvv1.Applied_APPLIED_NO {
			return t.do(ctx, op)
		}
		return r
	}, nil
}

// connections returns those for a client's call: to the leader, or to the client's share of the nodes.
func (t *prepared) connections(ctx context.Context, spread bool, number int) (*[]*h2.Client, error) {
	if conns := t.leader.Load(); conns != nil && !spread {
		return conns, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	address := t.options.Endpoints[number%len(t.options.Endpoints)]
	if conns := t.leader.Load(); conns != nil && !spread {
		return conns, nil
	}
	var leader uint64
	if !spread || t.cluster == "" {
		st, err := t.client.FirstStatus(ctx)
		if err != nil {
			return nil, err
		}
		t.cluster = fmt.Sprintf("%016x", st.GetClusterId())
		if !spread {
			if address = st.GetLeaderAddress(); address == "" {
				return nil, errors.New("no node leads")
			}
			leader = st.GetLeaderId()
		}
	}
	conns := t.nodes[address]
	if conns == nil {
		conns = t.dial(address)
		if !slices.Contains(t.options.Endpoints, address) && conns[0].Connect(ctx) != nil {
			if endpoint := t.endpointOf(ctx, leader); endpoint != "" {
				conns = t.dial(endpoint)
			}
		}
		t.nodes[address] = conns
	}
	if !spread {
		t.leader.Store(&conns)
	}
	return &conns, nil
}

func (t *prepared) dial(address string) (conns []*h2.Client) {
	var secure *tls.Config
	if t.options.Certificate != nil {
		secure = t.options.Certificate.Client(0)
	}
	for range t.options.Conns {
		conns = append(conns, h2.NewClient(address, secure, hpack.HeaderField{Name: dial.ClusterHeader, Value: t.cluster}))
	}
	return conns
}

// endpointOf returns the endpoint that leads to a node, such as a forwarded port; "" for none.
func (t *prepared) endpointOf(ctx context.Context, id uint64) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, endpoint := range t.options.Endpoints {
		if st, err := t.client.Status(ctx, endpoint, false); err == nil && st.GetNodeId() == id {
			return endpoint
		}
	}
	return ""
}
