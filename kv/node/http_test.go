package node

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/storage/storagetest"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// curl sends a request like `curl -X METHOD -d BODY`, and returns the status and body of the
// response. A JSON body is compacted.
func curl(ctx context.Context, t *testing.T, m *testNode, method, path, body string, header ...string) (int, string) {
	t.Helper()
	return curlAddr(ctx, t, m.HTTPAddr(), method, path, body, header...)
}

func curlAddr(ctx context.Context, t *testing.T, addr, method, path, body string, header ...string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, strings.NewReader(body))
	require.NoError(t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	req.Host = req.Header.Get("Host")
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		t.Error(err)
		return 0, ""
	}
	defer resp.Body.Close() //nolint:errcheck // the body has been read
	response, err := io.ReadAll(resp.Body)
	assert.NoError(t, err, "%s", path)
	if resp.Header.Get("Content-Type") == "application/json" {
		var fields any
		assert.NoError(t, json.Unmarshal(response, &fields), "%s responded with %q", path, response)
		response, _ = json.Marshal(fields) // cannot fail for decoded JSON
	}
	return resp.StatusCode, string(response)
}

func TestHTTP(t *testing.T) {
	members := startStableCluster(t, 2, func(o *Options) {
		o.Config.HTTPAddr = "127.0.0.1:0"
		o.Config.MaxRequestSize = 4096
	})
	leader, others := waitForLeader(t, members)
	ctx := testutil.Context(t)
	for _, test := range []struct {
		to                 *testNode
		method, path, body string
		status             int
		want               []string // expected substrings of the response
	}{
		{
			to:     leader,
			method: "PUT",
			path:   "/v1/keys/greeting",
			body:   "hello",
			status: 200,
			want:   []string{`"version":"1"`},
		},
		{to: leader, method: "GET", path: "/v1/keys/greeting", status: 200, want: []string{"hello"}},
		{to: others[0], method: "GET", path: "/v1/keys/greeting", status: 200, want: []string{"hello"}},
		{
			to:     leader,
			method: "PUT",
			path:   "/v1/keys/a/%2Fb%00%25:1",
			body:   "x",
			status: 200,
			want:   []string{`"version":"1"`},
		},
		{
			to:     leader,
			method: "POST",
			path:   "/raftlab.kv.v1.KV/Get",
			body:   `{"key":"YS8vYgAlOjE="}`,
			status: 200,
			want:   []string{`"found":true`, `"value":"eA=="`},
		},
		{
			to:     leader,
			method: "PUT",
			path:   "/v1/keys/a%2F../b//c",
			body:   "y",
			status: 200,
			want:   []string{`"version":"1"`},
		},
		{
			to:     leader,
			method: "POST",
			path:   "/raftlab.kv.v1.KV/Get",
			body:   `{"key":"YS8uLi9iLy9j"}`,
			status: 200,
			want:   []string{`"found":true`, `"value":"eQ=="`},
		},
		{to: leader, method: "PUT", path: "/v1/keys/a?b=c", body: "y", status: 400, want: []string{"%3F"}},
		{to: leader, method: "PUT", path: "/v1/keys/greeting?", body: "y", status: 400, want: []string{"%3F"}},
		{to: leader, method: "DELETE", path: "/v1/keys/greeting?", status: 400, want: []string{"%3F"}},
		{to: leader, method: "POST", path: "/v1/keys/a", body: "y", status: 405},
		{to: leader, method: "DELETE", path: "/v1/keys/greeting", status: 200, want: []string{`"deleted":true`}},
		{
			to:     leader,
			method: "GET",
			path:   "/v1/keys/greeting",
			status: 404,
			want:   []string{`"message":"the key does not exist"`},
		},
		{
			to:     leader,
			method: "POST",
			path:   "/raftlab.kv.v1.KV/Get",
			body:   `{"key":"bm9uZQ=="}`,
			status: 200,
			want:   []string{`"found":false`},
		},
		{to: leader, method: "GET", path: "/v1/keys/", status: 400, want: []string{"key is empty"}},

		{to: others[0], method: "PUT", path: "/v1/keys/k", body: "v", status: 200, want: []string{`"version":"1"`}},
		{
			to:     others[0],
			method: "POST",
			path:   "/raftlab.kv.v1.KV/Put",
			body:   `{"key":"aw=="}`,
			status: 200,
			want:   []string{`"version":"2"`},
		},
		{
			to:     others[0],
			method: "POST",
			path:   "/raftlab.kv.v1.KV/CompareAndSwap",
			body:   `{"key":"aw==","expect":"eA=="}`,
			status: 200,
			want:   []string{`"succeeded":false`, `"found":true`},
		},
		{
			to:     others[0],
			method: "POST",
			path:   "/raftlab.kv.v1.KV/Batch",
			body:   `{"operations":[{"kind":"OPERATION_KIND_GET","key":"aw=="}]}`,
			status: 200,
			want:   []string{`"succeeded":true`},
		},
		{
			to:     others[0],
			method: "POST",
			path:   "/raftlab.kv.v1.KV/OpenSession",
			body:   `{"ttlMillis":999}`,
			status: 400,
			want:   []string{"ttl_millis 999 is outside the range 1000 to 86400000"},
		},
		{
			to:     others[0],
			method: "POST",
			path:   "/raftlab.kv.v1.KV/OpenSession",
			body:   `{"ttlMillis":"9223372036854775808"}`,
			status: 400,
			want:   []string{"ttl_millis 9223372036854775808 is outside"},
		},
		{
			to:     leader,
			method: "POST",
			path:   "/raftlab.kv.v1.KV/Put",
			body:   `{"key":"aw==","session":{"sequence":1}}`,
			status: 400,
			want:   []string{"session.session_id is 0, which is not a valid session"},
		},
		{
			to:     leader,
			method: "POST",
			path:   "/raftlab.kv.v1.KV/Put",
			body:   `{"key":"aw==","session":{"sessionId":1}}`,
			status: 400,
			want:   []string{"session.sequence is 0; sequence numbers start at 1"},
		},
		{
			to:     leader,
			method: "POST",
			path:   "/raftlab.kv.v1.KV/Put",
			body:   `{"key":"aw==","session":{"sessionId":1,"sequence":2,"acknowledged":3}}`,
			status: 400,
			want:   []string{"session.acknowledged 3 is greater than sequence 2"},
		},
		{
			to:     others[0],
			method: "POST",
			path:   "/raftlab.kv.v1.KV/RenewSession",
			body:   `{"sessionId":9}`,
			status: 400,
			want:   []string{"the session has ended", `"applied":"APPLIED_UNKNOWN"`},
		},
		{to: others[0], method: "DELETE", path: "/v1/keys/k", status: 200, want: []string{`"deleted":true`}},
		{
			to:     others[0],
			method: "POST",
			path:   "/raftlab.cluster.v1.Cluster/RemoveNode",
			body:   `{"id":9}`,
			status: 400,
			want:   []string{"node 9 is not a member"},
		},
		{
			to:     others[0],
			method: "PUT",
			path:   "/v1/keys/forwarded",
			body:   "v",
			status: 200,
			want:   []string{`"leaderAddress":"` + leader.Addr() + `"`},
		},

		{
			to:     leader,
			method: "POST",
			path:   "/raftlab.kv.v1.KV/Put",
			body:   `{"key":"aw==","vaule":"eA=="}`,
			status: 400,
			want:   []string{`unknown field`, `vaule`},
		},
		{
			to:     leader,
			method: "POST",
			path:   "/raftlab.kv.v1.KV/Put",
			body:   `key=k`,
			status: 400,
			want:   []string{"invalid_argument", "invalid value key"},
		},
		{
			to:     leader,
			method: "POST",
			path:   "/raftlab.kv.v1.KV/Put",
			body:   `{"key":"` + strings.Repeat("A", 4096) + `"}`,
			status: 400,
			want:   []string{"exceeds max-request-size (4096 bytes), whose maximum is 64MiB"},
		},
		{
			to:     leader,
			method: "PUT",
			path:   "/v1/keys/k",
			body:   strings.Repeat("A", 4097),
			status: 400,
			want:   []string{"exceeds max-request-size (4096 bytes)"},
		},
		{to: leader, method: "POST", path: "/raftlab.kv.v1.KV/Nothing", body: "{}", status: 404},
		{to: leader, method: "GET", path: "/raftlab.kv.v1.KV/Put", status: 405},

		{
			to:     leader,
			method: "POST",
			path:   "/raftlab.cluster.v1.Cluster/Status",
			body:   "{}",
			status: 200,
			want:   []string{`"role":"ROLE_LEADER"`},
		},
		{
			to:     leader,
			method: "POST",
			path:   "/grpc.health.v1.Health/Check",
			body:   `{"service":"raftlab.kv.v1.KV"}`,
			status: 200,
			want:   []string{`"status":"SERVING"`},
		},
	} {
		status, response := curl(ctx, t, test.to, test.method, test.path, test.body)
		assert.Equal(t, test.status, status, "%v %v %v %v", test.method, test.path, test.body, response)
		for _, part := range test.want {
			assert.Contains(t, response, part, "%v %v %v", test.method, test.path, test.body)
		}
	}
	for _, header := range []string{
		"Content-Encoding", "Content-Range", "If-Match", "If-None-Match", "If-Unmodified-Since",
	} {
		status, response := curl(ctx, t, leader, "PUT", "/v1/keys/k", "part", header, "*")
		require.EqualValues(t, http.StatusBadRequest, status, "a put with %s: status %d", header, status)
		require.Contains(t, response, header, "a put with %s: status %d", header, status)
	}
	for method, encoding := range map[string]string{"PUT": "identity", "DELETE": "gzip"} {
		status, _ := curl(ctx, t, leader, method, "/v1/keys/k", "", "Content-Encoding", encoding)
		assert.Equal(t, http.StatusOK, status, "%s with the encoding %s", method, encoding)
	}
	// All unary methods of the client port are available.
	for _, service := range []grpc.ServiceDesc{kvv1.KV_ServiceDesc, clusterv1.Cluster_ServiceDesc} {
		for _, method := range service.Methods {
			path := "/" + service.ServiceName + "/" + method.MethodName
			if status, _ := curl(ctx, t, leader, "POST", path, "?"); status != http.StatusBadRequest {
				t.Errorf("%s/%s returned status %d for a malformed body", service.ServiceName, method.MethodName, status)
			}
		}
	}
}

