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
	answerFunc = func(*kvv1.StreamRequest) *kvv1.StreamResponse
	sendFunc   = func(*kvv1.StreamResponse) error
)

// Callers share messages, but each gets the answers to its own calls in order.
func TestCallersShareMessages(t *testing.T) {
	for _, mode := range []client.ReadMode{client.ReadLinearizable, client.ReadFollower} {
		cluster := clienttest.Start(t, 3)
		c := open(t, cluster)
		ctx := testutil.Context(t)
		var callers sync.WaitGroup
		for caller := range 32 {
			callers.Go(func() {
				key, buffer := fmt.Appendf(nil, "k%d", caller), []byte{}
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

// While messages are delayed, waiting calls share a few messages. Calls of other classes
// and large values don't wait for them.
func TestCallsGather(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	release := make(chan struct{})
	var messages, operations atomic.Int64
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
		if req.GetOperations()[0].GetKind() == kvv1.OperationKind_OPERATION_KIND_GET {
			return send(answer(req))
		}
		messages.Add(1)
		operations.Add(int64(len(req.GetOperations())))
		go func() {
			<-release
			_ = send(answer(req)) // if this fails, the client reports it
		}()
		return nil
	}
	c := open(t, cluster)
	ctx := testutil.Context(t)
	const calls = 500
	var callers sync.WaitGroup
	callers.Go(func() { putAll(ctx, t, c, calls) })
	time.Sleep(50 * time.Millisecond) // lets most calls queue; the test doesn't depend on it
	_, err := c.Get(ctx, []byte("k"), lin)
	assert.NoError(t, err, "a read beside writes that are held up")
	_, err = c.Put(ctx, []byte("large"), make([]byte, 1<<20))
	assert.NoError(t, err, "a large value beside writes that are held up")
	close(release)
	callers.Wait()
	if operations.Load() != calls || messages.Load() > calls/2 {
		t.Errorf("%d operations in %d messages", operations.Load(), messages.Load())
	}
}

// A stale read doesn't wait for reads that need a quorum.
func TestStaleReadsPassOthers(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	arrived := make(chan struct{})
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
		if req.GetOperations()[0].GetConsistency() == kvv1.Consistency_CONSISTENCY_STALE {
			return send(answer(req))
		}
		arrived <- struct{}{}
		return nil
	}
	c := open(t, cluster)
	waiting, leave := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	for range 4 { // as many messages as may be under way
		callers.Go(func() { _, _ = c.Get(waiting, []byte("k"), lin) })
		<-arrived
	}
	_, err := c.Get(testutil.ContextWithTimeout(t, 10*time.Second), []byte("k"), stale)
	assert.NoError(t, err)
	leave()
	callers.Wait()
}

// Calls to a distant node wait for company, not for the answers to others.
func TestCallsToADistantNode(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	arrived, near := make(chan struct{}), make(chan struct{})
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
		arrived <- struct{}{}
		go func() {
			<-near
			_ = send(answer(req)) // if this fails, the client reports it
		}()
		return nil
	}
	c := open(t, cluster)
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
			t.Fatal("a call doesn't leave before others have their answers")
		}
	}
	close(near)
	callers.Wait()
}

// Callers that can run at the same time share a message after one that was shared: the first
// does not send its call alone. One thread gives them the same order each time.
func TestCallersThatRunTogetherGather(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const calls, rounds = 16, 50
	cluster := clienttest.Start(t, 1)
	var messages atomic.Int64
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
		messages.Add(1)
		return send(answer(req))
	}
	c := open(t, cluster)
	ctx := testutil.Context(t)
	for range rounds {
		putAll(ctx, t, c, calls)
	}
	n := messages.Load()
	assert.True(t, n <= rounds*3/2, "%d messages for %d rounds of %d calls", n, rounds, calls)
}

