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
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// Clients send requests on streams and read no answers. The node keeps the answers only, and serves
// others. It frees the memory when the streams end.
func TestStalledStreamsReleaseRequests(t *testing.T) {
	testutil.SkipIfShort(t)
	const streams, messages = 8, 40
	m := startCluster(t, 1, nil)[0]
	ctx := testutil.Context(t)
	invalid := &kvv1.StreamRequest{}
	for range 1024 { // whose answers soon fill the windows
		invalid.Operations = append(invalid.Operations, op(1, opPut, "", string(make([]byte, 2000))))
	}
	before := testutil.LiveHeap()
	silent, leave := context.WithCancel(ctx)
	defer leave()
	var sending sync.WaitGroup
	for range streams {
		stream, err := m.kv.Stream(silent)
		require.NoError(t, err)
		sending.Go(func() {
			for range messages {
				assert.NoError(t, stream.Send(invalid))
			}
		})
	}
	sending.Wait()
	testutil.Eventually(t, "requests of 640 MB are forgotten", func() bool { return testutil.LiveHeap()-before < 320<<20 })
	_, err := m.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)})
	require.NoError(t, err, "another client")
	leave()
	testutil.Eventually(t, "memory is given back", func() bool { return testutil.LiveHeap()-before < 16<<20 })
}

// Clients that don't read their answers take little memory, whatever they call, and others are served.
func TestUnreadResponses(t *testing.T) {
	testutil.SkipIfShort(t)
	const keys, clients = 8_000, 6
	m := startCluster(t, 1, func(o *Options) { o.Config.MemoryLimit, o.Config.HTTPAddr = 64<<20, "127.0.0.1:0" })[0]
	m.Node.kv.budget.mu.Lock()
	m.Node.kv.budget.stallTimeout = 200 * time.Millisecond
	m.Node.kv.budget.mu.Unlock()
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
	for _, operations := range [][]*kvv1.Operation{small, large} { // from now on they read
		_, err := m.kv.Batch(ctx, &kvv1.BatchRequest{Operations: operations})
		require.NoError(t, err)
		for _, op := range operations {
			op.Kind, op.Value = opGet, nil
		}
	}
	unary := func(method string, req proto.Message, options ...grpc.CallOption) func(*testing.T) {
		return func(t *testing.T) {
			stream, err := dialPort(t, m.Addr()).NewStream(testutil.Context(t), &grpc.StreamDesc{ServerStreams: true}, method, options...)
			require.NoError(t, err)
			require.NoError(t, stream.SendMsg(req))
			_, err = stream.Header()
			require.NoError(t, err)
		}
	}
	all, before := &kvv1.BatchRequest{Operations: small}, testutil.LiveHeap()
	for name, call := range map[string]func(*testing.T){
		"batch":            unary(kvv1.KV_Batch_FullMethodName, all),
		"compressed batch": unary(kvv1.KV_Batch_FullMethodName, all, grpc.UseCompressor(transport.CompressionGzip)),
		"large values":     unary(kvv1.KV_Batch_FullMethodName, &kvv1.BatchRequest{Operations: large}, grpc.UseCompressor(transport.CompressionGzip)),
		"stream":           unary(kvv1.KV_Stream_FullMethodName, &kvv1.StreamRequest{Operations: small}, grpc.UseCompressor(transport.CompressionGzip)),
		"scan": func(t *testing.T) {
			for range keys / 1000 {
				unary(kvv1.KV_Scan_FullMethodName, &kvv1.ScanRequest{})(t)
			}
		},
		"JSON": func(t *testing.T) {
			body, err := protojson.Marshal(all)
			require.NoError(t, err)
			conn := testutil.Connect(t, m.HTTPAddr())
			_, err = fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", kvv1.KV_Batch_FullMethodName, len(body), body)
			require.NoError(t, err)
			_, err = conn.Read(make([]byte, 1))
			require.NoError(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			for range clients {
				call(t)
			}
			testutil.Eventually(t, "little of 64 MB is in memory", func() bool { return testutil.LiveHeap()-before < 28<<20 })
			got, err := m.kv.Batch(testutil.Context(t), all, grpc.MaxCallRecvMsgSize(math.MaxInt32))
			require.NoError(t, err, "another client")
			assert.Len(t, got.GetResults()[keys-1].GetValue(), 1000)
		})
	}
}
