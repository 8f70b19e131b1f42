package node

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"raftlab/internal/dial"
	"raftlab/internal/testutil"
	"raftlab/kv/internal/kvtest"
	"raftlab/kv/internal/rpcerror"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport/auth"
)

// startWithLearner starts a single voter, which stays the leader even on a slow machine, and a
// learner that knows it.
func startWithLearner(t *testing.T, set func(*Options)) (leader, learner *testNode) {
	t.Helper()
	leader = startCluster(t, 1, set)[0]
	return leader, addLearner(t, leader, 2, set)
}

func addLearner(t *testing.T, leader *testNode, id uint64, set func(*Options)) *testNode {
	t.Helper()
	learner := startNode(t, id, func(o *Options) {
		o.Config.ElectionTicks = 1200 // so that it remembers a silent leader for minutes
		set(o)
	})
	_, err := leader.cluster.AddLearner(testutil.Context(t), &clusterv1.AddLearnerRequest{Id: id, Address: learner.Addr()})
	require.NoError(t, err)
	testutil.Eventually(t, "the learner knows the leader", func() bool { return learner.forwarder.OtherLeader() != nil })
	return learner
}

// crashAll stops nodes immediately. In a graceful stop, the last one would spend an election
// timeout trying to transfer its leadership.
func crashAll(members ...*testNode) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for _, m := range members {
		_ = m.Stop(ctx) // the cleanup of startNode checks the error
	}
}

func noForward(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, dial.NoForwardHeader, "1")
}

// Every method that needs the leader works on another node, and the response names the leader.
func TestEveryMethodIsForwarded(t *testing.T) {
	leader, m := startWithLearner(t, func(o *Options) {
		o.Config.ElectionTicks = 1200 // the transfer must not time out on a slow machine
	})
	defer crashAll(leader, m)
	ctx := testutil.Context(t)
	key := []byte("k")
	want := &kvv1.NotLeader{LeaderId: leader.ID(), LeaderAddress: leader.Addr()}
	namesLeader := func(resp interface{ GetLeader() *kvv1.NotLeader }, err error) {
		t.Helper()
		require.NoError(t, err)
		testutil.Equal(t, want, resp.GetLeader())
	}

	namesLeader(m.kv.Put(ctx, &kvv1.PutRequest{Key: key, Value: []byte("1")}))
	namesLeader(m.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("large"), Value: make([]byte, 1<<20)}))
	mismatch, err := m.kv.CompareAndSwap(ctx, &kvv1.CompareAndSwapRequest{Key: []byte("large"), Expect: key})
	namesLeader(mismatch, err)
	assert.Len(t, mismatch.GetValue(), 1<<20)
	swap := &kvv1.CompareAndSwapRequest{Key: key, Expect: []byte("1"), Value: []byte("2")}
	namesLeader(m.kv.CompareAndSwap(ctx, swap))
	got, err := m.kv.Get(ctx, &kvv1.GetRequest{Key: key, Consistency: lease})
	namesLeader(got, err)
	assert.Equal(t, "2", string(got.GetValue()))
	deleted, err := m.kv.Delete(ctx, &kvv1.DeleteRequest{Key: []byte("large")})
	namesLeader(deleted, err)
	assert.True(t, deleted.GetDeleted())
	batch, err := m.kv.Batch(ctx, &kvv1.BatchRequest{
		Operations: []*kvv1.Operation{op(1, opPut, "k", "3"), op(2, opGet, "k", "")},
	})
	namesLeader(batch, err)
	assert.Equal(t, "3", string(batch.GetResults()[1].GetValue()))
	page, err := m.kv.Scan(ctx, &kvv1.ScanRequest{Consistency: lease})
	require.NoError(t, err)
	assert.Len(t, page.GetItems(), 1)

	session, err := m.kv.OpenSession(ctx, &kvv1.OpenSessionRequest{})
	namesLeader(session, err)
	id := session.GetSessionId()
	once := &kvv1.PutRequest{Key: []byte("once"), Session: &kvv1.SessionCommand{SessionId: id, Sequence: 1}}
	for range 2 {
		written, err := m.kv.Put(ctx, once)
		namesLeader(written, err)
		assert.EqualValues(t, 1, written.GetVersion())
	}
	namesLeader(m.kv.RenewSession(ctx, &kvv1.RenewSessionRequest{SessionId: id}))
	namesLeader(m.kv.CloseSession(ctx, &kvv1.CloseSessionRequest{SessionId: id}))
	_, err = m.kv.Put(ctx, once)
	_, direct := leader.kv.Put(ctx, once)
	require.Error(t, direct)
	testutil.Equal(t, status.Convert(direct).Proto(), status.Convert(err).Proto(), "the leader's error")

	third := startNode(t, 3, nil)
	namesLeader(m.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 3, Address: third.Addr()}))
	namesLeader(m.cluster.RemoveNode(ctx, &clusterv1.RemoveNodeRequest{Id: 3}))
	written, err := leader.kv.Put(ctx, &kvv1.PutRequest{Key: key})
	require.NoError(t, err)
	assert.Nil(t, written.GetLeader(), "the leader's own response")
	namesLeader(m.cluster.ChangeMembership(ctx, &clusterv1.ChangeMembershipRequest{Voters: []uint64{1, 2}}))
	namesLeader(m.cluster.TransferLeadership(ctx, &clusterv1.TransferLeadershipRequest{To: 2}))
}

