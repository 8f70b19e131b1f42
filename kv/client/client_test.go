package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"

	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func TestOperations(t *testing.T) {
	c := newClient(t, clienttest.Start(t, 1))
	ctx := testutil.Context(t)
	got, err := c.Get(ctx, []byte("a"), linearizable)
	require.NoError(t, err)
	require.False(t, got.GetFound())
	for version := range uint64(2) {
		w, err := c.Put(ctx, []byte("a"), []byte{byte(version)})
		require.NoError(t, err)
		require.Equal(t, version+1, w.GetVersion())
	}
	got, err = c.Get(ctx, []byte("a"), stale)
	require.NoError(t, err)
	require.Equal(t, []byte{1}, got.GetValue())
	for expect, swapped := range []bool{false, true} {
		swap, err := c.CompareAndSwap(ctx, &kvv1.CompareAndSwapRequest{
			Key:    []byte("a"),
			Expect: []byte{byte(expect)},
			Value:  []byte("x"),
		})
		require.NoError(t, err)
		require.Equal(t, swapped, swap.GetSucceeded())
	}
	batch, err := c.Batch(ctx, []*kvv1.Operation{put("b", "1"), put("c", "2")})
	require.NoError(t, err)
	require.Len(t, batch.GetResults(), 2)
	del, err := c.Delete(ctx, []byte("c"))
	require.NoError(t, err)
	require.True(t, del.GetDeleted())
}

func put(key, value string) *kvv1.Operation {
	return &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: []byte(key), Value: []byte(value)}
}

func get(key string) *kvv1.Operation {
	return &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte(key)}
}

// For each way in which the first attempt of a write or a read can fail, the client retries
// correctly and reports the right error.
func TestRetryRules(t *testing.T) {
	step := func(err error) clienttest.Step { return clienttest.Step{Err: err} }
	applied := func(err error) clienttest.Step { return clienttest.Step{Err: err, Apply: true} }
	plain := status.Error
	cases := []struct {
		name  string
		step  clienttest.Step
		write bool
		calls int // number of calls that reach the node
		code  codes.Code
		want  kvv1.Applied
	}{
		{
			name:  "rejected while stopping",
			step:  step(clienttest.Rejection(codes.Unavailable, "stopping")),
			write: true,
			calls: 2,
		},
		{
			name:  "rejected by admission control",
			step:  step(clienttest.Rejection(codes.ResourceExhausted, "overloaded")),
			write: true,
			calls: 2,
		},
		{
			name:  "invalid",
			step:  step(clienttest.Rejection(codes.InvalidArgument, "empty key")),
			write: true,
			calls: 1,
			code:  codes.InvalidArgument,
			want:  appliedNo,
		},
		{
			name:  "deadline on arrival",
			step:  step(clienttest.Rejection(codes.DeadlineExceeded, "late")),
			write: true,
			calls: 1,
			code:  codes.DeadlineExceeded,
			want:  appliedNo,
		},
		{
			name:  "unknown after a lost leadership",
			step:  applied(clienttest.UnknownOutcome(codes.Unavailable, "leadership lost")),
			write: true,
			calls: 1,
			code:  codes.Unavailable,
			want:  appliedUnknown,
		},
		{
			name:  "no details, applied",
			step:  applied(plain(codes.Unavailable, "gone")),
			write: true,
			calls: 1,
			code:  codes.Unavailable,
			want:  appliedUnknown,
		},
		{
			name:  "no details, not applied",
			step:  step(plain(codes.Unavailable, "gone")),
			write: true,
			calls: 1,
			code:  codes.Unavailable,
			want:  appliedUnknown,
		},
		{
			name:  "no details, precondition",
			step:  step(plain(codes.FailedPrecondition, "no")),
			write: true,
			calls: 1,
			code:  codes.FailedPrecondition,
			want:  appliedUnknown,
		},
		{
			name:  "not implemented by gRPC",
			step:  step(plain(codes.Unimplemented, "unknown service")),
			write: true,
			calls: 2,
		},
		{
			name:  "read, unavailable",
			step:  step(plain(codes.Unavailable, "gone")),
			calls: 2,
		},
		{
			name:  "read, unknown outcome is ignored",
			step:  step(clienttest.UnknownOutcome(codes.Unavailable, "x")),
			calls: 2,
		},
		{
			name:  "read, invalid",
			step:  step(clienttest.Rejection(codes.InvalidArgument, "empty key")),
			calls: 1,
			code:  codes.InvalidArgument,
			want:  appliedNo,
		},
		{
			name:  "read, internal error from a proxy",
			step:  step(plain(codes.Internal, "broken")),
			calls: 2,
		},
		{
			name:  "read, internal error from the node",
			step:  step(clienttest.UnknownOutcome(codes.Internal, "broken")),
			calls: 1,
			code:  codes.Internal,
			want:  appliedNo,
		},
	}
	for i := range 2 * len(cases) { // each case batched and unary
		tc := cases[i/2]
		unary := i%2 == 1
		t.Run(fmt.Sprintf("%s/unary=%v", tc.name, unary), func(t *testing.T) {
			cluster := clienttest.Start(t, 1)
			c := newClientWithConfig(t, client.Config{Endpoints: cluster.Addresses(), RefreshInterval: -1, Unary: unary})
			ctx := testutil.Context(t)
			method := clienttest.Get
			var err error
			if tc.write {
				method = clienttest.Put
				cluster.Node(1).Script(method, tc.step)
				_, err = c.Put(ctx, []byte("k"), []byte("v"))
			} else {
				cluster.Node(1).Script(method, tc.step)
				_, err = c.Get(ctx, []byte("k"), linearizable)
			}
			assert.Equal(t, tc.code, status.Code(err))
			assert.Equal(t, tc.want, client.Applied(err))
			n := cluster.Node(1).CallCount(method)
			assert.Equal(t, tc.calls, n, "%d calls arrived", n)
			if n := cluster.WriteCount("k"); n > 1 {
				t.Errorf("the write was applied %d times", n)
			}
			var e *client.Error
			if err != nil && (!errors.As(err, &e) || e.Method != method) {
				t.Errorf("error is %T of method %q", err, e.Method)
			}
		})
	}
}

