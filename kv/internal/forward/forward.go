// Package forward sends requests that a node can't serve to a node that can, usually the leader.
// [Forwarder.ToLeader] forwards a unary RPC, and a [Relay] forwards the writes of a stream. They
// guarantee the following:
//
//   - A request makes at most one hop, because forwarded requests carry dial.NoForwardHeader.
//   - A request is retried only if it certainly wasn't applied. Otherwise its outcome is unknown.
//   - The client's deadline and cancellation propagate to the other node.
//   - Forwarding gives a request no privileges that its client lacks.
//   - Forwarded requests and their responses count against this node's limit on memory in flight.
//   - A client that doesn't read its responses blocks no other client.
package forward

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"raftlab/internal/dial"
	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport/auth"
)

// Counters holds the forwarder's metrics.
type Counters struct {
	// Forwarded counts each attempt.
	Forwarded uint64 `counter:"forwarded_requests" usage:"number of RPCs and stream messages forwarded to another node"`
}

// Cluster is what a node knows about its cluster. Its methods must be cheap and safe for concurrent
// use.
type Cluster interface {
	// ClusterID returns the ID of the cluster, or 0 if the node is in none.
	ClusterID() uint64
	// Membership returns the latest membership, which the caller must not modify.
	Membership() *kvv1.Membership
	// IsLeader reports whether this node is the leader.
	IsLeader() bool
	// LeaderHint returns the ID and address of the leader. They are zero if the leader is unknown.
	LeaderHint() *kvv1.NotLeader
}

// Config configures a [Forwarder].
type Config struct {
	// NodeID is the ID of this node.
	NodeID uint64
	// Cluster tells the forwarder where to send requests.
	Cluster Cluster
	// GracePeriod is how long a deposed leader has to report the outcome of the writes that were
	// forwarded to it, and how long a stopping node waits for a leader that has fallen silent.
	GracePeriod time.Duration
	// IdleTimeout is how long other nodes keep a connection open that carries no RPC.
	IdleTimeout time.Duration
	// DialOptions returns the options for connecting to the client port of a node. They include this
	// node's credentials.
	DialOptions func(nodeID uint64) []grpc.DialOption
	// AnonymousDialOption returns an option that replaces those credentials for a client that has
	// presented no certificate. It is nil unless this node admits such clients.
	AnonymousDialOption func(nodeID uint64) grpc.DialOption
}

// Forwarder forwards the requests of one node. It is safe for concurrent use.
type Forwarder struct {
	cfg       Config
	conns     *connPool
	forwarded atomic.Uint64
	stopping  atomic.Bool
	silence   atomic.Pointer[time.Timer] // set by Stop; cancels the calls that were in flight then

	mu sync.Mutex
	// leaderCtx is canceled one grace period after this node learns that the current leader has lost
	// its leadership.
	leaderCtx       context.Context
	cancelLeaderCtx context.CancelFunc
	changed         chan struct{} // closed and replaced at each leader change
	changedAt       time.Time     // zero before the first change
}

// New returns a forwarder, which connects to other nodes as needed. The caller must close it.
func New(cfg Config) *Forwarder {
	f := &Forwarder{cfg: cfg, conns: newConnPool(cfg.dial), changed: make(chan struct{})}
	f.resetLeaderCtx()
	return f
}

// Stop prepares for the node's shutdown: calls are no longer retried, and those in flight are canceled
// once the leader has been silent for a grace period; see [Forwarder.OnMessage].
func (f *Forwarder) Stop() {
	f.stopping.Store(true)
	f.silence.Store(f.startGracePeriod()) // a stopped replica won't report the next leader change
}

// OnMessage must be called for each Raft message from another node. A leader sends heartbeats for as
// long as it works and has a quorum, so a stopping node goes on waiting for it, however slow a write is.
func (f *Forwarder) OnMessage(from uint64) {
	if silence := f.silence.Load(); silence != nil && from == f.cfg.Cluster.LeaderHint().GetLeaderId() {
		silence.Reset(f.cfg.GracePeriod)
	}
}

// Close closes all connections, which aborts the RPCs in flight. Later calls fail.
func (f *Forwarder) Close() { f.conns.close() }

// Counters returns the current metrics.
func (f *Forwarder) Counters() Counters { return Counters{Forwarded: f.forwarded.Load()} }

func (f *Forwarder) resetLeaderCtx() {
	//nolint:gosec // OnLeaderChange cancels it
	f.leaderCtx, f.cancelLeaderCtx = context.WithCancel(context.Background())
}

