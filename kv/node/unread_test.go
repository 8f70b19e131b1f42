package node

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func (a *responseBudget) setStallTimeout(d time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stallTimeout = d
	a.changed.Broadcast()
}

func (a *responseBudget) used() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reservedBytes
}

// A client asks again and again for a large value that keeps changing, and reads nothing. The old values don't stay in
// memory, small calls go on, and the client loses its connection when another needs the room.
func TestUnreadValues(t *testing.T) {
	key := []byte("k")
	// A requester connects and returns a function that sends one request.
	type requester func(t *testing.T, m *testNode) (request func())
	overGRPC := func(method string, req proto.Message, window uint32) requester {
		return func(t *testing.T, m *testNode) func() {
			t.Helper()
			c := dialRaw(t, m.Addr())
			require.NoError(t, c.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window}))
			require.NoError(t, c.WriteWindowUpdate(0, window))
			message, err := proto.Marshal(req)
			require.NoError(t, err)
			unary := method != kvv1.KV_Stream_FullMethodName
			return func() {
				if unary || c.id == 1 {
					c.open(callHeaders(method))
				}
				c.send(message, unary)
			}
		}
	}
	overHTTP := func(request string) requester {
		return func(t *testing.T, m *testNode) func() {
			t.Helper()
			return func() {
				_, err := testutil.Connect(t, m.HTTPAddr()).Write([]byte(request))
				require.NoError(t, err)
			}
		}
	}
	post := func(path string) string {
		return "POST " + path + " HTTP/1.1\r\nHost: localhost\r\nContent-Length: 14\r\n\r\n" + `{"key":"aw=="}`
	}
	const closed, open = 1, 1 << 30 // with an open window, the socket is what stalls
	get := &kvv1.GetRequest{Key: key}
	swap := &kvv1.CompareAndSwapRequest{Key: key}
	gets := []*kvv1.Operation{op(1, opGet, "k", "")}
	swaps := []*kvv1.Operation{op(1, opSwap, "k", "")}
	for name, test := range map[string]struct {
		server  string
		connect requester
		slow    bool
	}{
		"get":               {grpcServerInline, overGRPC(kvv1.KV_Get_FullMethodName, get, closed), false},
		"get, open window":  {grpcServerInline, overGRPC(kvv1.KV_Get_FullMethodName, get, open), true},
		"swap":              {grpcServerInline, overGRPC(kvv1.KV_CompareAndSwap_FullMethodName, swap, closed), true},
		"swap, open window": {grpcServerInline, overGRPC(kvv1.KV_CompareAndSwap_FullMethodName, swap, open), true},
		"get by grpc-go":    {"grpc-go", overGRPC(kvv1.KV_Get_FullMethodName, get, closed), false},
		"swap by grpc-go":   {"grpc-go", overGRPC(kvv1.KV_CompareAndSwap_FullMethodName, swap, closed), true},
		"batch": {
			"grpc-go", overGRPC(kvv1.KV_Batch_FullMethodName, &kvv1.BatchRequest{Operations: gets}, closed), true,
		},
		"swaps on a stream": {
			"grpc-go", overGRPC(kvv1.KV_Stream_FullMethodName, &kvv1.StreamRequest{Operations: swaps}, closed), false,
		},
		"gets on many streams": {"grpc-go", func(t *testing.T, m *testNode) func() {
			t.Helper()
			connect := overGRPC(kvv1.KV_Stream_FullMethodName, &kvv1.StreamRequest{Operations: gets}, closed)
			return func() { connect(t, m)() }
		}, true},
		"HTTP value": {"grpc-go", overHTTP("GET /v1/keys/k HTTP/1.1\r\nHost: localhost\r\n\r\n"), true},
		"JSON get":   {"grpc-go", overHTTP(post(kvv1.KV_Get_FullMethodName)), true},
	} {
		t.Run(name, func(t *testing.T) {
			if test.slow {
				testutil.SkipIfShort(t)
			}
			const valueSize, versions = 3 << 20, 20
			m := startCluster(t, 1, func(o *Options) {
				o.Config.GRPCServer = test.server
				o.Config.MemoryLimit = 64 << 20
				o.Config.LogRetention = 1 << 20
				o.Config.HTTPAddr = "127.0.0.1:0"
			})[0]
			budget := m.Node.kv.budget
			budget.setStallTimeout(time.Hour)
			ctx := testutil.Context(t)
			request := test.connect(t, m)
			before := testutil.LiveHeap()
			for range versions {
				require.NoError(t, putValue(ctx, m.kv, make([]byte, valueSize)))
				request()
				_, err := m.kv.Get(ctx, &kvv1.GetRequest{Key: []byte("small")})
				require.NoError(t, err)
			}
			testutil.Eventually(t, "the responses count", func() bool { return budget.used() >= valueSize })
			testutil.Eventually(t, "little of 60 MiB is in memory", func() bool { return testutil.LiveHeap()-before < 30<<20 })

			budget.setStallTimeout(100 * time.Millisecond)
			testutil.Eventually(t, "another client gets the value", func() bool { // it may lose its connection, too
				got, _ := m.kv.Get(ctx, get)
				return len(got.GetValue()) == valueSize
			})
		})
	}
}