// Without a leader, the HTTP status tells the client to retry.
func TestHTTPWithoutALeader(t *testing.T) {
	t.Parallel()
	alone := startNode(t, 1, func(o *Options) { o.Config.HTTPAddr = "127.0.0.1:0" })
	for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodDelete} {
		status, response := curl(testutil.Context(t), t, alone, method, "/v1/keys/k", "")
		assert.Equal(t, 503, status, "%s without a leader", method)
		assert.Contains(t, response, notApplied.String(), "%s without a leader", method)
	}
}

// A put that is waiting for the disk when the node stops still gets its response.
func TestStopDrainsHTTPRequests(t *testing.T) {
	var slow atomic.Bool
	resume := make(chan struct{})
	disk := storagetest.New()
	disk.BeforeOp = func(op storagetest.Op) error {
		if op.Kind == "sync" && slow.Load() {
			<-resume
		}
		return nil
	}
	m := startNode(t, 1, func(o *Options) {
		o.fs = disk
		o.Config.Storage = StorageWAL
		o.Config.DataDir = nodeDir
		o.Config.HTTPAddr = "127.0.0.1:0"
	})
	ctx := testutil.Context(t)
	_, err := m.cluster.Init(ctx, &clusterv1.InitRequest{})
	require.NoError(t, err)
	slow.Store(true)
	responded := make(chan string)
	go func() {
		_, response := curl(ctx, t, m, "PUT", "/v1/keys/k", "v")
		responded <- response
	}()
	testutil.Eventually(t, "the put is in flight", func() bool {
		st, err := m.replica.Status(ctx)
		return err == nil && st.InFlightEntries > 0
	})
	stopped := make(chan error)
	go func() { stopped <- m.Stop(ctx) }()
	testutil.Eventually(t, "the replica stops", func() bool {
		_, err := m.kv.Get(ctx, &kvv1.GetRequest{Key: []byte("k")})
		return err != nil
	})
	close(resume)
	response := <-responded
	assert.Contains(t, response, `"version":"1"`, "the put got %s", response)
	assert.NoError(t, <-stopped)
}

