package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/httpapi"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/kvtest"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

const (
	// smallLimit is the limit on memory in flight of a node with withSmallLimit.
	smallLimit = 4 << 20
	// oversized is the size of a message that exceeds a connection's share of smallLimit.
	oversized = smallLimit/2 + 1
)

func withSmallLimit(o *Options) {
	o.Config.MemoryLimit = 8 * smallLimit
	o.Config.HTTPAddr = "127.0.0.1:0"
}

// startWithSmallLimit starts a node that disconnects no stalled client until the test allows it.
func startWithSmallLimit(t *testing.T) *testNode {
	t.Helper()
	m := startCluster(t, 1, withSmallLimit)[0]
	m.limiter.SetStallTimeout(time.Hour)
	return m
}

func putValue(ctx context.Context, c kvv1.KVClient, value []byte) error {
	_, err := c.Put(ctx, &kvv1.PutRequest{Key: []byte("k"), Value: value})
	return err
}

func requireNothingHeld(t *testing.T, m *testNode) {
	t.Helper()
	testutil.Eventually(t, "nothing is in flight", func() bool { return m.limiter.Stats().Bytes == 0 })
}

// requireWritesProceed makes small and medium writes of each kind on a connection of their own.
func requireWritesProceed(t *testing.T, m *testNode) {
	t.Helper()
	ctx := testutil.Context(t)
	for _, size := range []int{1, 32 << 10} {
		value := make([]byte, size)
		require.NoError(t, putValue(ctx, kvv1.NewKVClient(dialPort(t, m.Addr())), value))
		batch := &kvv1.BatchRequest{Operations: []*kvv1.Operation{op(1, opPut, "k", string(value))}}
		_, err := kvv1.NewKVClient(dialPort(t, m.Addr())).Batch(ctx, batch)
		require.NoError(t, err)
	}
}

// beginUpload opens a stream and announces a message of the given size, but doesn't send it.
func (c *rawClient) beginUpload(method string, size uint32) {
	c.open(callHeaders(method))
	require.NoError(c.t, c.WriteData(c.id, false, binary.BigEndian.AppendUint32([]byte{0}, size)))
}

// An incomplete upload delays only requests that don't fit beside it, and its client is
// disconnected when one of those is waiting.
func TestStalledUpload(t *testing.T) {
	overGRPC := func(method string) func(*testing.T, *testNode) {
		return func(t *testing.T, m *testNode) { dialRaw(t, m.Addr()).beginUpload(method, oversized) }
	}
	for name, begin := range map[string]func(*testing.T, *testNode){
		"put":    overGRPC(kvv1.KV_Put_FullMethodName),
		"batch":  overGRPC(kvv1.KV_Batch_FullMethodName),
		"stream": overGRPC(kvv1.KV_Stream_FullMethodName),
		"HTTP": func(t *testing.T, m *testNode) {
			_, err := fmt.Fprintf(testutil.Connect(t, m.HTTPAddr()),
				"PUT /v1/keys/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", oversized)
			require.NoError(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startWithSmallLimit(t)
			begin(t, m)
			begin(t, m)
			testutil.Eventually(t, "the second upload waits", func() bool { return m.limiter.Stats().Waiting == 1 })
			requireWritesProceed(t, m)
			require.NoError(t, putValue(testutil.Context(t), m.kv, make([]byte, 1<<20)))

			m.limiter.SetStallTimeout(100 * time.Millisecond)
			testutil.Eventually(t, "a large put succeeds", func() bool { // it may lose its connection, too
				return putValue(testutil.Context(t), m.kv, make([]byte, oversized)) == nil
			})
			requireNothingHeld(t, m)
		})
	}
}

// An upload on a busy connection keeps its room while it advances, and loses it when it stops.
func TestStalledUploadOnABusyConnection(t *testing.T) {
	for _, method := range []string{kvv1.KV_Put_FullMethodName, kvv1.KV_Stream_FullMethodName} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			c := startVirtualCluster(t, 1, "memory-limit", "32MiB")
			conn, err := c.Dialer("127.0.2.2")(t.Context(), c.members[0].Addr())
			require.NoError(t, err)
			defer conn.Close()           //nolint:errcheck // the test is over
			go io.Copy(io.Discard, conn) //nolint:errcheck // ends with the connection
			proxy := newRawClient(t, conn)
			proxy.beginUpload(method, oversized)
			upload := proxy.id
			time.Sleep(time.Second)

			other, err := grpc.NewClient("passthrough:///"+c.members[0].Addr(),
				grpc.WithContextDialer(c.Dialer("127.0.2.1")), grpc.WithTransportCredentials(insecure.NewCredentials()))
			require.NoError(t, err)
			defer other.Close() //nolint:errcheck // the test is over
			done := make(chan error, 1)
			go func() { done <- putValue(t.Context(), kvv1.NewKVClient(other), make([]byte, oversized)) }()

			get, err := proto.Marshal(&kvv1.GetRequest{Key: []byte("small")})
			require.NoError(t, err)
			stayBusy := func() {
				proxy.open(callHeaders(kvv1.KV_Get_FullMethodName))
				proxy.send(get, true)
				time.Sleep(900 * time.Millisecond)
			}
			for range 10 {
				require.NoError(t, proxy.WriteData(upload, false, []byte{0}))
				stayBusy()
			}
			require.Empty(t, done, method)
			stayBusy()
			stayBusy()
			require.Len(t, done, 1, method)
			assert.NoError(t, <-done)
		})
	}
}

