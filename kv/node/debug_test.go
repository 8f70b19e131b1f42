package node

import (
	"io"
	"net/http"
	_ "net/http/pprof"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/kvtest"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// The health service knows every service that reflection lists.
func TestHealthAndReflection(t *testing.T) {
	m := startNode(t, 1, nil)
	ctx := testutil.Context(t)
	info, err := grpc_reflection_v1.NewServerReflectionClient(m.conn).ServerReflectionInfo(ctx)
	require.NoError(t, err)
	err = info.Send(&grpc_reflection_v1.ServerReflectionRequest{
		MessageRequest: &grpc_reflection_v1.ServerReflectionRequest_ListServices{},
	})
	require.NoError(t, err)
	list, err := info.Recv()
	require.NoError(t, err)
	require.NoError(t, info.CloseSend())
	services := []string{""}
	for _, s := range list.GetListServicesResponse().GetService() {
		services = append(services, s.GetName())
	}
	for _, want := range []string{kvv1.KV_ServiceDesc.ServiceName, "raftlab.cluster.v1.Cluster", "grpc.health.v1.Health"} {
		assert.True(t, slices.Contains(services, want), "reflection lists %v, not %s", services, want)
	}

	health := grpc_health_v1.NewHealthClient(m.conn)
	watches := map[string]grpc.ServerStreamingClient[grpc_health_v1.HealthCheckResponse]{}
	expect := func(service string, want grpc_health_v1.HealthCheckResponse_ServingStatus) {
		t.Helper()
		resp, err := watches[service].Recv()
		require.NoError(t, err, "service %q: watched %v", service, resp)
		require.Equal(t, want, resp.GetStatus(), "service %q: watched %v", service, resp)
	}
	for _, service := range services {
		if watches[service], err = health.Watch(ctx, &grpc_health_v1.HealthCheckRequest{Service: service}); err != nil {
			t.Fatal(err)
		}
		if service == kvv1.KV_ServiceDesc.ServiceName { // there is no leader before Init
			expect(service, grpc_health_v1.HealthCheckResponse_NOT_SERVING)
		} else {
			expect(service, grpc_health_v1.HealthCheckResponse_SERVING)
		}
	}
	_, err = m.cluster.Init(ctx, &clusterv1.InitRequest{})
	require.NoError(t, err)
	expect(kvv1.KV_ServiceDesc.ServiceName, grpc_health_v1.HealthCheckResponse_SERVING)

	// Open watches are notified of the shutdown and don't delay it.
	startTime := time.Now()
	stopNode(t, m.Node)
	elapsed := time.Since(startTime)
	assert.LessOrEqual(t, elapsed, stopTimeout/2, "stopping took %v with watches open", elapsed)
	for _, service := range services {
		expect(service, grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	}
}

func TestRequestLimits(t *testing.T) {
	m := startCluster(t, 1, func(o *Options) { o.Config.MaxRequestSize = 1 << 20 })[0]
	ctx := testutil.Context(t)
	fits := &kvv1.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20-100)}
	if _, err := m.kv.Put(ctx, fits); err != nil {
		t.Errorf("a request within the limit: %v", err)
	}
	beyond := &kvv1.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)}
	if _, err := m.kv.Put(ctx, beyond); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a request over max-request-size: %v", err)
	}
	_, err := m.kv.Put(ctx, fits, grpc.UseCompressor(gzip.Name))
	require.NoError(t, err, "a compressed request within the limit")
	bomb := &kvv1.PutRequest{Key: []byte("k"), Value: make([]byte, 16<<20)} // compresses to 16 KiB
	_, err = m.kv.Put(ctx, bomb, grpc.UseCompressor(gzip.Name))
	require.Equal(t, codes.ResourceExhausted, status.Code(err), "a gzip bomb: %v", err)
	stream, err := m.kv.Stream(ctx)
	require.NoError(t, err)
	kvtest.Exchange(t, stream, op(1, opPut, "k", "v"))
	require.NoError(t,
		stream.Send(&kvv1.StreamRequest{
			Operations: []*kvv1.Operation{{Kind: opPut, Key: []byte("k"), Value: beyond.GetValue()}},
		}))
	_, err = stream.Recv()
	kvtest.RequireStatus(t, err, codes.ResourceExhausted, outcomeUnspecified, "") // other writes may have been applied
}

// debugPage returns a page of the node's debug port.
func (m *testNode) debugPage(t *testing.T, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(testutil.Context(t), http.MethodGet, "http://"+m.DebugAddr()+path, http.NoBody)
	require.NoError(t, err)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close() //nolint:errcheck // the body has been read
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err, "%v %v", path, body)
	require.Equal(t, http.StatusOK, resp.StatusCode)
	return string(body)
}

func TestDebugPort(t *testing.T) {
	t.Parallel()
	m := startNode(t, 42, func(o *Options) { o.Config.DebugAddr = "127.0.0.1:0" })
	ctx := testutil.Context(t)
	index := m.debugPage(t, "/debug/pprof/")
	assert.Contains(t, index, "goroutine", "the index is %q", index)
	// The node's goroutines have a label, so that a profile can separate nodes.
	assert.Contains(t, m.debugPage(t, "/debug/pprof/goroutine?debug=1"), `"node":"node42"`,
		"no goroutine is labeled node=42")
	profile := m.debugPage(t, "/debug/pprof/profile?seconds=1")
	assert.NotEqual(t, 0, len(profile), "the CPU profile is empty")

	lab := dialLab(t, m)
	u, err := lab.Usage(ctx, &labv1.UsageRequest{CollectGarbage: true})
	require.NoError(t, err)
	assert.NotZero(t, u.GetCpuUserNanos())
	assert.Equal(t, testutil.HasProc(), u.GetPeakRssBytes() > 0, "whether the peak RSS is known")
	assert.NotZero(t, u.GetHeapLiveBytes())
	assert.NotZero(t, u.GetAllocatedBytes())
	later, err := lab.Usage(ctx, &labv1.UsageRequest{CollectGarbage: true})
	require.NoError(t, err, "later usage is %v", later)
	require.Greater(t, later.GetAllocatedObjects(), u.GetAllocatedObjects(), "later usage is %v", later)
}

// A hostile client of the debug port can't flood the log.
func TestBrokenHTTP2IsLoggedOnce(t *testing.T) {
	t.Parallel()
	var logged testutil.LogBuffer
	m := startNode(t, 1, func(o *Options) {
		o.Config.DebugAddr = "127.0.0.1:0"
		o.Logger = logged.Logger()
	})
	var clients []*http2.Framer
	for range 3 {
		framer := dialRaw(t, m.DebugAddr()).Framer
		clients = append(clients, framer)
		if err := framer.WriteRawFrame(http2.FrameData, 0, 0, nil); err != nil { // DATA on stream 0 is a protocol error
			t.Fatal(err)
		}
	}
	for _, framer := range clients { // wait until each is disconnected
		for err := error(nil); err == nil; {
			_, err = framer.ReadFrame()
		}
	}
	n := logged.Count("rejected connections")
	assert.EqualValues(t, 1, n, "%d lines in the log, want 1", n)
}