// A stock gRPC client behind a round-robin load balancer can write, and can read all pages of a
// scan.
func TestBehindLoadBalancer(t *testing.T) {
	set := func(*Options) {}
	leader, second := startWithLearner(t, set)
	third := addLearner(t, leader, 3, set)
	stock := kvv1.NewKVClient(dialPort(t, testutil.GRPCProxy(t, leader.Addr(), second.Addr(), third.Addr()).Addr))
	ctx := testutil.Context(t)
	const keys = 9
	for i := range keys {
		_, err := stock.Put(ctx, &kvv1.PutRequest{Key: []byte(strconv.Itoa(i))})
		require.NoError(t, err)
	}
	assert.EqualValues(t, keys/3, second.fetchStatus(ctx, t).GetCounters()["forwarded_requests"])
	scan := &kvv1.ScanRequest{Limit: 1}
	for i := range keys {
		page, err := stock.Scan(ctx, scan)
		require.NoError(t, err)
		require.Len(t, page.GetItems(), 1)
		assert.Equal(t, strconv.Itoa(i), string(page.GetItems()[0].GetKey()))
		scan.PageToken = page.GetNextPageToken()
	}
}

// The writes on a stream stay in order when they are forwarded, and each gets a response.
func TestForwardedStreamKeepsItsOrder(t *testing.T) {
	leader, m := startWithLearner(t, func(*Options) {})
	stream, err := m.kv.Stream(testutil.Context(t))
	require.NoError(t, err)
	const writes = 1000 // several times as many as a stream may have in flight
	go func() {
		for i := range uint64(writes) {
			assert.NoError(t, stream.Send(&kvv1.StreamRequest{Operations: []*kvv1.Operation{op(i+1, opPut, "k", "")}}))
		}
		assert.NoError(t, stream.CloseSend())
	}()
	for range writes {
		resp, err := stream.Recv()
		require.NoError(t, err)
		result := resp.GetResults()[0]
		require.Equal(t, result.GetId(), result.GetVersion(), "%v", result)
		require.Equal(t, leader.Addr(), result.GetLeader().GetLeaderAddress())
	}
	_, err = stream.Recv()
	assert.ErrorIs(t, err, io.EOF)
}

// A stream keeps working while its node becomes the leader and then a follower again.
func TestForwardedStreamFollowsTheLeader(t *testing.T) {
	members := startStableCluster(t, 2, nil)
	ctx := testutil.Context(t)
	stream, err := members[1].kv.Stream(ctx)
	require.NoError(t, err)
	for i, leader := range []uint64{1, 2, 1} {
		_, err := members[0].cluster.TransferLeadership(ctx, &clusterv1.TransferLeadershipRequest{To: leader})
		require.NoError(t, err)
		testutil.Eventually(t, "node 2 knows the leader", func() bool { return members[1].replica.Leader() == leader })
		result := kvtest.Exchange(t, stream, op(1, opPut, "k", ""))[0]
		assert.EqualValues(t, i+1, result.GetVersion(), "%v", result)
		assert.Equal(t, leader == 1, result.GetLeader() != nil)
	}
}