// HTTP bodies of unknown length don't wait for each other unless they are large.
func TestChunkedUploads(t *testing.T) {
	m := startWithSmallLimit(t)
	put := func(size int) {
		value := bytes.Repeat([]byte("v"), size)
		req, err := http.NewRequestWithContext(testutil.Context(t), http.MethodPut,
			"http://"+m.HTTPAddr()+httpapi.KeysPath+"k", io.MultiReader(bytes.NewReader(value))) // hides the length
		require.NoError(t, err)
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, http.StatusOK, resp.StatusCode)
		require.Equal(t, size, m.store.ValueSize([]byte("k")))
	}
	put(oversized)

	stalled := dialRaw(t, m.Addr())
	stalled.beginUpload(kvv1.KV_Put_FullMethodName, oversized)
	stalled.beginUpload(kvv1.KV_Put_FullMethodName, oversized)
	testutil.Eventually(t, "the second upload waits", func() bool { return m.limiter.Stats().Waiting == 1 })
	for _, size := range []int{1, inflight.SmallSize, 300 << 10} {
		put(size)
	}
}

// Uploads that wait count with what their clients can send in the meantime. Those for which there
// is no room are rejected as not applied, and other clients still have room.
func TestWaitingUploadsAreBounded(t *testing.T) {
	for _, method := range []string{kvv1.KV_Put_FullMethodName, kvv1.KV_Stream_FullMethodName} {
		m := startWithSmallLimit(t)
		const uploads = 100
		c := dialRaw(t, m.Addr())
		for range uploads {
			c.beginUpload(method, oversized)
		}
		testutil.Eventually(t, "all uploads but one wait or are rejected", func() bool {
			stats := m.limiter.Stats()
			return stats.Waiting+stats.Rejections == uploads-1
		})
		stats := m.limiter.Stats()
		assert.LessOrEqual(t, int64(stats.Waiting)*m.cfg.clientStreamWindow(), int64(smallLimit))
		assert.Less(t, stats.Bytes, uint64(smallLimit))
		requireWritesProceed(t, m)
	}
}

// A call for which there is no room is rejected as not applied, whether it is unary or a stream.
func TestCallsAboveTheLimitAreRejected(t *testing.T) {
	var logged testutil.LogBuffer
	m := startCluster(t, 1, func(o *Options) {
		withSmallLimit(o)
		o.Logger = logged.Logger()
	})[0]
	m.limiter.SetStallTimeout(time.Hour)
	ctx := testutil.Context(t)
	streamsCtx, closeStreams := context.WithCancel(ctx)
	defer closeStreams()
	for range smallLimit / inflight.CallBytes {
		if err := <-putAsync(streamsCtx, m, true); err != nil { // its stream stays open
			kvtest.RequireStatus(t, err, codes.ResourceExhausted, notApplied, "memory-limit")
		}
	}
	require.NotZero(t, m.limiter.Stats().Rejections)
	assert.NotZero(t, logged.Count("exceed their share of memory-limit"))
	err := putValue(ctx, m.kv, make([]byte, 15<<10))
	kvtest.RequireStatus(t, err, codes.ResourceExhausted, notApplied, "memory-limit")
	requireWritesProceed(t, m)
	closeStreams()
	requireNothingHeld(t, m)
	assert.NoError(t, <-putAsync(ctx, m, false))
}

// Small responses and the state of their calls count against the limit until they have been read,
// and clients that don't read them are disconnected.
func TestUnreadSmallResponses(t *testing.T) {
	testutil.SkipIfShort(t)
	const conns, calls = 20, 1000
	m := startWithSmallLimit(t)
	require.NoError(t, putValue(testutil.Context(t), m.kv, make([]byte, 1000)))
	get, err := proto.Marshal(&kvv1.GetRequest{Key: []byte("k")})
	require.NoError(t, err)
	before := testutil.LiveHeap()
	for range conns {
		c := dialRaw(t, m.Addr())
		require.NoError(t, c.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0}))
		for range calls {
			c.open(callHeaders(kvv1.KV_Get_FullMethodName))
			c.send(get, true)
		}
	}
	testutil.Eventually(t, "most calls are rejected", func() bool {
		return m.limiter.Stats().Rejections > conns*calls*8/10
	})
	testutil.Eventually(t, "less than half of the 40 MB is in memory", func() bool {
		return testutil.LiveHeap()-before < 20<<20
	})
	requireWritesProceed(t, m)

	// The last client may stay, because it holds back no one else.
	isFull := func() bool { return m.limiter.Stats().Bytes > smallLimit*9/10 }
	require.True(t, isFull())
	m.limiter.SetStallTimeout(100 * time.Millisecond)
	testutil.Eventually(t, "clients are disconnected", func() bool { return !isFull() })
}