func TestFollowsTheLeader(t *testing.T) {
	cluster := clienttest.Start(t, 3)
	cluster.SetLeader(3)
	c := newClient(t, cluster, 1)
	ctx := testutil.Context(t)
	for i := range 10 {
		_, err := c.Put(ctx, []byte("k"), []byte("v"))
		require.NoError(t, err)
		if i == 4 {
			cluster.SetLeader(2)
		}
	}
	// Each change of leadership causes one rejection.
	for id, want := range map[uint64]int{1: 1, 2: 5, 3: 6} {
		n := cluster.Node(id).CallCount(clienttest.Put)
		assert.Equal(t, want, n, "node %d got %d puts", id, n)
	}
	n := cluster.WriteCount("k")
	assert.Equal(t, 10, n, "%d writes applied, want 10", n)
}

// Calls wait for an election, even if some nodes are down and UnreachableTimeout is short.
func TestWaitsForALeader(t *testing.T) {
	t.Parallel()
	cluster := clienttest.Start(t, 3)
	cluster.SetLeader(0)
	elect := clienttest.Step{Before: func() { cluster.SetLeader(2) }}
	// The election ends after each node was asked twice.
	cluster.Node(3).Script(clienttest.Put, clienttest.Step{}, elect)
	c := newClientWithConfig(t, client.Config{
		Endpoints:       append([]string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"}, cluster.Addresses()...),
		RefreshInterval: -1, UnreachableTimeout: time.Nanosecond,
	})
	_, err := c.Put(testutil.Context(t), []byte("k"), nil)
	require.NoError(t, err)
	assert.GreaterOrEqual(t, cluster.Node(2).CallCount(clienttest.Put), 2, "node 2 was not asked before the election")
}

// If another server listens at a node's old address, the client tries the next node.
func TestFailsOverFromUnrelatedServer(t *testing.T) {
	lis := testutil.Listen(t)
	unrelated := grpc.NewServer()
	t.Cleanup(unrelated.Stop)
	go func() { _ = unrelated.Serve(lis) }()
	cfg := client.Config{Endpoints: []string{lis.Addr().String(), clienttest.Start(t, 1).Addresses()[0]}}
	_, err := newClientWithConfig(t, cfg).Put(testutil.Context(t), []byte("k"), nil)
	assert.NoError(t, err)
	_, err = newClientWithConfig(t, cfg).Get(testutil.Context(t), []byte("k"), linearizable)
	assert.NoError(t, err)
}

// A follower that keeps naming the dead leader doesn't keep the client from trying the
// third node.
func TestStaleLeaderHint(t *testing.T) {
	cluster := clienttest.Start(t, 3)
	dead := &kvv1.NotLeader{LeaderId: 1, LeaderAddress: cluster.Node(1).Address}
	st, err := status.New(codes.FailedPrecondition, "not the leader").WithDetails(&kvv1.Outcome{Applied: appliedNo}, dead)
	require.NoError(t, err)
	for range 1000 {
		cluster.Node(2).Script(clienttest.Put, clienttest.Step{Err: st.Err()})
	}
	cluster.SetLeader(3)
	cluster.Node(1).Stop()
	c := newClient(t, cluster)
	_, err = c.Put(testutil.Context(t), []byte("k"), nil)
	require.NoError(t, err)
}

// If two nodes name each other as the leader, the client backs off instead of bouncing between
// them.
func TestRedirectLoopBacksOff(t *testing.T) {
	cluster := clienttest.Start(t, 2)
	for id, other := range map[uint64]uint64{1: 2, 2: 1} {
		st, err := status.New(codes.FailedPrecondition, "not the leader").WithDetails(
			&kvv1.Outcome{Applied: appliedNo}, &kvv1.NotLeader{LeaderId: other, LeaderAddress: cluster.Node(other).Address})
		require.NoError(t, err)
		for range 1000 {
			cluster.Node(id).Script(clienttest.Put, clienttest.Step{Err: st.Err()})
		}
	}
	_, err := newClient(t, cluster).Put(testutil.ContextWithTimeout(t, 300*time.Millisecond), []byte("k"), nil)
	n := cluster.Node(1).CallCount(clienttest.Put) + cluster.Node(2).CallCount(clienttest.Put)
	require.Error(t, err, "%d puts", n)
	require.LessOrEqual(t, n, 100, "%d puts", n)
}

func TestUnreachable(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	cluster.Node(1).Stop()
	// A deadline could end an attempt, and would then be the error.
	c := newClientWithConfig(t, client.Config{
		Endpoints:       cluster.Addresses(),
		RefreshInterval: -1,
		RetryTimeout:    100 * time.Millisecond,
	})
	_, err := c.Put(t.Context(), []byte("k"), nil)
	requireFailure(t, err, codes.Unavailable, appliedNo)
	require.EqualError(t, err, "Put: Unavailable: dial tcp "+cluster.Node(1).Address+": connect: connection refused")
	_, err = c.Get(t.Context(), []byte("k"), linearizable)
	assert.Equal(t, appliedNo, client.Applied(err), "get: %v", err)

	// If an earlier attempt reached a node, the error includes its cause too. There is time for two
	// attempts.
	survivor := clienttest.Start(t, 1)
	survivor.SetLeader(0)
	c = newClientWithConfig(t, client.Config{
		Endpoints:       append(survivor.Addresses(), cluster.Addresses()...),
		RefreshInterval: -1,
		RetryTimeout:    4 * time.Millisecond,
	})
	_, err = c.Put(t.Context(), []byte("k"), nil)
	requireFailure(t, err, codes.Unavailable, appliedNo)
	require.ErrorContains(t, err, "connection refused; previous attempt: not the leader")
}

// A caller's own deadline is not the leader's fault and does not make other calls fail over.
func TestDeadline(t *testing.T) {
	testutil.SkipIfShort(t)
	cluster := clienttest.Start(t, 2)
	c := newClientWithConfig(t, client.Config{
		Endpoints:       cluster.Addresses(),
		RefreshInterval: -1,
		AttemptTimeout:  time.Minute,
	})
	_, err := c.Put(testutil.Context(t), []byte("warm"), nil)
	require.NoError(t, err)
	cluster.Node(1).Script(clienttest.Put, clienttest.Step{Delay: time.Minute})
	_, err = c.Put(testutil.ContextWithTimeout(t, shortTimeout), []byte("k"), nil)
	requireFailure(t, err, codes.DeadlineExceeded, appliedUnknown)
	require.NotContains(t, err.Error(), "attempt-timeout")
	cluster.Node(1).Script(clienttest.Get, clienttest.Step{Delay: time.Minute})
	_, err = c.Get(testutil.ContextWithTimeout(t, shortTimeout), []byte("k"), linearizable)
	requireFailure(t, err, codes.DeadlineExceeded, appliedNo)
	cluster.Node(1).Script(clienttest.Get, clienttest.Step{Err: clienttest.Rejection(codes.Unavailable, "no leader")},
		clienttest.Step{Err: clienttest.Rejection(codes.DeadlineExceeded, "too late")})
	_, err = newClient(t, cluster, 1).Get(testutil.Context(t), []byte("k"), linearizable)
	require.EqualError(t, err, "Get: DeadlineExceeded: too late; previous attempt: no leader")
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	calls := cluster.Node(1).CallCount(clienttest.Put)
	_, err = c.Put(canceled, []byte("k"), nil)
	requireFailure(t, err, codes.Canceled, appliedNo)
	require.Equal(t, calls, cluster.Node(1).CallCount(clienttest.Put))
}

// The client abandons an unresponsive node and tries another, even if the connection is alive. It
// does not do so for a write that the unresponsive node may still apply.
func TestAttemptTimeout(t *testing.T) {
	testutil.SkipIfShort(t)
	cluster := clienttest.Start(t, 3)
	const attemptTimeout = shortTimeout // all other responses arrive sooner
	c := newClientWithConfig(t, client.Config{
		Endpoints:       cluster.Addresses(),
		RefreshInterval: -1,
		AttemptTimeout:  attemptTimeout,
	})
	hangOn := func(method string) {
		t.Helper()
		if _, err := c.Put(t.Context(), []byte("warm"), nil); err != nil { // find the leader, node 1
			t.Fatal(err)
		}
		cluster.Node(1).Script(method, clienttest.Step{Delay: time.Minute, Before: func() { cluster.SetLeader(2) }})
	}

	hangOn(clienttest.Get)
	if _, err := c.Get(t.Context(), []byte("k"), linearizable); err != nil {
		t.Errorf("a read: %v", err)
	}

	cluster.SetLeader(1)
	hangOn(clienttest.Put)
	_, err := c.Put(t.Context(), []byte("k"), nil)
	requireFailure(t, err, codes.DeadlineExceeded, appliedUnknown)
	require.Contains(t, err.Error(), "within attempt-timeout="+attemptTimeout.String())
	_, err = c.Put(t.Context(), []byte("k"), nil)
	assert.NoError(t, err, "the write after it")

	// Calls that may legitimately take long have no attempt timeout.
	cluster.SetLeader(1)
	_, err = c.Put(t.Context(), []byte("warm"), nil)
	require.NoError(t, err)
	var calls sync.WaitGroup
	cluster.Node(1).Script(clienttest.AddLearner, clienttest.Step{Delay: 2 * attemptTimeout})
	calls.Go(func() {
		_, err := c.AddLearner(t.Context(), 4, "127.0.0.1:4")
		assert.NoError(t, err)
		assert.Equal(t, 1, cluster.Node(1).CallCount(clienttest.AddLearner))
	})
	cluster.Node(1).Script(clienttest.Status, clienttest.Step{Delay: time.Minute})
	calls.Go(func() {
		st, err := c.FirstStatus(testutil.ContextWithTimeout(t, 15*time.Second))
		assert.NoError(t, err)
		assert.EqualValues(t, 2, st.GetNodeId())
	})
	calls.Wait()
}

// A call without a deadline fails after Config.RetryTimeout, however many attempts it makes.
func TestRetryTimeout(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	cluster.SetLeader(0)
	c := newClientWithConfig(t, client.Config{
		Endpoints:       cluster.Addresses(),
		RefreshInterval: -1,
		RetryTimeout:    200 * time.Millisecond,
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer time.AfterFunc(20*time.Second, cancel).Stop()
	_, err := c.Put(ctx, []byte("k"), nil)
	requireFailure(t, err, codes.FailedPrecondition, appliedNo)
}

func TestSizeLimits(t *testing.T) {
	t.Run("rejected by the client", func(t *testing.T) {
		cluster := clienttest.Start(t, 1)
		cluster.Node(1).MaxRequestSize = 1000
		c := newClient(t, cluster)
		// The encoding has 2 bytes before the key and 3 before the value.
		const fits = 1000 - 3 - 3
		_, err := c.Put(t.Context(), []byte("k"), make([]byte, fits))
		require.NoError(t, err)
		_, err = c.Put(t.Context(), []byte("k"), make([]byte, fits+1))
		requireFailure(t, err, codes.ResourceExhausted, appliedNo)
		require.Contains(t, err.Error(), "request of 1001 bytes exceeds the cluster's max-request-size=1000")
		require.ErrorContains(t, err, "send less data, or raise that limit, whose maximum is 64MiB")
		_, err = c.Put(t.Context(), []byte("k"), make([]byte, kvv1.MaxRequestSize))
		require.ErrorContains(t, err, "send less data, because the maximum of that limit is 64MiB")
		require.Equal(t, 1, cluster.Node(1).CallCount(clienttest.Put))
	})
	t.Run("rejected by the server", func(t *testing.T) {
		cluster := clienttest.Start(t, 1)
		cluster.Node(1).Options = []grpc.ServerOption{grpc.MaxRecvMsgSize(1000)}
		cluster.Node(1).Restart()
		attempts := 0
		count := func(
			ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
			opts ...grpc.CallOption,
		) error {
			if method == kvv1.KV_Put_FullMethodName {
				attempts++
			}
			return invoke(ctx, method, req, reply, conn, opts...)
		}
		c := newClientWithConfig(t, client.Config{
			Endpoints: cluster.Addresses(), RefreshInterval: -1, RetryTimeout: time.Second,
			Unary: true, DialOptions: []grpc.DialOption{grpc.WithUnaryInterceptor(count)},
		})
		_, err := c.Put(testutil.Context(t), []byte("k"), make([]byte, 100<<10))
		// A proxy sends the same error for a response that exceeds its own limit.
		requireFailure(t, err, codes.ResourceExhausted, appliedUnknown)
		assert.Equal(t, 1, attempts)
	})
	t.Run("response too large", func(t *testing.T) {
		cluster := clienttest.Start(t, 1)
		_, err := newClient(t, cluster).Put(t.Context(), []byte("k"), make([]byte, 3<<20))
		require.NoError(t, err)
		for _, option := range []grpc.CallOption{grpc.EmptyCallOption{}, grpc.UseCompressor(gzip.Name)} {
			c := newClientWithConfig(t, client.Config{
				Endpoints: cluster.Addresses(), RefreshInterval: -1,
				DialOptions: []grpc.DialOption{grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<20), option)},
			})
			session, err := c.OpenSession(t.Context(), 0)
			require.NoError(t, err)
			batch := []*kvv1.Operation{put("other", ""), get("k")}
			_, err = c.Batch(t.Context(), batch)
			requireFailure(t, err, codes.ResourceExhausted, appliedUnknown)
			_, err = session.Batch(t.Context(), batch)
			requireFailure(t, err, codes.ResourceExhausted, appliedUnknown)
		}
	})
}

func TestScan(t *testing.T) {
	cluster := clienttest.Start(t, 3)
	c := newClient(t, cluster)
	ctx := testutil.Context(t)
	putConcurrently(ctx, t, c, 25)
	node := cluster.Node(1)
	scan := func(between func()) (keys int, err error) { // between the first two keys
		for _, err := range c.Scan(ctx, &kvv1.ScanRequest{Prefix: []byte("k"), Limit: 10}, linearizable) {
			if err != nil {
				return keys, err
			}
			if keys++; keys == 1 {
				between()
			}
		}
		return keys, nil
	}
	for _, between := range []func(){
		func() {},
		func() { // the client keeps the token of the next page valid
			for before := node.CallCount(clienttest.Scan); node.CallCount(clienttest.Scan) < before+2; {
				time.Sleep(time.Millisecond)
			}
		},
		func() { // if a page fails temporarily, the client asks the same node again
			node.Script(clienttest.Scan, clienttest.Step{Err: status.Error(codes.Unavailable, "")})
		},
		func() { // only the node that issued a token accepts it, although calls go elsewhere now
			cluster.SetLeader(2)
			_, err := c.Put(ctx, []byte("other"), nil)
			require.NoError(t, err)
		},
	} {
		keys, err := scan(between)
		require.NoError(t, err)
		require.Equal(t, 25, keys)
	}
	require.Zero(t, cluster.Node(2).CallCount(clienttest.Scan))
	for _, limit := range []uint32{10, 100} {
		keys := 0
		req := &kvv1.ScanRequest{Prefix: []byte("k"), Limit: limit, StopAtLimit: true}
		for _, err := range c.Scan(ctx, req, linearizable) {
			require.NoError(t, err)
			keys++
		}
		require.EqualValues(t, min(limit, 25), keys)
	}
	// An error ends the scan after the keys received so far.
	keys, err := scan(func() {
		expired := clienttest.Rejection(codes.FailedPrecondition, "token expired")
		cluster.Node(2).Script(clienttest.Scan, clienttest.Step{Err: expired})
	})
	requireFailure(t, err, codes.FailedPrecondition, appliedNo)
	require.Equal(t, 10, keys)
}

func TestRefreshesInBackground(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	asked := make(chan struct{}, 10)
	for range 3 {
		cluster.Node(1).Script(clienttest.Status, clienttest.Step{Before: func() { asked <- struct{}{} }})
	}
	newClientWithConfig(t, client.Config{Endpoints: cluster.Addresses(), RefreshInterval: time.Millisecond})
	for range 3 {
		select {
		case <-asked:
		case <-testutil.Context(t).Done():
			t.Fatal("the client did not refresh the members")
		}
	}
}

func TestSeveralConnections(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	c := newClientWithConfig(t, client.Config{Endpoints: cluster.Addresses(), Conns: 3, RefreshInterval: -1})
	for range 9 {
		_, err := c.Put(t.Context(), []byte("k"), nil)
		require.NoError(t, err)
	}
}

func TestInvalidConfig(t *testing.T) {
	for _, cfg := range []client.Config{
		{},
		{Endpoints: []string{""}},
		{Endpoints: []string{"a:1"}, Conns: -1},
		{Endpoints: []string{"a:1"}, AttemptTimeout: -1},
	} {
		_, err := client.New(cfg)
		assert.Error(t, err, "%+v was accepted", cfg)
	}
}

// A call that can't succeed isn't sent.
func TestCallsThatAreNotSent(t *testing.T) {
	c := newClient(t, clienttest.Start(t, 1))
	_, err := c.OpenSession(t.Context(), -1)
	requireFailure(t, err, codes.InvalidArgument, appliedNo)
	_, err = c.Put(t.Context(), []byte("k"), nil)
	require.NoError(t, err)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = c.Put(canceled, []byte("k"), nil)
	requireFailure(t, err, codes.Canceled, appliedNo)
	assert.NotErrorIs(t, err, io.EOF)
}

func TestAppliedOfForeignErrors(t *testing.T) {
	for _, tc := range []struct {
		err  error
		want kvv1.Applied
	}{
		{nil, kvv1.Applied_APPLIED_UNSPECIFIED},
		{errors.New("something"), appliedUnknown},
		{status.Error(codes.Unavailable, ""), appliedUnknown},
		{clienttest.Rejection(codes.Unavailable, ""), appliedNo},
		{fmt.Errorf("put: %w", clienttest.Rejection(codes.Unavailable, "")), appliedNo},
		{(&kvv1.OperationError{Code: uint32(codes.Internal)}).Err(), appliedUnknown},
	} {
		got := client.Applied(tc.err)
		assert.Equal(t, tc.want, got, "Applied(%v) = %v", tc.err, got)
	}
}

// If the endpoints belong to several clusters, no call goes to any of them, because another client
// might pick a different one.
func TestEndpointsOfSeveralClusters(t *testing.T) {
	one := clienttest.Start(t, 2)
	other := clienttest.Start(t, 1)
	endpoints := append(one.Addresses(), other.Addresses()...)
	c := newClientWithConfig(t, client.Config{Endpoints: endpoints, RefreshInterval: -1})
	c.SetDiscoveryGrace(time.Minute)
	ctx := testutil.Context(t)
	require.Error(t, c.Refresh(ctx))
	_, err := c.Put(ctx, []byte("k"), nil)
	requireFailure(t, err, codes.FailedPrecondition, appliedNo)
	require.Contains(t, err.Error(), endpoints[0]+" to ")
	require.Contains(t, err.Error(), endpoints[2]+" to ")
	_, err = c.Get(ctx, []byte("k"), linearizable)
	requireFailure(t, err, codes.FailedPrecondition, appliedNo)
	other.Node(1).Stop()
	_, err = c.Put(ctx, []byte("k"), nil)
	require.NoError(t, err, "after the mistake is corrected")
}

// The addresses of a host name are compared like listed endpoints.
func TestNameOfSeveralClusters(t *testing.T) {
	one := clienttest.Start(t, 2)
	put := func(endpoints ...string) error {
		c := newClientWithConfig(t, client.Config{Endpoints: endpoints, RefreshInterval: -1})
		c.SetDiscoveryGrace(time.Minute)
		_, err := c.Put(testutil.Context(t), []byte("k"), nil)
		return err
	}
	mixed := testutil.SharedName(t, one.Node(1).Address, clienttest.Start(t, 1).Node(1).Address)
	for _, endpoints := range [][]string{{mixed}, {one.Node(1).Address, mixed}} {
		err := put(endpoints...)
		requireFailure(t, err, codes.FailedPrecondition, appliedNo)
		assert.ErrorContains(t, err, "(an address of "+mixed+")")
	}
	assert.Empty(t, one.Keys())
	assert.NoError(t, put(testutil.SharedName(t, one.Addresses()...)))
}

// A node may send its response to the discovery request and then fail the RPC.
func TestDiscoveryResponseFollowedByError(t *testing.T) {
	lis := testutil.Listen(t)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		require.NoError(t, s.SendMsg(&clusterv1.DescribeResponse{ClusterId: 1}))
		return status.Error(codes.Unavailable, "stopping")
	}))
	go server.Serve(lis) //nolint:errcheck // ends with the server
	defer server.Stop()
	c := newClientWithConfig(t, client.Config{
		Endpoints:       []string{lis.Addr().String()},
		RetryTimeout:    -1,
		RefreshInterval: -1,
	})
	_, err := c.Put(t.Context(), []byte("k"), nil)
	requireFailure(t, err, codes.Unavailable, appliedNo)
}