// fakeLeader replaces the leader's client port for the requests that a learner forwards.
type fakeLeader struct {
	received chan context.Context // the context of each RPC, once its first message has arrived
	outcome  chan error           // ends an RPC
	down     atomic.Bool          // rejects connections
}

func startWithFakeLeader(t *testing.T, set func(*Config)) (*fakeLeader, *testNode) {
	t.Helper()
	fake := &fakeLeader{received: make(chan context.Context, 100), outcome: make(chan error, 100)}
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, rpc grpc.ServerStream) error {
		if err := rpc.RecvMsg(&emptypb.Empty{}); err != nil {
			return err
		}
		fake.received <- rpc.Context()
		select {
		case err := <-fake.outcome:
			return err
		case <-rpc.Context().Done():
			return rpc.Context().Err()
		}
	}))
	listener := testutil.Listen(t)
	go server.Serve(listener) //nolint:errcheck // ends with Stop
	m := addLearner(t, startCluster(t, 1, nil)[0], 2, func(o *Options) {
		set(&o.Config)
		o.ClientDial = func(ctx context.Context, _ string) (net.Conn, error) {
			if fake.down.Load() {
				return nil, io.ErrClosedPipe
			}
			return new(net.Dialer).DialContext(ctx, "tcp", listener.Addr().String())
		}
	})
	t.Cleanup(server.Stop)
	return fake, m
}

// putAsync starts a put, as a unary RPC or on a stream, and returns a channel that receives its
// error.
func putAsync(ctx context.Context, m *testNode, onStream bool) <-chan error {
	return putValueAsync(ctx, m, onStream, "")
}

// putValueAsync is like putAsync, for a given value.
func putValueAsync(ctx context.Context, m *testNode, onStream bool, value string) <-chan error {
	put := func() error {
		if !onStream {
			_, err := m.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k"), Value: []byte(value)})
			return err
		}
		stream, err := m.kv.Stream(ctx)
		if err != nil {
			return err
		}
		_ = stream.Send(&kvv1.StreamRequest{Operations: []*kvv1.Operation{op(1, opPut, "k", value)}})
		resp, err := stream.Recv()
		if err != nil {
			return err
		}
		return resp.GetResults()[0].GetError().Err()
	}
	result := make(chan error, 1)
	go func() { result <- put() }()
	return result
}

// If the leader is overloaded, the client learns that it may retry a forwarded write.
func TestForwardedWriteToOverloadedLeader(t *testing.T) {
	fake, m := startWithFakeLeader(t, func(*Config) {})
	for _, onStream := range []bool{false, true} {
		fake.outcome <- rpcerror.OverloadedStatus()
		err := <-putAsync(testutil.Context(t), m, onStream)
		kvtest.RequireStatus(t, err, codes.ResourceExhausted, notApplied, "memory-limit")
	}
}

// A forwarded write carries the client's deadline and cancellation, and can't be forwarded again.
// If its outcome is unknown, the client is told so, and the write isn't retried.
func TestForwardedWriteWithoutResponse(t *testing.T) {
	fake, m := startWithFakeLeader(t, func(*Config) {})
	for _, onStream := range []bool{false, true} {
		ctx := testutil.Context(t)
		result := putAsync(ctx, m, onStream)
		forwarded := <-fake.received
		assert.NotEmpty(t, metadata.ValueFromIncomingContext(forwarded, dial.NoForwardHeader))
		assert.Equal(t, []string{fmt.Sprintf("%016x", m.member.ClusterID())},
			metadata.ValueFromIncomingContext(forwarded, dial.ClusterHeader))
		want, _ := ctx.Deadline()
		got, _ := forwarded.Deadline()
		assert.WithinDuration(t, want, got, 10*time.Second, "the deadline")
		fake.outcome <- status.Error(codes.Unavailable, "connection reset")
		kvtest.RequireStatus(t, <-result, codes.Unavailable, outcomeUnknown, "forwarded to node 1")

		abandoned, cancel := context.WithCancel(context.Background())
		result = putAsync(abandoned, m, onStream)
		forwarded = <-fake.received
		cancel()
		require.Error(t, <-result)
		testutil.Eventually(t, "the leader sees the cancellation", func() bool { return forwarded.Err() != nil })

		requireNothingHeld(t, m)
		assert.Empty(t, fake.received, "a write was sent twice")
	}
}