// A call counts from its headers on, and is released if its request never arrives.
func TestCallWithoutRequest(t *testing.T) {
	m := startWithSmallLimit(t)
	for name, end := range map[string]func(*rawClient) error{
		"reset":          func(c *rawClient) error { return c.WriteRSTStream(c.id, http2.ErrCodeCancel) },
		"empty request":  func(c *rawClient) error { return c.WriteData(c.id, true, nil) },
		"protocol error": func(c *rawClient) error { return c.WriteRawFrame(http2.FramePing, 0, 0, nil) },
	} {
		requireNothingHeld(t, m)
		c := dialRaw(t, m.Addr())
		c.open(callHeaders(kvv1.KV_Put_FullMethodName))
		testutil.Eventually(t, "the call counts", func() bool { return m.limiter.Stats().Bytes > 0 })
		require.NoError(t, end(c), name)
	}
	requireNothingHeld(t, m)
}

// Clients get all their responses even if each request and response exceeds their share, whether
// they call the leader or a node that forwards. Nothing stays reserved, even for abandoned calls.
func TestOversizedMessagesProceed(t *testing.T) {
	leader, learner := startWithLearner(t, withSmallLimit)
	defer crashAll(leader, learner)
	ctx, cancel := context.WithCancel(testutil.Context(t))
	defer cancel()
	key := []byte("k")
	value := make([]byte, oversized)
	require.NoError(t, putValue(ctx, leader.kv, value))
	testutil.Eventually(t, "the learner has the value", func() bool { return learner.store.ValueSize(key) > 0 })

	var clients sync.WaitGroup
	for _, m := range []*testNode{leader, learner} {
		m.limiter.SetStallTimeout(time.Hour)
		hasValue := func(resp interface{ GetValue() []byte }, err error) {
			assert.NoError(t, err)
			assert.Len(t, resp.GetValue(), len(value))
		}
		clients.Go(func() { hasValue(m.kv.Get(ctx, &kvv1.GetRequest{Key: key})) })
		clients.Go(func() { hasValue(m.kv.CompareAndSwap(ctx, &kvv1.CompareAndSwapRequest{Key: key})) })
		clients.Go(func() { hasValue(getOverHTTP(ctx, m, "k")) })
		clients.Go(func() {
			operations := []*kvv1.Operation{op(1, opPut, "other", string(value)), op(2, opGet, "k", "")}
			resp, err := m.kv.Batch(ctx, &kvv1.BatchRequest{Operations: operations},
				grpc.UseCompressor(transport.CompressionGzip))
			if assert.NoError(t, err) {
				hasValue(resp.GetResults()[1], nil)
			}
		})
		clients.Go(func() {
			stream, err := m.kv.Stream(ctx)
			if !assert.NoError(t, err) {
				return
			}
			operations := []*kvv1.Operation{op(1, opSwap, "k", ""), op(2, opGet, "k", ""), op(3, opSwap, "k", "")}
			for _, op := range operations {
				assert.NoError(t, stream.Send(&kvv1.StreamRequest{Operations: []*kvv1.Operation{op}}))
			}
			for range operations {
				if resp, err := stream.Recv(); assert.NoError(t, err) {
					hasValue(resp.GetResults()[0], nil)
				}
			}
		})
		clients.Go(func() {
			_, _ = m.kv.Get(testutil.ContextWithTimeout(t, time.Millisecond), &kvv1.GetRequest{Key: key})
		})
	}
	clients.Wait()
	testutil.Eventually(t, "only the open streams are in flight", func() bool {
		return learner.limiter.Stats().Bytes == inflight.CallBytes && leader.limiter.Stats().Bytes == 2*inflight.CallBytes
	})
	cancel()
	requireNothingHeld(t, leader)
	requireNothingHeld(t, learner)
}

func getOverHTTP(ctx context.Context, m *testNode, key string) (*kvv1.GetResponse, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.HTTPAddr()+httpapi.KeysPath+key, nil)
	if err != nil {
		return nil, err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // it has been read
	value, err := io.ReadAll(resp.Body)
	return &kvv1.GetResponse{Value: value}, err
}