// A follower forwards HTTP writes to the leader using its own certificate, and to the next leader
// after a crash.
func TestHTTPWritesFindTheLeader(t *testing.T) {
	testutil.SkipIfShort(t)
	dir := t.TempDir()
	secure := withTLS(t, dir)
	members := startCluster(t, 3, func(o *Options) {
		secure(o)
		o.Config.HTTPAddr = "127.0.0.1:0"
	})
	ctx := testutil.Context(t)
	httpClient := newHTTPSClient(issueCertificate(t, dir, clientIdentity))
	leader, others := waitForLeader(t, members)
	for range 2 {
		for _, m := range others {
			status := http.StatusServiceUnavailable
			for status == http.StatusServiceUnavailable { // retry if the leader was lost during the write
				status = post(ctx, t, httpClient, "https://"+m.HTTPAddr()+kvv1.KV_OpenSession_FullMethodName)
			}
			assert.Equal(t, http.StatusOK, status, m.ID())
		}
		crash, cancel := context.WithCancel(ctx)
		cancel()
		_ = leader.Stop(crash) // a no-op in the second iteration
	}
}

// A write that arrives before the node knows any member doesn't prevent later writes from being
// forwarded.
func TestHTTPWriteDuringJoin(t *testing.T) {
	ctx := testutil.Context(t)
	first := startCluster(t, 1, nil)[0]
	joins := startNode(t, 2, func(o *Options) { o.Config.HTTPAddr = "127.0.0.1:0" })
	early, _ := curl(ctx, t, joins, http.MethodPut, "/v1/keys/a", "b")
	require.Equal(t, http.StatusServiceUnavailable, early)
	_, err := newClient(t, false, first.Addr()).AddLearner(ctx, joins.ID(), joins.Addr())
	require.NoError(t, err)
	testutil.Eventually(t, "a write finds the leader", func() bool {
		status, _ := curl(ctx, t, joins, http.MethodPut, "/v1/keys/a", "b")
		return status == http.StatusOK
	})
}

