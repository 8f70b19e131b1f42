package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

type (
	executeFunc = clienttest.ExecuteFunc
	sendFunc    = clienttest.SendFunc
)

// Callers share batches, but each one receives the results of its own calls, in order.
func TestCallersShareBatches(t *testing.T) {
	for _, mode := range []client.ReadMode{client.ReadLinearizable, client.ReadFollower} {
		cluster := clienttest.Start(t, 3)
		c := newClient(t, cluster)
		ctx := testutil.Context(t)
		var callers sync.WaitGroup
		for caller := range 32 {
			callers.Go(func() {
				key := fmt.Appendf(nil, "k%d", caller)
				buffer := []byte{}
				for round := range uint64(20) {
					buffer = fmt.Appendf(buffer[:0], "%d/%d", caller, round)
					w, err := c.Put(ctx, key, buffer)
					if err != nil || w.GetVersion() != round+1 {
						t.Errorf("put %s: %v, version %d", buffer, err, w.GetVersion())
						return
					}
					r, err := c.Get(ctx, key, mode)
					if err != nil || string(r.GetValue()) != string(buffer) || r.GetModRevision() != w.GetModRevision() {
						t.Errorf("get %s: %v, %q", buffer, err, r.GetValue())
						return
					}
				}
			})
		}
		callers.Wait()
		n := cluster.Node(1).CallCount(clienttest.Stream)
		assert.Equal(t, 1, n, "%d streams were opened", n)
	}
}

// While responses are delayed, waiting calls are combined into a few batches. Calls of other
// classes and calls with large values do not wait for them.
func TestCallsAreBatched(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	release := make(chan struct{})
	var messages, operations atomic.Int64
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, execute executeFunc, send sendFunc) error {
		if req.GetOperations()[0].GetKind() == kvv1.OperationKind_OPERATION_KIND_GET {
			return send(execute(req))
		}
		messages.Add(1)
		operations.Add(int64(len(req.GetOperations())))
		go func() {
			<-release
			_ = send(execute(req)) // if this fails, the client reports it
		}()
		return nil
	}
	c := newClient(t, cluster)
	ctx := testutil.Context(t)
	const calls = 500
	var callers sync.WaitGroup
	callers.Go(func() { putConcurrently(ctx, t, c, calls) })
	time.Sleep(50 * time.Millisecond) // lets most calls queue; the test doesn't depend on it
	_, err := c.Get(ctx, []byte("k"), linearizable)
	assert.NoError(t, err, "a read while writes are blocked")
	_, err = c.Put(ctx, []byte("large"), make([]byte, 1<<20))
	assert.NoError(t, err, "a large put while writes are blocked")
	close(release)
	callers.Wait()
	if operations.Load() != calls || messages.Load() > calls/2 {
		t.Errorf("%d operations in %d messages", operations.Load(), messages.Load())
	}
}

// A stale read doesn't wait for reads that need a quorum.
func TestStaleReadsOvertakeOthers(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	arrived := make(chan struct{})
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, execute executeFunc, send sendFunc) error {
		if req.GetOperations()[0].GetConsistency() == kvv1.Consistency_CONSISTENCY_STALE {
			return send(execute(req))
		}
		arrived <- struct{}{}
		return nil
	}
	c := newClient(t, cluster)
	waitCtx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	for range 4 { // fill the pipeline
		callers.Go(func() { _, _ = c.Get(waitCtx, []byte("k"), linearizable) })
		<-arrived
	}
	_, err := c.Get(testutil.ContextWithTimeout(t, 10*time.Second), []byte("k"), stale)
	assert.NoError(t, err)
	cancel()
	callers.Wait()
}

// Calls to a distant node wait for at most the batch delay, not for the responses to earlier calls.
func TestCallsToADistantNode(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	arrived := make(chan struct{})
	respond := make(chan struct{})
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, execute executeFunc, send sendFunc) error {
		arrived <- struct{}{}
		go func() {
			<-respond
			_ = send(execute(req)) // if this fails, the client reports it
		}()
		return nil
	}
	c := newClient(t, cluster)
	ctx := testutil.ContextWithTimeout(t, 10*time.Second)
	var callers sync.WaitGroup
	for range 20 {
		callers.Go(func() {
			_, err := c.Put(ctx, []byte("k"), nil)
			assert.NoError(t, err)
		})
		select {
		case <-arrived:
		case <-ctx.Done():
			t.Fatal("a call was not sent until earlier calls had their responses")
		}
	}
	close(respond)
	callers.Wait()
}

// After a shared batch, callers that are runnable at the same time share the next one too; the
// first does not send its call alone. GOMAXPROCS=1 makes their order deterministic.
func TestRunnableCallersShareBatch(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const calls, rounds = 16, 50
	cluster := clienttest.Start(t, 1)
	var messages atomic.Int64
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, execute executeFunc, send sendFunc) error {
		messages.Add(1)
		return send(execute(req))
	}
	c := newClient(t, cluster)
	ctx := testutil.Context(t)
	for range rounds {
		putConcurrently(ctx, t, c, calls)
	}
	n := messages.Load()
	assert.True(t, n <= rounds*3/2, "%d messages for %d rounds of %d calls", n, rounds, calls)
}

