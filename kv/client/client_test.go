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
	c, ctx := open(t, clienttest.Start(t, 1)), testutil.Context(t)
	got, err := c.Get(ctx, []byte("a"), lin)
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
		swap, err := c.CompareAndSwap(ctx, &kvv1.CompareAndSwapRequest{Key: []byte("a"), Expect: []byte{byte(expect)}, Value: []byte("x")})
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

// Each failure of the first attempt at a write or a read leads to the right retries and
// error.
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
		{"refused while stopping", step(clienttest.Rejection(codes.Unavailable, "stopping")), true, 2, codes.OK, 0},
		{"refused by admission", step(clienttest.Rejection(codes.ResourceExhausted, "overloaded")), true, 2, codes.OK, 0},
		{"invalid", step(clienttest.Rejection(codes.InvalidArgument, "empty key")), true, 1, codes.InvalidArgument, no},
		{"deadline on arrival", step(clienttest.Rejection(codes.DeadlineExceeded, "late")), true, 1, codes.DeadlineExceeded, no},
		{"unknown after a lost leadership", applied(clienttest.UnknownOutcome(codes.Unavailable, "leadership lost")), true, 1, codes.Unavailable, unknown},
		{"no details, applied", applied(plain(codes.Unavailable, "gone")), true, 1, codes.Unavailable, unknown},
		{"no details, not applied", step(plain(codes.Unavailable, "gone")), true, 1, codes.Unavailable, unknown},
		{"no details, precondition", step(plain(codes.FailedPrecondition, "no")), true, 1, codes.FailedPrecondition, unknown},
		{"not implemented by gRPC", step(plain(codes.Unimplemented, "unknown service")), true, 2, codes.OK, 0},
		{"read, unavailable", step(plain(codes.Unavailable, "gone")), false, 2, codes.OK, 0},
		{"read, unknown makes no sense but is harmless", step(clienttest.UnknownOutcome(codes.Unavailable, "x")), false, 2, codes.OK, 0},
		{"read, invalid", step(clienttest.Rejection(codes.InvalidArgument, "empty key")), false, 1, codes.InvalidArgument, no},
		{"read, internal", step(plain(codes.Internal, "broken")), false, 1, codes.Internal, no},
	}
	for i := range 2 * len(cases) {
		tc, unary := cases[i/2], i%2 == 1
		t.Run(fmt.Sprintf("%s/unary=%v", tc.name, unary), func(t *testing.T) {
			cluster := clienttest.Start(t, 1)
			c := openConfig(t, client.Config{Endpoints: cluster.Addresses(), RefreshInterval: -1, Unary: unary})
			ctx := testutil.Context(t)
			method, err := clienttest.Get, error(nil)
			if tc.write {
				method = clienttest.Put
				cluster.Node(1).Script(method, tc.step)
				_, err = c.Put(ctx, []byte("k"), []byte("v"))
			} else {
				cluster.Node(1).Script(method, tc.step)
				_, err = c.Get(ctx, []byte("k"), lin)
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
	c := open(t, cluster, 1)
	ctx := testutil.Context(t)
	for i := range 10 {
		_, err := c.Put(ctx, []byte("k"), []byte("v"))
		require.NoError(t, err)
		if i == 4 {
			cluster.SetLeader(2)
		}
	}
	// Each change of leadership causes one refusal.
	for id, want := range map[uint64]int{1: 1, 2: 5, 3: 6} {
		n := cluster.Node(id).CallCount(clienttest.Put)
		assert.Equal(t, want, n, "node %d got %d puts", id, n)
	}
	n := cluster.WriteCount("k")
	assert.Equal(t, 10, n, "%d writes applied, want 10", n)
}

// Calls wait for an election, even if some nodes are down and UnreachableTimeout is short.
func TestWaitsForALeader(t *testing.T) {
	cluster := clienttest.Start(t, 3)
	cluster.SetLeader(0)
	elect := clienttest.Step{Before: func() { cluster.SetLeader(2) }}
	// The election ends after each node was asked twice.
	cluster.Node(3).Script(clienttest.Put, clienttest.Step{}, elect)
	c := openConfig(t, client.Config{
		Endpoints:       append([]string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"}, cluster.Addresses()...),
		RefreshInterval: -1, UnreachableTimeout: time.Nanosecond,
	})
	_, err := c.Put(testutil.Context(t), []byte("k"), nil)
	require.NoError(t, err)
	assert.GreaterOrEqual(t, cluster.Node(2).CallCount(clienttest.Put), 2, "node 2 was not asked before the election")
}

// If another server listens at a node's old address, the client tries the next node.
func TestRotatesAwayFromStrangers(t *testing.T) {
	lis := testutil.Listen(t)
	stranger := grpc.NewServer()
	t.Cleanup(stranger.Stop)
	go func() { _ = stranger.Serve(lis) }()
	cfg := client.Config{Endpoints: []string{lis.Addr().String(), clienttest.Start(t, 1).Addresses()[0]}}
	_, err := openConfig(t, cfg).Put(testutil.Context(t), []byte("k"), nil)
	assert.NoError(t, err)
	_, err = openConfig(t, cfg).Get(testutil.Context(t), []byte("k"), lin)
	assert.NoError(t, err)
}

// A follower that keeps naming the dead leader doesn't keep the client from trying the
// third node.
func TestStaleLeaderHint(t *testing.T) {
	cluster := clienttest.Start(t, 3)
	dead := &kvv1.NotLeader{LeaderId: 1, LeaderAddress: cluster.Node(1).Address}
	st, err := status.New(codes.FailedPrecondition, "not the leader").WithDetails(&kvv1.Outcome{Applied: no}, dead)
	require.NoError(t, err)
	for range 1000 {
		cluster.Node(2).Script(clienttest.Put, clienttest.Step{Err: st.Err()})
	}
	cluster.SetLeader(3)
	cluster.Node(1).Stop()
	c := open(t, cluster)
	_, err = c.Put(testutil.Context(t), []byte("k"), nil)
	require.NoError(t, err)
}

// Two nodes that name each other as leader are not asked in turn without a pause.
func TestNodesThatNameEachOther(t *testing.T) {
	cluster := clienttest.Start(t, 2)
	for id, other := range map[uint64]uint64{1: 2, 2: 1} {
		st, err := status.New(codes.FailedPrecondition, "not the leader").WithDetails(
			&kvv1.Outcome{Applied: no}, &kvv1.NotLeader{LeaderId: other, LeaderAddress: cluster.Node(other).Address})
		require.NoError(t, err)
		for range 1000 {
			cluster.Node(id).Script(clienttest.Put, clienttest.Step{Err: st.Err()})
		}
	}
	_, err := open(t, cluster).Put(testutil.ContextWithTimeout(t, 300*time.Millisecond), []byte("k"), nil)
	n := cluster.Node(1).CallCount(clienttest.Put) + cluster.Node(2).CallCount(clienttest.Put)
	require.Error(t, err, "%d puts", n)
	require.LessOrEqual(t, n, 100, "%d puts", n)
}

func TestUnreachable(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	cluster.Node(1).Stop()
	// A deadline could end an attempt, and would then be the error.
	c := openConfig(t, client.Config{Endpoints: cluster.Addresses(), RefreshInterval: -1, RetryTimeout: 100 * time.Millisecond})
	_, err := c.Put(t.Context(), []byte("k"), nil)
	failed(t, err, codes.Unavailable, no)
	require.EqualError(t, err, "Put: Unavailable: dial tcp "+cluster.Node(1).Address+": connect: connection refused")
	_, err = c.Get(t.Context(), []byte("k"), lin)
	assert.Equal(t, no, client.Applied(err), "get: %v", err)

	// Where a node answered, its reason counts too. There is time for two attempts.
	survivor := clienttest.Start(t, 1)
	survivor.SetLeader(0)
	c = openConfig(t, client.Config{
		Endpoints: append(survivor.Addresses(), cluster.Addresses()...), RefreshInterval: -1, RetryTimeout: 4 * time.Millisecond,
	})
	_, err = c.Put(t.Context(), []byte("k"), nil)
	failed(t, err, codes.Unavailable, no)
	require.ErrorContains(t, err, "connection refused; before that: not the leader")
}

// A caller's own deadline doesn't blame the leader, and doesn't lead other calls away from it.
func TestDeadline(t *testing.T) {
	testutil.SkipIfShort(t)
	cluster := clienttest.Start(t, 2)
	c := openConfig(t, client.Config{Endpoints: cluster.Addresses(), RefreshInterval: -1, AttemptTimeout: time.Minute})
	_, err := c.Put(testutil.Context(t), []byte("warm"), nil)
	require.NoError(t, err)
	cluster.Node(1).Script(clienttest.Put, clienttest.Step{Delay: time.Minute})
	_, err = c.Put(testutil.ContextWithTimeout(t, soon), []byte("k"), nil)
	failed(t, err, codes.DeadlineExceeded, unknown)
	require.NotContains(t, err.Error(), "attempt timeout")
	cluster.Node(1).Script(clienttest.Get, clienttest.Step{Delay: time.Minute})
	_, err = c.Get(testutil.ContextWithTimeout(t, soon), []byte("k"), lin)
	failed(t, err, codes.DeadlineExceeded, no)
	cluster.Node(1).Script(clienttest.Get, clienttest.Step{Err: clienttest.Rejection(codes.Unavailable, "no leader")},
		clienttest.Step{Err: clienttest.Rejection(codes.DeadlineExceeded, "too late")})
	_, err = open(t, cluster, 1).Get(testutil.Context(t), []byte("k"), lin)
	require.EqualError(t, err, "Get: DeadlineExceeded: too late; before that: no leader")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	calls := cluster.Node(1).CallCount(clienttest.Put)
	_, err = c.Put(ended, []byte("k"), nil)
	failed(t, err, codes.Canceled, no)
	require.Equal(t, calls, cluster.Node(1).CallCount(clienttest.Put))
}

// The client gives up a silent node and tries another, even if the connection is alive. It
// doesn't do this for a write that the silent node may still apply.
func TestAttemptTimeout(t *testing.T) {
	testutil.SkipIfShort(t)
	cluster := clienttest.Start(t, 3)
	const patience = soon // other answers arrive earlier
	c := openConfig(t, client.Config{Endpoints: cluster.Addresses(), RefreshInterval: -1, AttemptTimeout: patience})
	silent := func(method string) {
		t.Helper()
		if _, err := c.Put(t.Context(), []byte("warm"), nil); err != nil { // find the leader, node 1
			t.Fatal(err)
		}
		cluster.Node(1).Script(method, clienttest.Step{Delay: time.Minute, Before: func() { cluster.SetLeader(2) }})
	}

	silent(clienttest.Get)
	if _, err := c.Get(t.Context(), []byte("k"), lin); err != nil {
		t.Errorf("a read: %v", err)
	}

	cluster.SetLeader(1)
	silent(clienttest.Put)
	_, err := c.Put(t.Context(), []byte("k"), nil)
	failed(t, err, codes.DeadlineExceeded, unknown)
	require.Contains(t, err.Error(), "within attempt timeout "+patience.String())
	_, err = c.Put(t.Context(), []byte("k"), nil)
	assert.NoError(t, err, "the write after it")

	// Calls that may rightly take long have no attempt timeout.
	cluster.SetLeader(1)
	_, err = c.Put(t.Context(), []byte("warm"), nil)
	require.NoError(t, err)
	var calls sync.WaitGroup
	cluster.Node(1).Script(clienttest.AddLearner, clienttest.Step{Delay: 2 * patience})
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

// A call without a deadline is given up after Config.RetryTimeout, however many attempts it makes.
func TestRetryTimeEndsACall(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	cluster.SetLeader(0)
	c := openConfig(t, client.Config{Endpoints: cluster.Addresses(), RefreshInterval: -1, RetryTimeout: 200 * time.Millisecond})
	ctx, cancel := context.WithCancel(t.Context())
	defer time.AfterFunc(20*time.Second, cancel).Stop()
	_, err := c.Put(ctx, []byte("k"), nil)
	failed(t, err, codes.FailedPrecondition, no)
}

func TestSizeLimits(t *testing.T) {
	t.Run("refused here", func(t *testing.T) {
		cluster := clienttest.Start(t, 1)
		cluster.Node(1).MaxRequestSize = 1000
		c := open(t, cluster)
		// The encoding has 2 bytes before the key and 3 before the value.
		const fits = 1000 - 3 - 3
		_, err := c.Put(t.Context(), []byte("k"), make([]byte, fits))
		require.NoError(t, err)
		_, err = c.Put(t.Context(), []byte("k"), make([]byte, fits+1))
		failed(t, err, codes.ResourceExhausted, no)
		require.Contains(t, err.Error(), "request of 1001 bytes exceeds the nodes' max-request-size, 1000 bytes")
		require.Equal(t, 1, cluster.Node(1).CallCount(clienttest.Put))
	})
	t.Run("refused by the server", func(t *testing.T) {
		cluster := clienttest.Start(t, 1)
		cluster.Node(1).Options = []grpc.ServerOption{grpc.MaxRecvMsgSize(1000)}
		cluster.Node(1).Restart()
		attempts := 0
		count := func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, o ...grpc.CallOption) error {
			if method == kvv1.KV_Put_FullMethodName {
				attempts++
			}
			return invoke(ctx, method, req, reply, conn, o...)
		}
		c := openConfig(t, client.Config{
			Endpoints: cluster.Addresses(), RefreshInterval: -1, RetryTimeout: time.Second,
			Unary: true, DialOptions: []grpc.DialOption{grpc.WithUnaryInterceptor(count)},
		})
		_, err := c.Put(testutil.Context(t), []byte("k"), make([]byte, 100<<10))
		failed(t, err, codes.ResourceExhausted, no)
		assert.Equal(t, 1, attempts)
	})
	t.Run("the answer is too large", func(t *testing.T) {
		cluster := clienttest.Start(t, 1)
		_, err := open(t, cluster).Put(t.Context(), []byte("k"), make([]byte, 3<<20))
		require.NoError(t, err)
		for _, option := range []grpc.CallOption{grpc.EmptyCallOption{}, grpc.UseCompressor(gzip.Name)} {
			c := openConfig(t, client.Config{
				Endpoints: cluster.Addresses(), RefreshInterval: -1,
				DialOptions: []grpc.DialOption{grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<20), option)},
			})
			session, err := c.OpenSession(t.Context(), 0)
			require.NoError(t, err)
			batch := []*kvv1.Operation{put("other", ""), get("k")}
			_, err = c.Batch(t.Context(), batch)
			failed(t, err, codes.ResourceExhausted, unknown)
			_, err = session.Batch(t.Context(), batch)
			failed(t, err, codes.ResourceExhausted, unknown)
		}
	})
}

func TestScan(t *testing.T) {
	cluster := clienttest.Start(t, 3)
	c, ctx := open(t, cluster), testutil.Context(t)
	putAll(ctx, t, c, 25)
	node := cluster.Node(1)
	scan := func(between func()) (keys int, err error) { // between the first two keys
		for _, err := range c.Scan(ctx, &kvv1.ScanRequest{Prefix: []byte("k"), Limit: 10}, lin) {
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
	// An error ends the scan after the keys received so far.
	keys, err := scan(func() {
		cluster.Node(2).Script(clienttest.Scan, clienttest.Step{Err: clienttest.Rejection(codes.FailedPrecondition, "token expired")})
	})
	failed(t, err, codes.FailedPrecondition, no)
	require.Equal(t, 10, keys)
}

func TestRefreshesByItself(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	asked := make(chan struct{}, 10)
	for range 3 {
		cluster.Node(1).Script(clienttest.Status, clienttest.Step{Before: func() { asked <- struct{}{} }})
	}
	openConfig(t, client.Config{Endpoints: cluster.Addresses(), RefreshInterval: time.Millisecond})
	for range 3 {
		select {
		case <-asked:
		case <-testutil.Context(t).Done():
			t.Fatal("the client does not ask for the members")
		}
	}
}

func TestSeveralConnections(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	c := openConfig(t, client.Config{Endpoints: cluster.Addresses(), Conns: 3, RefreshInterval: -1})
	for range 9 {
		_, err := c.Put(t.Context(), []byte("k"), nil)
		require.NoError(t, err)
	}
}

func TestConfigRefused(t *testing.T) {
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
	c := open(t, clienttest.Start(t, 1))
	_, err := c.OpenSession(t.Context(), -1)
	failed(t, err, codes.InvalidArgument, no)
	_, err = c.Put(t.Context(), []byte("k"), nil)
	require.NoError(t, err)
	over, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = c.Put(over, []byte("k"), nil)
	failed(t, err, codes.Canceled, no)
	assert.NotErrorIs(t, err, io.EOF)
}

func TestAppliedOfForeignErrors(t *testing.T) {
	for _, tc := range []struct {
		err  error
		want kvv1.Applied
	}{
		{nil, kvv1.Applied_APPLIED_UNSPECIFIED},
		{errors.New("something"), unknown},
		{status.Error(codes.Unavailable, ""), unknown},
		{clienttest.Rejection(codes.Unavailable, ""), no},
		{fmt.Errorf("put: %w", clienttest.Rejection(codes.Unavailable, "")), no},
		{(&kvv1.OperationError{Code: uint32(codes.Internal)}).Err(), unknown},
	} {
		got := client.Applied(tc.err)
		assert.Equal(t, tc.want, got, "Applied(%v) = %v", tc.err, got)
	}
}

// With endpoints of several clusters no call goes to any of them, since the next client could meet another.
func TestEndpointsOfSeveralClusters(t *testing.T) {
	one, other := clienttest.Start(t, 2), clienttest.Start(t, 1)
	endpoints := append(one.Addresses(), other.Addresses()...)
	c := openConfig(t, client.Config{Endpoints: endpoints, RefreshInterval: -1})
	c.SetDiscoveryGrace(time.Minute)
	ctx := testutil.Context(t)
	require.Error(t, c.Refresh(ctx))
	_, err := c.Put(ctx, []byte("k"), nil)
	failed(t, err, codes.FailedPrecondition, no)
	require.Contains(t, err.Error(), endpoints[0]+" to ")
	require.Contains(t, err.Error(), endpoints[2]+" to ")
	_, err = c.Get(ctx, []byte("k"), lin)
	failed(t, err, codes.FailedPrecondition, no)
	other.Node(1).Stop()
	_, err = c.Put(ctx, []byte("k"), nil)
	require.NoError(t, err, "after the mistake is corrected")
}

// A node may answer the client's first question and still report a failure.
func TestFirstAnswerWithAFailure(t *testing.T) {
	lis := testutil.Listen(t)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		require.NoError(t, s.SendMsg(&clusterv1.DescribeResponse{ClusterId: 1}))
		return status.Error(codes.Unavailable, "stopping")
	}))
	go server.Serve(lis) //nolint:errcheck // ends with the server
	defer server.Stop()
	c := openConfig(t, client.Config{Endpoints: []string{lis.Addr().String()}, RetryTimeout: -1, RefreshInterval: -1})
	_, err := c.Put(t.Context(), []byte("k"), nil)
	failed(t, err, codes.Unavailable, no)
}