// Third-party web pages can't use the plaintext ports, even through DNS rebinding.
func TestCrossSiteRequestsAreRejected(t *testing.T) {
	m := startNode(t, 1, func(o *Options) {
		o.Config.HTTPAddr = "127.0.0.1:0"
		o.Config.DebugAddr = "127.0.0.1:0"
		o.Config.Advertise = "DB1.example.org:21001"
	})
	open := startNode(t, 2, func(o *Options) {
		o.Config.HTTPAddr = "0.0.0.0:0"
		o.Config.Insecure = true
		o.Config.Advertise = "127.0.0.1:21001"
	})
	ctx := testutil.Context(t)
	rejected := func(addr, method string, header ...string) bool {
		status, _ := curlAddr(ctx, t, addr, method, metricsPath, "", header...)
		return status == http.StatusForbidden
	}
	for host, want := range map[string]struct{ local, open bool }{
		"other.example": {local: true, open: true}, "other.example:80": {local: true, open: true}, "127.0.0.1.example.com": {
			local: true,
			open:  true,
		}, "localhost.example.com": {
			local: true,
			open:  true,
		},
		"db1.example.org:24001": {open: true}, "db1.example.org": {open: true}, "x.db1.example.org": {
			local: true,
			open:  true,
		},
		"localhost":           {},
		"LOCALHOST:80":        {},
		"127.0.0.1:1":         {},
		"[::1]:80":            {},
		"[::1]":               {},
		"192.0.2.1":           {},
		"[fe80::1%25eth0]:80": {},
		"raftkv:24001":        {local: true},
		"raftkv.default.svc":  {local: true}, "raftkv-1.raftkv.default.svc.cluster.local:24001": {
			local: true,
		},
	} {
		got := rejected(m.HTTPAddr(), "GET", "Host", host)
		assert.Equal(t, want.local, got, "HTTP port, host %s: rejected is %v", host, got)
		assert.Equal(t, want.local, rejected(m.DebugAddr(), "GET", "Host", host), "debug port, host %s", host)
		assert.Equal(t, want.open, rejected(strings.Replace(open.HTTPAddr(), "[::]", "127.0.0.1", 1), "GET", "Host", host),
			"HTTP port on all interfaces, host %s", host)
	}
	for _, addr := range []string{m.HTTPAddr(), m.DebugAddr()} {
		for _, c := range []struct {
			want   bool
			method string
			header []string
		}{
			{want: true, method: "POST", header: []string{"Origin", "http://elsewhere"}},
			{want: true, method: "POST", header: []string{"Sec-Fetch-Site", "same-site"}},
			{want: true, method: "GET", header: []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "script"}},
			{method: "GET", header: []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "document"}},
			{method: "GET", header: []string{"Sec-Fetch-Site", "none"}},
		} {
			got := rejected(addr, c.method, c.header...)
			assert.Equal(t, c.want, got, "%s %s %v: rejected is %v", addr, c.method, c.header, got)
		}
	}
}