// A forwarded write ends one election timeout after a leader change, even if the previous leader
// never responds.
func TestForwardedWriteEndsAfterLeaderChange(t *testing.T) {
	t.Parallel()
	_, m := startWithFakeLeader(t, func(c *Config) { c.ElectionTicks = 4 })
	ctx := testutil.Context(t)
	for _, onStream := range []bool{false, true} {
		attempt, cancel := context.WithCancel(ctx)
		result := putAsync(attempt, m, onStream)
		var err error
		testutil.Eventually(t, "a forwarded write ends", func() bool {
			m.onLeaderChange(0)
			select {
			case err = <-result:
			default:
				return false
			}
			if _, applied, _ := kvtest.ErrorDetails(err); applied == notApplied {
				result = putAsync(attempt, m, onStream) // with so short a timeout, the learner may forget its leader
				return false
			}
			return true
		})
		cancel() // ends the streams of rejected attempts
		kvtest.RequireStatus(t, err, codes.Unavailable, outcomeUnknown, "forwarded to node 1")
		requireNothingHeld(t, m)
	}
}

// A write that hasn't left the node is rejected as not applied, and the error names the leader.
func TestWritesThatAreNotForwarded(t *testing.T) {
	fake, m := startWithFakeLeader(t, func(*Config) {})
	ctx := testutil.Context(t)
	check := func(ctx context.Context) {
		for _, onStream := range []bool{false, true} {
			err := <-putAsync(ctx, m, onStream)
			kvtest.RequireStatus(t, err, codes.FailedPrecondition, notApplied, "not the leader")
			_, _, leader := kvtest.ErrorDetails(err)
			assert.EqualValues(t, 1, leader.GetLeaderId())
		}
	}
	check(noForward(ctx))
	fake.down.Store(true)
	check(ctx)
	assert.Empty(t, fake.received)
}

// Forwarded writes count against the limit on memory in flight.
func TestForwardingIsBounded(t *testing.T) {
	fake, m := startWithFakeLeader(t, func(c *Config) { c.MemoryLimit = 8 * smallLimit })
	ctx := testutil.Context(t)
	const forwardedBytes = 32 << 10 // the least that a forwarded write counts with
	for range smallLimit / forwardedBytes {
		select {
		case <-fake.received:
		case err := <-putAsync(ctx, m, false):
			kvtest.RequireStatus(t, err, codes.ResourceExhausted, notApplied, "memory-limit")
			return
		}
	}
	assert.Fail(t, "no write was rejected")
}

// requestWithoutReading opens streams on one connection and sends compare-and-swaps on each that
// return the value of "k". The version of the key "count" shows how many were applied.
func requestWithoutReading(t *testing.T, m *testNode, streams, swaps int) {
	t.Helper()
	operations := []*kvv1.Operation{op(1, opSwap, "k", ""), op(2, opPut, "count", "")}
	message, err := proto.Marshal(&kvv1.StreamRequest{Operations: operations})
	require.NoError(t, err)
	c := dialRaw(t, m.Addr())
	for range streams {
		c.open(callHeaders(kvv1.KV_Stream_FullMethodName))
		for range swaps {
			c.send(message, false)
		}
	}
}

// watchedConn records that it has been closed.
type watchedConn struct {
	net.Conn

	closed *atomic.Bool
}

func (c watchedConn) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

// The leader closes the connection that carries the stream of a client that doesn't read. The
// forwarded writes of other clients must not share that connection.
func TestStalledStreamHarmsNoOtherClient(t *testing.T) {
	var stalled, othersClosed, stalledClosed atomic.Bool
	leader := startCluster(t, 1, func(o *Options) { o.Config.MemoryLimit = 64 << 20 })[0]
	m := addLearner(t, leader, 2, func(o *Options) {
		o.ClientDial = func(ctx context.Context, address string) (net.Conn, error) {
			closed := &othersClosed
			if stalled.Load() {
				closed = &stalledClosed
			}
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			return watchedConn{Conn: conn, closed: closed}, err
		}
	})
	defer crashAll(leader, m)
	ctx := testutil.Context(t)
	require.NoError(t, <-putAsync(ctx, m, false))
	require.NoError(t, putValue(ctx, leader.kv, make([]byte, 5<<20))) // more than a connection's share

	stalled.Store(true)
	leader.limiter.SetStallTimeout(100 * time.Millisecond)
	requestWithoutReading(t, m, 1, 10)
	testutil.Eventually(t, "the leader closes a connection", func() bool {
		_, _ = leader.kv.Get(ctx, &kvv1.GetRequest{Key: []byte("k")}, grpc.MaxCallRecvMsgSize(6<<20)) // needs the room
		return stalledClosed.Load() || othersClosed.Load()
	})
	assert.False(t, othersClosed.Load())
}