// OnLeaderChange must be called whenever the leader changes. It gives the previous leader one grace
// period to report the outcome of the writes that were forwarded to it, and then cancels them. A
// leader that is frozen or partitioned would otherwise hold them until their deadlines.
func (f *Forwarder) OnLeaderChange() { f.startGracePeriod() }

// startGracePeriod returns the timer that cancels the calls that are now in flight.
func (f *Forwarder) startGracePeriod() *time.Timer {
	f.mu.Lock()
	defer f.mu.Unlock()
	timer := time.AfterFunc(f.cfg.GracePeriod, f.cancelLeaderCtx)
	f.resetLeaderCtx()
	close(f.changed)
	f.changed = make(chan struct{})
	f.changedAt = time.Now()
	return timer
}

// leaderChanges returns the time of the last leader change, and a channel that the next one closes.
func (f *Forwarder) leaderChanges() (last time.Time, next <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changedAt, f.changed
}

// sleepUntilChange sleeps for d, or until ctx is done or a channel from leaderChanges is closed.
func sleepUntilChange(ctx context.Context, d time.Duration, changed <-chan struct{}) {
	select {
	case <-changed:
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// withLeaderCancel returns a copy of ctx that is also canceled shortly after the next leader
// change.
func (f *Forwarder) withLeaderCancel(ctx context.Context) (context.Context, context.CancelFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(f.leaderCtx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// OtherLeader returns the leader, or nil if the leader is unknown or is this node.
func (f *Forwarder) OtherLeader() *kvv1.NotLeader {
	if f.cfg.Cluster.IsLeader() {
		return nil
	}
	leader := f.cfg.Cluster.LeaderHint()
	if leader.GetLeaderId() == f.cfg.NodeID || leader.GetLeaderAddress() == "" {
		return nil
	}
	return leader
}

// isRemoved reports whether this node has been removed from its cluster. No new leader will contact it, so a
// request would wait for one in vain.
func (f *Forwarder) isRemoved() bool {
	return slices.Contains(f.cfg.Cluster.Membership().GetRemovedIds(), f.cfg.NodeID)
}

// OtherMember returns the member with the given ID, or nil if there is none or it is this node.
func (f *Forwarder) OtherMember(id uint64) *kvv1.Member {
	if id == f.cfg.NodeID {
		return nil
	}
	return f.cfg.Cluster.Membership().Member(id)
}

// CanForward reports whether the request that ctx belongs to may be forwarded.
func (f *Forwarder) CanForward(ctx context.Context) bool {
	if f.cfg.Cluster.ClusterID() == 0 {
		return false
	}
	return len(metadata.ValueFromIncomingContext(ctx, dial.NoForwardHeader)) == 0
}

// ShouldForward reports whether a request that failed locally with err should go to the leader.
func (f *Forwarder) ShouldForward(ctx context.Context, err error) bool {
	return isNotLeaderRejection(err) && f.CanForward(ctx)
}

// isNotLeaderRejection reports whether err means that a request certainly wasn't applied, and only
// because the node isn't the leader.
func isNotLeaderRejection(err error) bool {
	return errors.Is(err, replica.ErrNotLeader) && !errors.Is(err, replica.ErrUnknownOutcome)
}

// clientRPC is an RPC on a pooledConn.
type clientRPC struct {
	grpc.ClientStream

	release func() // ends the RPC; must be called exactly once
}

// startRPC starts an RPC to another node on behalf of the client that ctx belongs to.
func (f *Forwarder) startRPC(
	ctx context.Context, nodeID uint64, address string, desc *grpc.StreamDesc, method string,
) (*clientRPC, error) {
	key := connKey{
		nodeID:    nodeID,
		address:   address,
		anonymous: f.cfg.AnonymousDialOption != nil && auth.IdentityFromContext(ctx) == auth.Identity{},
	}
	if client, ok := peer.FromContext(ctx); ok && desc.ServerStreams && client.Addr != nil {
		key.clientAddr = client.Addr.String()
	}
	conn, err := f.conns.acquire(key)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(ctx, metadata.Pairs(
		dial.ClusterHeader, fmt.Sprintf("%016x", f.cfg.Cluster.ClusterID()),
		dial.NoForwardHeader, "1",
	)))
	rpc := &clientRPC{
		release: func() {
			cancel()
			f.conns.release(key, conn)
		},
	}
	if rpc.ClientStream, err = conn.NewStream(ctx, desc, method); err != nil {
		rpc.release()
		return nil, err
	}
	return rpc, nil
}
