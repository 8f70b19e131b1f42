package target

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/internal/load"
	"raftlab/internal/dial"
	"raftlab/internal/h2"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// prepared calls the nodes by package h2. The Go client chooses the address, and repeats what a node rejected: it
// waits where that helps, and finds the new leader.
type prepared struct {
	*raftkv

	leader atomic.Pointer[route] // to the believed leader; nil if unknown

	mu      sync.Mutex
	cluster string
	nodes   map[string][]*h2.Client // by address
}

// route is a way to a node. It is immutable.
type route struct {
	conns  []*h2.Client
	leader uint64 // the id of the leader when the route was chosen; 0 for reads on any node
	chosen time.Time
}

// rerouteInterval is how often a route that doesn't end at the leader is reconsidered while the leader stays the same.
const rerouteInterval = 5 * time.Second

// outdated reports whether there may be a better route, given the leader that a follower's response named.
func (r *route) outdated(named *kvv1.NotLeader) bool {
	return named != nil && (named.GetLeaderId() != r.leader || time.Since(r.chosen) > rerouteInterval)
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
	if to, err := t.route(ctx, false, number); err == nil {
		_ = to.conns[number%len(to.conns)].Connect(ctx)
	}
	m := newMessages(t.options)
	return func(ctx context.Context, op *load.Op) load.Result {
		spread := op.Kind == load.Get && t.options.read.Spread()
		to, err := t.route(ctx, spread, number)
		if err != nil {
			return t.do(ctx, op)
		}
		attempt, cancel := ctx, context.CancelFunc(func() {})
		if t.options.AttemptTimeout > 0 {
			attempt, cancel = context.WithTimeout(ctx, t.options.AttemptTimeout)
		}
		r := m.call(attempt, to.conns[number%len(to.conns)], op)
		cancel()
		if r.Err == nil && to.outdated(m.leader(op)) {
			t.leader.CompareAndSwap(to, nil)
		}
		if r.Err == nil || ctx.Err() != nil {
			return r
		}
		if !spread && status.Code(r.Err) != codes.ResourceExhausted { // not the answer of a busy leader
			t.leader.CompareAndSwap(to, nil)
		}
		if op.Kind == load.Get || h2.IsUnprocessed(r.Err) || client.Applied(r.Err) == kvv1.Applied_APPLIED_NO {
			return t.do(ctx, op)
		}
		return r
	}, nil
}

// route returns the route for a client's call: toward the leader, or to the client's share of the endpoints.
func (t *prepared) route(ctx context.Context, spread bool, number int) (*route, error) {
	if to := t.leader.Load(); to != nil && !spread {
		return to, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if to := t.leader.Load(); to != nil && !spread {
		return to, nil
	}
	address := t.options.Endpoints[number%len(t.options.Endpoints)]
	to := &route{}
	if !spread || t.cluster == "" {
		st, err := t.client.FirstStatus(ctx)
		if err != nil {
			return nil, err
		}
		t.cluster = fmt.Sprintf("%016x", st.GetClusterId())
		if !spread {
			if st.GetLeaderAddress() == "" {
				return nil, errors.New("no node leads")
			}
			address = t.client.WriteAddress(ctx, st)
			to.leader = st.GetLeaderId()
			to.chosen = time.Now()
		}
	}
	if t.nodes[address] == nil {
		t.nodes[address] = t.dial(address)
	}
	to.conns = t.nodes[address]
	if !spread {
		t.leader.Store(to)
	}
	return to, nil
}

func (t *prepared) dial(address string) (conns []*h2.Client) {
	var secure *tls.Config
	if t.options.Certificate != nil {
		secure = t.options.Certificate.ClientTLSConfig(0)
	}
	for range t.options.Conns {
		conns = append(conns, h2.NewClient(address, secure, hpack.HeaderField{Name: dial.ClusterHeader, Value: t.cluster}))
	}
	return conns
}