// A follower stops fetching responses for a client that doesn't read them, however many streams
// that client has.
func TestUnreadForwardedResponses(t *testing.T) {
	const valueSize, streams = 3 << 20, 40
	leader, m := startWithLearner(t, func(o *Options) { o.Config.MemoryLimit = 64 << 20 })
	defer crashAll(leader, m)
	ctx := testutil.Context(t)
	require.NoError(t, putValue(ctx, leader.kv, make([]byte, valueSize)))
	testutil.Eventually(t, "the learner has the value", func() bool { return m.store.ValueSize([]byte("k")) > 0 })
	m.limiter.SetStallTimeout(time.Hour)
	leader.limiter.SetStallTimeout(time.Hour)
	before := testutil.LiveHeap()
	requestWithoutReading(t, m, streams, 1)
	testutil.Eventually(t, "each swap is applied or waits for room", func() bool {
		count, _, _ := leader.store.Get([]byte("count"))
		return count.Version+m.limiter.Stats().Waiting == streams
	})
	got, err := leader.kv.Get(ctx, &kvv1.GetRequest{Key: []byte("k")})
	require.NoError(t, err, "another client")
	assert.Len(t, got.GetValue(), valueSize)
	testutil.Eventually(t, "less than half of the 120 MiB is in memory", func() bool {
		return testutil.LiveHeap()-before < 60<<20
	})
}

// Forwarding gives neither a client nor a node any privilege that the leader would deny it.
func TestForwardingGrantsNoRights(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, m := startWithLearner(t, func(o *Options) {
		withTLS(t, dir)(o)
		if o.Config.ID == 2 {
			o.Config.ClientAuth = clientAuthOff
		}
	})
	ctx := testutil.Context(t)
	as := func(identity auth.Identity) *testNode {
		conn := dialAs(t, dir, identity, m.Addr())
		return &testNode{kv: kvv1.NewKVClient(conn), cluster: clusterv1.NewClusterClient(conn)}
	}
	for _, onStream := range []bool{false, true} {
		require.NoError(t, <-putAsync(ctx, as(clientIdentity), onStream))
		kvtest.RequireStatus(t, <-putAsync(ctx, as(anonymousIdentity), onStream), codes.FailedPrecondition, notApplied,
			"not the leader")
	}
	remove := &clusterv1.RemoveNodeRequest{Id: 2}
	_, err := as(clientIdentity).cluster.RemoveNode(ctx, remove)
	kvtest.RequireStatus(t, err, codes.PermissionDenied, notApplied, "administrator")
	_, err = as(adminIdentity).cluster.RemoveNode(ctx, remove)
	kvtest.RequireStatus(t, err, codes.FailedPrecondition, notApplied, "not the leader")
}

// Forwarding neither compresses nor enlarges a request, so it needs no room below the leader's limit.
func TestForwardingAtTheRequestLimit(t *testing.T) {
	const limit = 4096
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t, 2, "max-request-size", strconv.Itoa(limit), "compression", "zstd")
		req := &kvv1.PutRequest{Key: []byte("k"), Value: make([]byte, limit-6)}
		_, _ = rand.Read(req.GetValue()) // never fails
		require.Equal(t, limit, proto.Size(req))
		_, err := c.newClient(t, 2, false).Put(t.Context(), req.GetKey(), req.GetValue())
		require.NoError(t, err)

		req.Value = make([]byte, limit)
		_, err = c.members[1].KV().Put(t.Context(), req) // as the HTTP API does
		kvtest.RequireStatus(t, err, codes.InvalidArgument, notApplied, "exceeds max-request-size=4096 of node 1")
	})
}
