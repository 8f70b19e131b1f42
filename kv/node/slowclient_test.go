package node

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// When clients send requests on streams but read no responses, the node keeps only the responses in
// memory and continues to serve others. It frees that memory when the streams end.
func TestStalledStreamsReleaseRequests(t *testing.T) {
	testutil.SkipIfShort(t)
	const streams, messages = 8, 40
	m := startCluster(t, 1, nil)[0]
	invalid := &kvv1.StreamRequest{}
	for range 1024 { // the error responses soon fill the flow-control windows
		invalid.Operations = append(invalid.Operations, op(1, opPut, "", string(make([]byte, 2000))))
	}
	before := testutil.LiveHeap()
	stalledCtx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	// Sending everything can take minutes with the race detector, so only a lack of progress fails.
	watchdog := time.AfterFunc(time.Minute, disconnect)
	var sending sync.WaitGroup
	for range streams {
		stream, err := m.kv.Stream(stalledCtx)
		require.NoError(t, err)
		sending.Go(func() {
			for range messages {
				if !assert.NoError(t, stream.Send(invalid)) {
					return
				}
				watchdog.Reset(time.Minute)
			}
		})
	}
	sending.Wait()
	watchdog.Stop()
	testutil.Eventually(t, "the 640 MB of requests are freed", func() bool { return testutil.LiveHeap()-before < 320<<20 })
	_, err := m.kv.Put(testutil.Context(t), &kvv1.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)})
	require.NoError(t, err, "another client")
	disconnect()
	testutil.Eventually(t, "the memory is freed", func() bool { return testutil.LiveHeap()-before < 16<<20 })
}

// Clients that don't read their responses use little memory, whichever method they call, and other
// clients are still served.
func TestUnreadResponses(t *testing.T) {
	testutil.SkipIfShort(t)
	const keys, clients = 8_000, 6
	m := startCluster(t, 1, func(o *Options) {
		o.Config.MemoryLimit = 64 << 20
		o.Config.HTTPAddr = "127.0.0.1:0"
	})[0]
	m.limiter.SetStallTimeout(200 * time.Millisecond)
	ctx := testutil.Context(t)
	value := make([]byte, 60_000)
	rand.NewChaCha8([32]byte{}).Read(value) //nolint:errcheck // never fails
	var small, large []*kvv1.Operation
	for i := range keys {
		put := op(0, opPut, fmt.Sprint(i), string(value[:1000]))
		small = append(small, put)
		if i%(len(value)/1000) == 0 {
			large = append(large, op(0, opPut, fmt.Sprint("large", i), string(value)))
		}
	}
	for _, operations := range [][]*kvv1.Operation{small, large} { // write the keys, then turn the puts into gets
		_, err := m.kv.Batch(ctx, &kvv1.BatchRequest{Operations: operations})
		require.NoError(t, err)
		for _, op := range operations {
			op.Kind = opGet
			op.Value = nil
		}
	}
	unary := func(method string, req proto.Message, options ...grpc.CallOption) func(*testing.T) {
		return func(t *testing.T) {
			stream, err := dialPort(t, m.Addr()).NewStream(testutil.Context(t), &grpc.StreamDesc{ServerStreams: true}, method,
				options...)
			require.NoError(t, err)
			require.NoError(t, stream.SendMsg(req))
			_, err = stream.Header()
			require.NoError(t, err)
		}
	}
	all := &kvv1.BatchRequest{Operations: small}
	before := testutil.LiveHeap()
	for name, call := range map[string]func(*testing.T){
		"batch":            unary(kvv1.KV_Batch_FullMethodName, all),
		"compressed batch": unary(kvv1.KV_Batch_FullMethodName, all, grpc.UseCompressor(transport.CompressionGzip)),
		"large values": unary(kvv1.KV_Batch_FullMethodName, &kvv1.BatchRequest{Operations: large},
			grpc.UseCompressor(transport.CompressionGzip)),
		"stream": unary(kvv1.KV_Stream_FullMethodName, &kvv1.StreamRequest{Operations: small},
			grpc.UseCompressor(transport.CompressionGzip)),
		"scan": func(t *testing.T) {
			for range keys / 1000 {
				unary(kvv1.KV_Scan_FullMethodName, &kvv1.ScanRequest{})(t)
			}
		},
		"JSON": func(t *testing.T) {
			body, err := protojson.Marshal(all)
			require.NoError(t, err)
			conn := testutil.Connect(t, m.HTTPAddr())
			_, err = fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s",
				kvv1.KV_Batch_FullMethodName, len(body), body)
			require.NoError(t, err)
			_, err = conn.Read(make([]byte, 1))
			require.NoError(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			for range clients {
				call(t)
			}
			testutil.Eventually(t, "less than half of the 64 MB is in memory", func() bool {
				return testutil.LiveHeap()-before < 28<<20
			})
			// On a busy machine this client can exceed the short stall timeout too. That costs it its
			// connection only while others are waiting, and they don't wait for long.
			var got *kvv1.BatchResponse
			var err error
			testutil.Eventually(t, "another client keeps its connection", func() bool {
				got, err = m.kv.Batch(testutil.Context(t), all, grpc.MaxCallRecvMsgSize(math.MaxInt32))
				return status.Code(err) != codes.Unavailable
			})
			require.NoError(t, err, "another client")
			assert.Len(t, got.GetResults()[keys-1].GetValue(), 1000)
		})
	}
}