// Clients that read their responses get all of them, however small the budget is, and give all room back.
func TestReadersShareASmallBudget(t *testing.T) {
	for _, server := range []string{"grpc-go", grpcServerInline} {
		t.Run(server, func(t *testing.T) {
			m := startCluster(t, 1, func(o *Options) {
				o.Config.GRPCServer = server
				o.Config.HTTPAddr = "127.0.0.1:0"
			})[0]
			budget := m.Node.kv.budget
			budget.setStallTimeout(time.Hour)
			budget.mu.Lock()
			budget.limit = 0
			budget.mu.Unlock()
			budget.swaps.mu.Lock()
			budget.swaps.limit = 0
			budget.swaps.mu.Unlock()
			ctx := testutil.Context(t)
			key := []byte("k")
			value := bytes.Repeat([]byte("value"), 30_000)
			require.NoError(t, putValue(ctx, m.kv, value))
			var readers sync.WaitGroup
			for range 16 {
				readers.Go(func() {
					got, err := m.kv.Get(ctx, &kvv1.GetRequest{Key: key})
					assert.NoError(t, err)
					assert.Len(t, got.GetValue(), len(value))
					swapped, err := m.kv.CompareAndSwap(ctx, &kvv1.CompareAndSwapRequest{Key: key})
					assert.NoError(t, err)
					assert.Len(t, swapped.GetValue(), len(value))

					stream, err := m.kv.Stream(ctx)
					require.NoError(t, err)
					operations := []*kvv1.Operation{op(1, opSwap, "k", ""), op(2, opGet, "k", "")}
					assert.NoError(t, stream.Send(&kvv1.StreamRequest{Operations: operations}))
					resp, err := stream.Recv()
					assert.NoError(t, err)
					for _, result := range resp.GetResults() {
						assert.Len(t, result.GetValue(), len(value))
					}

					req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.HTTPAddr()+keysPath+"k", nil)
					require.NoError(t, err)
					req.Close = true
					page, err := http.DefaultClient.Do(req)
					require.NoError(t, err)
					var body bytes.Buffer
					_, err = body.ReadFrom(page.Body)
					assert.NoError(t, err)
					assert.NoError(t, page.Body.Close())
					assert.Equal(t, len(value), body.Len())
				})
			}
			readers.Wait()
			for range 16 { // calls that are given up return their room, too
				readers.Go(func() { _, _ = m.kv.Get(testutil.ContextWithTimeout(t, time.Millisecond), &kvv1.GetRequest{Key: key}) })
			}
			readers.Wait()
			testutil.Eventually(t, "all room is free", func() bool {
				runtime.GC() // finds what gRPC has dropped
				return budget.used() == 0
			})
		})
	}
}

// newClientContext returns the context of a call on a new connection, and the client's end of that connection.
func newClientContext(t *testing.T) (context.Context, net.Conn) {
	t.Helper()
	near, far := net.Pipe()
	port := &sparingListener{Listener: &singleConnListener{}, log: slog.New(slog.DiscardHandler)}
	conn := &stranger{Conn: near, port: port, responses: newAccount()}
	return peer.NewContext(t.Context(), &peer.Peer{Addr: conn.RemoteAddr()}), far
}

// A client asks for far more than the budget and reads slowly. Other clients don't wait for it. It keeps its
// connection while it reads and through a short pause, and loses it when it has stopped for good.
func TestSlowReaderDelaysNobodyElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 4 << 20
		a := newResponseBudget(8 * size)
		slow, slowConn := newClientContext(t)
		slow, hangUp := context.WithCancel(slow)
		defer hangUp()
		granted := make(chan *reservation, 100)
		for range cap(granted) {
			go func() {
				if room, err := a.acquire(slow, size); err == nil {
					room.startSending(size)
					granted <- room
				}
			}()
		}
		other, _ := newClientContext(t)
		for range 10 {
			time.Sleep(responseStallTimeout / 2)
			synctest.Wait()
			assert.LessOrEqual(t, a.used(), a.limit/connShareDivisor+size)
			start := time.Now()
			room, err := a.acquire(other, size)
			require.NoError(t, err)
			require.Zero(t, time.Since(start))
			room.Release()
			(<-granted).Release()
		}
		stopped := time.Now()
		_, err := slowConn.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		assert.Equal(t, ownStallFactor*responseStallTimeout, time.Since(stopped))
	})
}

// A response that waits behind another on its connection doesn't make the client look stalled.
func TestProgressCountsPerConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, _ := newClientContext(t)
		a := newResponseBudget(1 << 20)
		var reservations [2]*reservation
		for i := range reservations {
			reservations[i] = a.acquireNow(ctx, nil, 1<<20)
			reservations[i].startSending(1 << 20)
		}
		start := time.Now()
		go func() {
			for range 10 {
				time.Sleep(time.Second)
				reservations[0].Progress()
			}
		}()
		_, err := a.acquire(t.Context(), 1<<20)
		require.NoError(t, err)
		assert.Equal(t, 10*time.Second+responseStallTimeout, time.Since(start))
	})
}

// The value of a failed swap is omitted only if it was dropped for newer ones and has been overwritten.
func TestSwapValueCache(t *testing.T) {
	s, _ := newTestService(t)
	swaps := &swapValueCache{limit: 10}
	ctx, cancel := context.WithCancel(t.Context())
	hold := func(key string) *swapValue {
		put(t, s, key, "old of "+key)
		r := s.get([]byte(key))
		return swaps.hold(ctx, []byte(key), &kv.Result{Value: r.Value, ModRevision: r.ModRevision})
	}
	held := []*swapValue{hold("a"), hold("b"), hold("c"), hold("d")}
	put(t, s, "a", "new")
	put(t, s, "c", "new")
	for i, want := range []string{" true", "old of b false", "old of c false"} {
		value, omitted := held[i].reclaim(s.store)
		assert.Equal(t, want, fmt.Sprintf("%s %v", value, omitted))
	}
	cancel()
	testutil.Eventually(t, "the value of an ended call is dropped", func() bool {
		swaps.mu.Lock()
		defer swaps.mu.Unlock()
		return swaps.bytes == 0
	})
}