// A caller that times out doesn't affect the calls that share its message. Its error says
// whether its write was sent, and an unsent write is never applied.
func TestLeavingDelaysNobody(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	received, release := make(chan struct{}, 100), make(chan struct{})
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
		received <- struct{}{}
		<-release
		return send(answer(req))
	}
	c := open(t, cluster)
	put := func(ctx context.Context, key string) chan error {
		done := make(chan error, 1)
		go func() {
			_, err := c.Put(ctx, []byte(key), []byte("v"))
			done <- err
		}()
		return done
	}
	leaving, leave := context.WithCancel(testutil.Context(t))
	defer leave()
	first := put(leaving, "first")
	<-received
	var all []chan error
	for i := range 100 { // a few messages are sent, the other calls wait
		all = append(all, put(leaving, fmt.Sprint(i)))
	}
	stays := put(testutil.Context(t), "stays")
	time.Sleep(50 * time.Millisecond) // lets most calls be sent; the test doesn't depend on it
	leave()
	err := <-first
	require.ErrorIs(t, err, context.Canceled, "one that was sent")
	require.Equal(t, unknown, client.Applied(err), "one that was sent")
	told := map[string]kvv1.Applied{}
	for i, done := range all {
		err := <-done
		if told[fmt.Sprint(i)] = client.Applied(err); !errors.Is(err, context.Canceled) {
			t.Errorf("write %d: %v", i, err)
		}
	}
	close(release)
	assert.NoError(t, <-stays, "its company")
	for key, applied := range told {
		if n := cluster.WriteCount(key); n > 1 || n == 1 && applied == no {
			t.Errorf("%s is said to be %v, and was applied %d times", key, applied, n)
		}
	}
}

// Answers may arrive in any order, in parts, and for several messages at once.
func TestAnswersInAnyOrder(t *testing.T) {
	const calls = 4 // each may be a message of its own, and no more are under way
	cluster := clienttest.Start(t, 1)
	var held []*kvv1.Result
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
		held = append(held, answer(req).GetResults()...)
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
	c := open(t, cluster)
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

// After any fault of a stream, the outcome of its writes is unknown, reads are repeated,
// and the next call opens a new stream.
func TestBrokenStreams(t *testing.T) {
	type results = []*kvv1.Result
	spoilt := func(spoil func(results) results) func(*kvv1.StreamResponse, sendFunc) error {
		return func(resp *kvv1.StreamResponse, send sendFunc) error {
			return send(&kvv1.StreamResponse{Results: spoil(resp.GetResults())})
		}
	}
	ended := func(err error) func(*kvv1.StreamResponse, sendFunc) error {
		return func(*kvv1.StreamResponse, sendFunc) error { return err }
	}
	for name, befall := range map[string]func(*kvv1.StreamResponse, sendFunc) error{
		"unavailable":   ended(status.Error(codes.Unavailable, "stopping")),
		"internal":      ended(status.Error(codes.Internal, "broken")),
		"too large":     ended(status.Error(codes.ResourceExhausted, "grpc: received message larger than max (3 vs. 2)")),
		"other message": spoilt(func(r results) results { r[0].Id += 1 << 16; return r }),
		"other place":   spoilt(func(r results) results { r[0].Id += 5; return r }),
		"no id":         spoilt(func(r results) results { r[0].Id = 0; return r }),
	} {
		t.Run(name, func(t *testing.T) {
			cluster := clienttest.Start(t, 1)
			var messages atomic.Int64
			cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
				resp := answer(req)
				if messages.Add(1)%2 == 1 {
					return befall(resp, send)
				}
				return send(resp)
			}
			c := open(t, cluster)
			ctx := testutil.Context(t)
			if _, err := c.Put(ctx, []byte("a"), nil); client.Applied(err) != unknown {
				t.Errorf("%v, applied %v", err, client.Applied(err))
			}
			_, err := c.Put(ctx, []byte("c"), nil)
			assert.NoError(t, err, "the next write")
			_, err = c.Get(ctx, []byte("a"), lin)
			assert.NoError(t, err, "a read")
			a, n := cluster.WriteCount("a"), cluster.Node(1).CallCount(clienttest.Stream)
			require.Equal(t, 1, a, "a was applied %d times, %d streams were opened", a, n)
			require.GreaterOrEqual(t, n, 2, "a was applied %d times, %d streams were opened", a, n)
		})
	}
}