// A canceled call does not affect the other calls in its batch. Its error says whether the write
// was sent, and a write that was not sent is never applied.
func TestCancellationDoesNotAffectOtherCalls(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	received := make(chan struct{}, 100)
	release := make(chan struct{})
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, execute executeFunc, send sendFunc) error {
		received <- struct{}{}
		<-release
		return send(execute(req))
	}
	c := newClient(t, cluster)
	put := func(ctx context.Context, key string) chan error {
		done := make(chan error, 1)
		go func() {
			_, err := c.Put(ctx, []byte(key), []byte("v"))
			done <- err
		}()
		return done
	}
	cancelableCtx, cancel := context.WithCancel(testutil.Context(t))
	defer cancel()
	first := put(cancelableCtx, "first")
	<-received
	var all []chan error
	for i := range 100 { // a few messages are sent, the other calls wait
		all = append(all, put(cancelableCtx, fmt.Sprint(i)))
	}
	survivor := put(testutil.Context(t), "stays")
	time.Sleep(50 * time.Millisecond) // lets most calls be sent; the test doesn't depend on it
	cancel()
	err := <-first
	require.ErrorIs(t, err, context.Canceled, "the call that was sent")
	require.Equal(t, appliedUnknown, client.Applied(err), "the call that was sent")
	reported := map[string]kvv1.Applied{}
	for i, done := range all {
		err := <-done
		reported[fmt.Sprint(i)] = client.Applied(err)
		if !errors.Is(err, context.Canceled) {
			t.Errorf("write %d: %v", i, err)
		}
	}
	close(release)
	assert.NoError(t, <-survivor, "the call that was not canceled")
	for key, applied := range reported {
		if n := cluster.WriteCount(key); n > 1 || n == 1 && applied == appliedNo {
			t.Errorf("%s was reported as %v but applied %d times", key, applied, n)
		}
	}
}

// Results may arrive in any order, split over several responses, or combined for several batches.
func TestResultsInAnyOrder(t *testing.T) {
	const calls = 4 // the pipeline depth, so that each call can be its own batch
	cluster := clienttest.Start(t, 1)
	var held []*kvv1.Result
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, execute executeFunc, send sendFunc) error {
		held = append(held, execute(req).GetResults()...)
		if len(held) < calls {
			return nil
		}
		slices.Reverse(held)
		for _, size := range []int{1, 2, 1} {
			if err := send(&kvv1.StreamResponse{Results: held[:size]}); err != nil {
				return err
			}
			held = held[size:]
		}
		return nil
	}
	c := newClient(t, cluster)
	var callers sync.WaitGroup
	for caller := range calls {
		callers.Go(func() {
			key := fmt.Sprint(caller)
			w, err := c.Put(testutil.Context(t), []byte(key), nil)
			assert.NoError(t, err)
			assert.EqualValues(t, 1, w.GetVersion())
		})
	}
	callers.Wait()
}

// After any failure of a stream, the outcome of its writes is unknown, its reads are retried, and
// the next call opens a new stream.
func TestBrokenStreams(t *testing.T) {
	type results = []*kvv1.Result
	corrupted := func(corrupt func(results) results) func(*kvv1.StreamResponse, sendFunc) error {
		return func(resp *kvv1.StreamResponse, send sendFunc) error {
			return send(&kvv1.StreamResponse{Results: corrupt(resp.GetResults())})
		}
	}
	failWith := func(err error) func(*kvv1.StreamResponse, sendFunc) error {
		return func(*kvv1.StreamResponse, sendFunc) error { return err }
	}
	for name, inject := range map[string]func(*kvv1.StreamResponse, sendFunc) error{
		"unavailable":    failWith(status.Error(codes.Unavailable, "stopping")),
		"internal":       failWith(status.Error(codes.Internal, "broken")),
		"too large":      failWith(status.Error(codes.ResourceExhausted, "grpc: received message larger than max (3 vs. 2)")),
		"wrong batch":    corrupted(func(r results) results { r[0].Id += 1 << 16; return r }),
		"wrong position": corrupted(func(r results) results { r[0].Id += 5; return r }),
		"no id":          corrupted(func(r results) results { r[0].Id = 0; return r }),
	} {
		t.Run(name, func(t *testing.T) {
			cluster := clienttest.Start(t, 1)
			var messages atomic.Int64
			cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, execute executeFunc, send sendFunc) error {
				resp := execute(req)
				if messages.Add(1)%2 == 1 {
					return inject(resp, send)
				}
				return send(resp)
			}
			c := newClient(t, cluster)
			ctx := testutil.Context(t)
			if _, err := c.Put(ctx, []byte("a"), nil); client.Applied(err) != appliedUnknown {
				t.Errorf("%v, applied %v", err, client.Applied(err))
			}
			_, err := c.Put(ctx, []byte("c"), nil)
			assert.NoError(t, err, "the next write")
			_, err = c.Get(ctx, []byte("a"), linearizable)
			assert.NoError(t, err, "a read")
			a := cluster.WriteCount("a")
			n := cluster.Node(1).CallCount(clienttest.Stream)
			require.Equal(t, 1, a, "a was applied %d times, %d streams were opened", a, n)
			require.GreaterOrEqual(t, n, 2, "a was applied %d times, %d streams were opened", a, n)
		})
	}
}

