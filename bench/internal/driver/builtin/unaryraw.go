package builtin

import (
	"context"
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

// rawClient implements calls=unary-raw. It makes unary RPCs with package h2, which costs the load
// generator much less CPU than grpc-go. The embedded Go client chooses the address and retries
// rejected requests, because it already knows how to back off and to find a new leader.
type rawClient struct {
	*goClient

	leaderRoute atomic.Pointer[route] // nil while the leader is unknown

	mu        sync.Mutex
	clusterID string                  // in hexadecimal; empty until a node has reported it
	conns     map[string][]*h2.Client // by address
}

func newRawClient(fallback *goClient) *rawClient {
	return &rawClient{goClient: fallback, conns: map[string][]*h2.Client{}}
}

// route holds the connections to the node that requests are sent to. It is immutable.
type route struct {
	conns    []*h2.Client
	leaderID uint64 // the leader when the route was chosen; 0 for reads that any node can serve
	chosenAt time.Time
}

// rerouteInterval is how often a route to a follower is reconsidered while the leader is unchanged.
const rerouteInterval = 5 * time.Second

// isOutdated reports whether there may be a better route, given the leader hint in a response.
func (r *route) isOutdated(hint *kvv1.NotLeader) bool {
	return hint != nil && (hint.GetLeaderId() != r.leaderID || time.Since(r.chosenAt) > rerouteInterval)
}

// conn returns the connection that the given load client uses.
func (r *route) conn(clientIndex int) *h2.Client { return r.conns[clientIndex%len(r.conns)] }

// Open connects to the leader so that the handshake is not measured. If that fails, the first call
// tries again and reports the error.
func (c *rawClient) Open(ctx context.Context, clientIndex int) (load.Sender, error) {
	if r, err := c.pickRoute(ctx, false, clientIndex); err == nil {
		_ = r.conn(clientIndex).Connect(ctx)
	}
	caller := newUnaryCaller(c.cfg.ReadMode)
	return func(ctx context.Context, op *load.Op) load.Result {
		anyNode := isRead(op) && c.cfg.ReadMode.IsLoadBalanced()
		r, err := c.pickRoute(ctx, anyNode, clientIndex)
		if err != nil {
			return c.send(ctx, op)
		}

		attemptCtx := ctx
		cancel := context.CancelFunc(func() {})
		if c.cfg.AttemptTimeout > 0 {
			attemptCtx, cancel = context.WithTimeout(ctx, c.cfg.AttemptTimeout)
		}
		result := caller.call(attemptCtx, r.conn(clientIndex), op)
		cancel()
		if result.Err == nil && r.isOutdated(caller.leaderHint(op)) {
			c.leaderRoute.CompareAndSwap(r, nil)
		}
		if result.Err == nil || ctx.Err() != nil {
			return result
		}

		// ResourceExhausted is backpressure from the leader. After any other error, the leader may
		// have changed.
		if !anyNode && status.Code(result.Err) != codes.ResourceExhausted {
			c.leaderRoute.CompareAndSwap(r, nil)
		}
		if isSafeToRetry(op, result.Err) {
			return c.send(ctx, op)
		}
		return result
	}, nil
}

// isSafeToRetry reports whether the failed operation certainly had no effect.
func isSafeToRetry(op *load.Op, err error) bool {
	return isRead(op) || h2.IsUnprocessed(err) || client.Applied(err) == kvv1.Applied_APPLIED_NO
}

// pickRoute returns the route toward the leader or, if any node can serve the request, to the
// endpoint that is assigned to the load client.
func (c *rawClient) pickRoute(ctx context.Context, anyNode bool, clientIndex int) (*route, error) {
	if r := c.leaderRoute.Load(); r != nil && !anyNode {
		return r, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.leaderRoute.Load(); r != nil && !anyNode {
		return r, nil
	}

	address := c.cfg.Endpoints[clientIndex%len(c.cfg.Endpoints)]
	r := &route{}
	if !anyNode || c.clusterID == "" {
		st, err := c.kv.FirstStatus(ctx)
		if err != nil {
			return nil, err
		}
		c.clusterID = fmt.Sprintf("%016x", st.GetClusterId())
		if !anyNode {
			if st.GetLeaderAddress() == "" {
				return nil, errors.New("the cluster has no leader")
			}
			address = c.kv.WriteAddress(ctx, st)
			r.leaderID = st.GetLeaderId()
			r.chosenAt = time.Now()
		}
	}

	if c.conns[address] == nil {
		c.conns[address] = c.dial(address)
	}
	r.conns = c.conns[address]
	if !anyNode {
		c.leaderRoute.Store(r)
	}
	return r, nil
}

// dial creates the connections to one node. The caller must hold c.mu.
func (c *rawClient) dial(address string) []*h2.Client {
	tlsConfig := clientTLSConfig(&c.cfg)
	header := hpack.HeaderField{Name: dial.ClusterHeader, Value: c.clusterID}
	var conns []*h2.Client
	for range c.cfg.Conns {
		conns = append(conns, h2.NewClient(address, tlsConfig, header))
	}
	return conns
}

func (c *rawClient) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	errs := []error{c.goClient.Close()}
	for _, conns := range c.conns {
		for _, conn := range conns {
			errs = append(errs, conn.Close())
		}
	}
	return errors.Join(errs...)
}