// A stopping node ends its streams and reports unanswered calls as not applied. The client
// repeats them.
func TestStreamOfANodeThatStops(t *testing.T) {
	cluster := clienttest.Start(t, 2)
	var messages atomic.Int64
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
		if messages.Add(1) == 1 {
			return clienttest.Rejection(codes.Unavailable, "stopping")
		}
		return send(answer(req))
	}
	if _, err := open(t, cluster).Put(testutil.Context(t), []byte("w"), nil); err != nil || cluster.WriteCount("w") != 1 {
		t.Errorf("%v, applied %d times", err, cluster.WriteCount("w"))
	}
}

// If a server stops reading, calls still end with their contexts. Calls that were still queued
// report that they were not applied.
func TestStuckServer(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	cluster.Node(1).Options = []grpc.ServerOption{grpc.StaticStreamWindowSize(64 << 10), grpc.StaticConnWindowSize(64 << 10)}
	cluster.Node(1).Restart()
	release := make(chan struct{})
	ctx, cancel := context.WithCancel(testutil.Context(t))
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
		cancel()
		<-release
		return send(answer(req))
	}
	c := open(t, cluster)
	value := make([]byte, 30<<10) // a few fill the window
	var callers sync.WaitGroup
	var perhaps, surely atomic.Int64
	for i := range 16 {
		callers.Go(func() {
			switch _, err := c.Put(ctx, fmt.Append(nil, i), value); client.Applied(err) {
			case unknown:
				perhaps.Add(1)
			case no:
				surely.Add(1)
			case kvv1.Applied_APPLIED_UNSPECIFIED:
				t.Error("answered by a stuck server")
			}
		})
	}
	callers.Wait()
	assert.NotZero(t, perhaps.Load())
	assert.NotZero(t, surely.Load())
	close(release)
	_, err := c.Put(testutil.Context(t), []byte("after"), nil)
	require.NoError(t, err)
	applied := 0
	for i := range 16 {
		applied += cluster.WriteCount(fmt.Sprint(i))
	}
	if int64(applied) > perhaps.Load() {
		t.Errorf("%d applied, but only %d may have been", applied, perhaps.Load())
	}
}

// A value that doesn't fit into an answer to several calls gets an answer of its own.
func TestLargeValueIsReadAlone(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	cluster.Node(1).OnMessage = func(req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
		return refuseAll.befall(cluster, nil, req, answer, send)
	}
	_, err := open(t, cluster).Get(testutil.ContextWithTimeout(t, 10*time.Second), []byte("k"), lin)
	assert.NoError(t, err)
}

// A stopped process still accepts connections, but opening a stream then blocks.
func TestStreamOpensPastASilentNode(t *testing.T) {
	var config net.ListenConfig
	stopped, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = stopped.Close() })
	c := openConfig(t, client.Config{
		Endpoints:       append([]string{stopped.Addr().String()}, clienttest.Start(t, 1).Addresses()...),
		RefreshInterval: -1, AttemptTimeout: soon,
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: time.Hour})},
	})
	_, err = c.Put(t.Context(), []byte("k"), nil)
	assert.NoError(t, err)
}

// An unused stream ends, so that nodes can close idle connections. No call fails because of
// this.
func TestIdleStreamsEnd(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	c := open(t, cluster)
	c.SetStreamIdleTimeout(time.Millisecond)
	for ctx := testutil.Context(t); cluster.Node(1).CallCount(clienttest.Stream) < 5; time.Sleep(time.Millisecond) {
		_, err := c.Put(ctx, []byte("k"), nil)
		require.NoError(t, err)
	}
}

// Close ends calls in progress.
func TestCloseEndsCalls(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	arrived := make(chan struct{}, 1)
	cluster.Node(1).OnMessage = func(*kvv1.StreamRequest, answerFunc, sendFunc) error {
		arrived <- struct{}{}
		return nil
	}
	c := open(t, cluster)
	underWay := make(chan error, 1)
	go func() {
		_, err := c.Put(t.Context(), []byte("a"), nil)
		underWay <- err
	}()
	<-arrived
	require.NoError(t, c.Close())
	failed(t, <-underWay, codes.Canceled, unknown)
	_, err := c.Put(t.Context(), []byte("a"), nil)
	failed(t, err, codes.Canceled, no)
}