// A node that is shutting down closes its streams and reports the pending calls as not applied. The
// client retries them.
func TestStreamToStoppingNode(t *testing.T) {
	cluster := clienttest.Start(t, 2)
	var messages atomic.Int64
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, execute executeFunc, send sendFunc) error {
		if messages.Add(1) == 1 {
			return clienttest.Rejection(codes.Unavailable, "stopping")
		}
		return send(execute(req))
	}
	_, err := newClient(t, cluster).Put(testutil.Context(t), []byte("w"), nil)
	assert.NoError(t, err)
	assert.Equal(t, 1, cluster.WriteCount("w"))
}

// If a server stops reading, calls still end with their contexts. Calls that were still queued
// report that they were not applied.
func TestStuckServer(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	cluster.Node(1).Options = []grpc.ServerOption{
		grpc.StaticStreamWindowSize(64 << 10),
		grpc.StaticConnWindowSize(64 << 10),
	}
	cluster.Node(1).Restart()
	release := make(chan struct{})
	ctx, cancel := context.WithCancel(testutil.Context(t))
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, execute executeFunc, send sendFunc) error {
		cancel()
		<-release
		return send(execute(req))
	}
	c := newClient(t, cluster)
	value := make([]byte, 30<<10) // a few fill the window
	var callers sync.WaitGroup
	var unknownCount, notAppliedCount atomic.Int64
	for i := range 16 {
		callers.Go(func() {
			switch _, err := c.Put(ctx, fmt.Append(nil, i), value); client.Applied(err) {
			case appliedUnknown:
				unknownCount.Add(1)
			case appliedNo:
				notAppliedCount.Add(1)
			case kvv1.Applied_APPLIED_UNSPECIFIED:
				t.Error("a stuck server responded")
			}
		})
	}
	callers.Wait()
	assert.NotZero(t, unknownCount.Load())
	assert.NotZero(t, notAppliedCount.Load())
	close(release)
	_, err := c.Put(testutil.Context(t), []byte("after"), nil)
	require.NoError(t, err)
	applied := 0
	for i := range 16 {
		applied += cluster.WriteCount(fmt.Sprint(i))
	}
	if int64(applied) > unknownCount.Load() {
		t.Errorf("%d applied, but only %d may have been", applied, unknownCount.Load())
	}
}

// A value that does not fit into a batched response is read with a unary RPC.
func TestLargeValueFallsBackToUnary(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, execute executeFunc, send sendFunc) error {
		return rejectAll.inject(cluster, nil, req, execute, send)
	}
	_, err := newClient(t, cluster).Get(testutil.ContextWithTimeout(t, 10*time.Second), []byte("k"), linearizable)
	assert.NoError(t, err)
}

// A suspended process still accepts connections, but opening a stream then blocks.
func TestFailOverFromSuspendedNode(t *testing.T) {
	t.Parallel()
	var config net.ListenConfig
	suspended, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = suspended.Close() })
	c := newClientWithConfig(t, client.Config{
		Endpoints:       append([]string{suspended.Addr().String()}, clienttest.Start(t, 1).Addresses()...),
		RefreshInterval: -1, AttemptTimeout: shortTimeout,
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: time.Hour})},
	})
	_, err = c.Put(t.Context(), []byte("k"), nil)
	assert.NoError(t, err)
}

// An unused stream is closed so that nodes can close idle connections. No call fails because of
// that.
func TestIdleStreamsAreClosed(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	c := newClient(t, cluster)
	c.SetStreamIdleTimeout(time.Millisecond)
	for ctx := testutil.Context(t); cluster.Node(1).CallCount(clienttest.Stream) < 5; time.Sleep(time.Millisecond) {
		_, err := c.Put(ctx, []byte("k"), nil)
		require.NoError(t, err)
	}
}

// Close fails the calls that are in flight.
func TestCloseFailsCallsInFlight(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	arrived := make(chan struct{}, 1)
	cluster.Node(1).OnMessage = func(*kvv1.StreamRequest, executeFunc, sendFunc) error {
		arrived <- struct{}{}
		return nil
	}
	c := newClient(t, cluster)
	inFlight := make(chan error, 1)
	go func() {
		_, err := c.Put(t.Context(), []byte("a"), nil)
		inFlight <- err
	}()
	<-arrived
	require.NoError(t, c.Close())
	requireFailure(t, <-inFlight, codes.Canceled, appliedUnknown)
	_, err := c.Put(t.Context(), []byte("a"), nil)
	requireFailure(t, err, codes.Canceled, appliedNo)
}