// A client repeatedly requests a large value that keeps changing, and reads nothing. The old values
// don't stay in memory, small requests are still served, and the client is disconnected when
// another one needs the room.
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
		connect requester
		slow    bool
	}{
		"get": {connect: overGRPC(kvv1.KV_Get_FullMethodName, get, closed)},
		"get, open window": {
			connect: overGRPC(kvv1.KV_Get_FullMethodName, get, open),
			slow:    true,
		},
		"swap": {
			connect: overGRPC(kvv1.KV_CompareAndSwap_FullMethodName, swap, closed),
			slow:    true,
		},
		"swap, open window": {
			connect: overGRPC(kvv1.KV_CompareAndSwap_FullMethodName, swap, open),
			slow:    true,
		},
		"batch": {
			connect: overGRPC(kvv1.KV_Batch_FullMethodName, &kvv1.BatchRequest{Operations: gets}, closed),
			slow:    true,
		},
		"swaps on a stream": {
			connect: overGRPC(kvv1.KV_Stream_FullMethodName, &kvv1.StreamRequest{Operations: swaps}, closed),
		},
		"gets on many streams": {
			connect: func(t *testing.T, m *testNode) func() {
				t.Helper()
				connect := overGRPC(kvv1.KV_Stream_FullMethodName, &kvv1.StreamRequest{Operations: gets}, closed)
				return func() { connect(t, m)() }
			},
			slow: true,
		},
		"HTTP value": {
			connect: overHTTP("GET /v1/keys/k HTTP/1.1\r\nHost: localhost\r\n\r\n"),
			slow:    true,
		},
		"JSON get": {connect: overHTTP(post(kvv1.KV_Get_FullMethodName)), slow: true},
	} {
		t.Run(name, func(t *testing.T) {
			if test.slow {
				testutil.SkipIfShort(t)
			}
			const valueSize, versions = 3 << 20, 20
			m := startCluster(t, 1, func(o *Options) {
				o.Config.MemoryLimit = 64 << 20
				o.Config.LogRetention = 1 << 20
				o.Config.HTTPAddr = "127.0.0.1:0"
			})[0]
			m.limiter.SetStallTimeout(time.Hour)
			ctx := testutil.Context(t)
			request := test.connect(t, m)
			before := testutil.LiveHeap()
			for range versions {
				require.NoError(t, putValue(ctx, m.kv, make([]byte, valueSize)))
				request()
				_, err := m.kv.Get(ctx, &kvv1.GetRequest{Key: []byte("small")})
				require.NoError(t, err)
			}
			testutil.Eventually(t, "the responses count against the limit", func() bool {
				return m.limiter.Stats().Bytes >= valueSize
			})
			testutil.Eventually(t, "less than half of the 60 MiB is in memory", func() bool {
				return testutil.LiveHeap()-before < 30<<20
			})

			m.limiter.SetStallTimeout(100 * time.Millisecond)
			testutil.Eventually(t, "another client gets the value", func() bool { // it may lose its connection, too
				got, _ := m.kv.Get(ctx, get)
				return len(got.GetValue()) == valueSize
			})
		})
	}
}

// A client that opens its flow-control window and then reads nothing doesn't block the writes of
// other clients.
func TestStalledClientDoesNotBlockWrites(t *testing.T) {
	m := startCluster(t, 1, nil)[0]
	ctx := testutil.Context(t)
	require.NoError(t, putValue(ctx, m.kv, make([]byte, 1<<20)))

	stalled := dialRaw(t, m.Addr())
	stalled.openWindows()
	swap, err := proto.Marshal(&kvv1.CompareAndSwapRequest{Key: []byte("k")}) // fails, so the response has the value
	require.NoError(t, err)
	for range 32 {
		stalled.open(callHeaders(kvv1.KV_CompareAndSwap_FullMethodName))
		stalled.send(swap, true)
		_, err := m.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("other")})
		require.NoError(t, err)
	}
}

// Large requests and responses that are stalled or waiting for room don't cause head-of-line
// blocking for a small call on the same connection.
func TestSmallCallPassesLargeOnes(t *testing.T) {
	m := startWithSmallLimit(t)
	require.NoError(t, putValue(testutil.Context(t), m.kv, make([]byte, oversized)))
	requireNothingHeld(t, m)
	get, err := proto.Marshal(&kvv1.GetRequest{Key: []byte("k")})
	require.NoError(t, err)

	c := dialRaw(t, m.Addr())
	require.NoError(t, c.WriteWindowUpdate(0, 1<<30)) // the window of each stream stays small
	for range 2 {
		c.beginUpload(kvv1.KV_Put_FullMethodName, oversized)
		c.open(callHeaders(kvv1.KV_Get_FullMethodName))
		c.send(get, true)
	}
	testutil.Eventually(t, "a request and a response wait", func() bool { return m.limiter.Stats().Waiting == 2 })
	assert.Equal(t, "OK", c.call(callHeaders(kvv1.KV_Put_FullMethodName), smallPut))
}

// A client that doesn't read its response delays a graceful stop only until the stop's context is
// done.
func TestStalledClientDoesNotBlockStop(t *testing.T) {
	m := startCluster(t, 1, nil)[0]
	const valueSize = 7 << 20 // more than the socket buffers hold
	require.NoError(t, putValue(testutil.Context(t), m.kv, make([]byte, valueSize)))
	requireNothingHeld(t, m)
	get, err := proto.Marshal(&kvv1.GetRequest{Key: []byte("k")})
	require.NoError(t, err)
	stalled := dialRaw(t, m.Addr())
	stalled.openWindows()
	stalled.open(callHeaders(kvv1.KV_Get_FullMethodName))
	stalled.send(get, true)
	testutil.Eventually(t, "the response is in flight", func() bool { return m.limiter.Stats().Bytes >= valueSize })

	stopped := make(chan error, 1)
	go func() { stopped <- m.Stop(testutil.ContextWithTimeout(t, 100*time.Millisecond)) }()
	testutil.Eventually(t, "the node stops", func() bool { return len(stopped) == 1 })
	assert.NoError(t, <-stopped)
}
