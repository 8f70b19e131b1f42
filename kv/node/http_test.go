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

// curl sends a body like `curl -X METHOD -d BODY`. It returns the status and the answer,
// without spaces if it is JSON.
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
	defer resp.Body.Close() //nolint:errcheck // read to its end
	response, err := io.ReadAll(resp.Body)
	assert.NoError(t, err, "%s", path)
	if resp.Header.Get("Content-Type") == "application/json" {
		var fields any
		assert.NoError(t, json.Unmarshal(response, &fields), "%s answers %q", path, response)
		response, _ = json.Marshal(fields) // as it came
	}
	return resp.StatusCode, string(response)
}

func TestHTTP(t *testing.T) {
	members := startCluster(t, 2, func(o *Options) { o.Config.HTTPAddr, o.Config.MaxRequestSize = "127.0.0.1:0", 4096 })
	leader, others := waitForLeader(t, members)
	ctx := testutil.Context(t)
	for _, test := range []struct {
		to                 *testNode
		method, path, body string
		status             int
		want               []string // expected parts of the answer
	}{
		{leader, "PUT", "/v1/keys/greeting", "hello", 200, []string{`"version":"1"`}},
		{leader, "GET", "/v1/keys/greeting", "", 200, []string{"hello"}},
		{others[0], "GET", "/v1/keys/greeting", "", 200, []string{"hello"}},
		{leader, "PUT", "/v1/keys/a/%2Fb%00%25:1", "x", 200, []string{`"version":"1"`}},
		{leader, "POST", "/raftlab.kv.v1.KV/Get", `{"key":"YS8vYgAlOjE="}`, 200, []string{`"found":true`, `"value":"eA=="`}},
		{leader, "PUT", "/v1/keys/a%2F../b//c", "y", 200, []string{`"version":"1"`}},
		{leader, "POST", "/raftlab.kv.v1.KV/Get", `{"key":"YS8uLi9iLy9j"}`, 200, []string{`"found":true`, `"value":"eQ=="`}},
		{leader, "PUT", "/v1/keys/a?b=c", "y", 400, []string{"%3F"}},
		{leader, "PUT", "/v1/keys/greeting?", "y", 400, []string{"%3F"}},
		{leader, "DELETE", "/v1/keys/greeting?", "", 400, []string{"%3F"}},
		{leader, "POST", "/v1/keys/a", "y", 405, nil},
		{leader, "DELETE", "/v1/keys/greeting", "", 200, []string{`"deleted":true`}},
		{leader, "GET", "/v1/keys/greeting", "", 404, []string{`"message":"the key does not exist"`}},
		{leader, "POST", "/raftlab.kv.v1.KV/Get", `{"key":"bm9uZQ=="}`, 200, []string{`"found":false`}},
		{leader, "GET", "/v1/keys/", "", 400, []string{"key is empty"}},

		{others[0], "PUT", "/v1/keys/k", "v", 200, []string{`"version":"1"`}},
		{others[0], "POST", "/raftlab.kv.v1.KV/Put", `{"key":"aw=="}`, 200, []string{`"version":"2"`}},
		{others[0], "POST", "/raftlab.kv.v1.KV/CompareAndSwap", `{"key":"aw==","expect":"eA=="}`, 200, []string{`"succeeded":false`, `"found":true`}},
		{others[0], "POST", "/raftlab.kv.v1.KV/Batch", `{"operations":[{"kind":"OPERATION_KIND_GET","key":"aw=="}]}`, 200, []string{`"succeeded":true`}},
		{others[0], "POST", "/raftlab.kv.v1.KV/OpenSession", `{"ttlMillis":999}`, 400, []string{"ttl_millis 999 is outside 1000 to 86400000"}},
		{others[0], "POST", "/raftlab.kv.v1.KV/OpenSession", `{"ttlMillis":"9223372036854775808"}`, 400, []string{"ttl_millis 9223372036854775808 is outside"}},
		{leader, "POST", "/raftlab.kv.v1.KV/Put", `{"key":"aw==","session":{"sequence":1}}`, 400, []string{"session.session_id is 0, which is no session"}},
		{leader, "POST", "/raftlab.kv.v1.KV/Put", `{"key":"aw==","session":{"sessionId":1}}`, 400, []string{"session.sequence is 0; it counts from 1"}},
		{leader, "POST", "/raftlab.kv.v1.KV/Put", `{"key":"aw==","session":{"sessionId":1,"sequence":2,"acknowledged":3}}`, 400, []string{"session.acknowledged 3 is beyond sequence 2"}},
		{others[0], "POST", "/raftlab.kv.v1.KV/RenewSession", `{"sessionId":9}`, 400, []string{"the session has ended", `"applied":"APPLIED_UNKNOWN"`}},
		{others[0], "DELETE", "/v1/keys/k", "", 200, []string{`"deleted":true`}},
		{others[0], "POST", "/raftlab.cluster.v1.Cluster/RemoveNode", `{"id":9}`, 400, []string{"node 9 is not a member"}},
		{others[0], "PUT", "/v1/keys/forwarded", "v", 200, []string{`"leaderAddress":"` + leader.Addr() + `"`}},

		{leader, "POST", "/raftlab.kv.v1.KV/Put", `{"key":"aw==","vaule":"eA=="}`, 400, []string{`unknown field`, `vaule`}},
		{leader, "POST", "/raftlab.kv.v1.KV/Put", `key=k`, 400, []string{"invalid_argument", "invalid value key"}},
		{leader, "POST", "/raftlab.kv.v1.KV/Put", `{"key":"` + strings.Repeat("A", 4096) + `"}`, 400, []string{"exceeds max-request-size, 4096 bytes"}},
		{leader, "PUT", "/v1/keys/k", strings.Repeat("A", 4097), 400, []string{"exceeds max-request-size, 4096 bytes"}},
		{leader, "POST", "/raftlab.kv.v1.KV/Nothing", "{}", 404, nil},
		{leader, "GET", "/raftlab.kv.v1.KV/Put", "", 405, nil},

		{leader, "POST", "/raftlab.cluster.v1.Cluster/Status", "{}", 200, []string{`"role":"ROLE_LEADER"`}},
		{leader, "POST", "/grpc.health.v1.Health/Check", `{"service":"raftlab.kv.v1.KV"}`, 200, []string{`"status":"SERVING"`}},
	} {
		status, response := curl(ctx, t, test.to, test.method, test.path, test.body)
		assert.Equal(t, test.status, status, "%v %v %v %v", test.method, test.path, test.body, response)
		for _, part := range test.want {
			assert.Contains(t, response, part, "%v %v %v", test.method, test.path, test.body)
		}
	}
	for _, header := range conditions {
		status, response := curl(ctx, t, leader, "PUT", "/v1/keys/k", "part", header, "*")
		require.EqualValues(t, http.StatusBadRequest, status, "a put with %s: status %d", header, status)
		require.Contains(t, response, header, "a put with %s: status %d", header, status)
	}
	// All unary methods of the client port are available.
	for _, service := range []grpc.ServiceDesc{kvv1.KV_ServiceDesc, clusterv1.Cluster_ServiceDesc} {
		for _, method := range service.Methods {
			if status, _ := curl(ctx, t, leader, "POST", "/"+service.ServiceName+"/"+method.MethodName, "?"); status != http.StatusBadRequest {
				t.Errorf("%s/%s answers %d to a bad body", service.ServiceName, method.MethodName, status)
			}
		}
	}
}

// Without a leader the status says that a client should try again.
func TestHTTPWithoutALeader(t *testing.T) {
	alone := startNode(t, 1, func(o *Options) { o.Config.HTTPAddr = "127.0.0.1:0" })
	for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodDelete} {
		status, response := curl(testutil.Context(t), t, alone, method, "/v1/keys/k", "")
		assert.Equal(t, 503, status, "%s without a leader", method)
		assert.Contains(t, response, notApplied.String(), "%s without a leader", method)
	}
}

// If the node stops while a put waits for the disk, the put is still answered.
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
		o.fs, o.Config.Storage, o.Config.DataDir, o.Config.HTTPAddr = disk, StorageWAL, nodeDir, "127.0.0.1:0"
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
	testutil.Eventually(t, "the put is under way", func() bool {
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

// Writes through a follower reach the leader with the node's certificate, and the next leader when
// that one has crashed.
func TestHTTPWritesFindTheLeader(t *testing.T) {
	testutil.SkipIfShort(t)
	dir := t.TempDir()
	secure := withTLS(t, dir)
	members := startCluster(t, 3, func(o *Options) {
		secure(o)
		o.Config.HTTPAddr = "127.0.0.1:0"
	})
	ctx, httpClient := testutil.Context(t), newHTTPSClient(issueCertificate(t, dir, clientIdentity))
	leader, others := waitForLeader(t, members)
	for range 2 {
		for _, m := range others {
			status := http.StatusServiceUnavailable
			for status == http.StatusServiceUnavailable { // a leader that was lost during the write
				status = post(ctx, t, httpClient, "https://"+m.HTTPAddr()+kvv1.KV_OpenSession_FullMethodName)
			}
			assert.Equal(t, http.StatusOK, status, m.ID())
		}
		crash, cancel := context.WithCancel(ctx)
		cancel()
		_ = leader.Stop(crash) // the second time it has stopped already
	}
}

// A write that comes while the node joins, and knows no member yet, doesn't spoil later ones.
func TestHTTPWriteDuringJoin(t *testing.T) {
	ctx, first := testutil.Context(t), startCluster(t, 1, nil)[0]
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

// Web pages of others can't use the ports without TLS, even if they point their own host name here.
func TestCrossSiteRequestsAreRejected(t *testing.T) {
	m := startNode(t, 1, func(o *Options) {
		o.Config.HTTPAddr, o.Config.DebugAddr, o.Config.Advertise = "127.0.0.1:0", "127.0.0.1:0", "DB1.example.org:21001"
	})
	open := startNode(t, 2, func(o *Options) {
		o.Config.HTTPAddr, o.Config.Insecure, o.Config.Advertise = "0.0.0.0:0", true, "127.0.0.1:21001"
	})
	ctx := testutil.Context(t)
	rejected := func(addr, method string, header ...string) bool {
		status, _ := curlAddr(ctx, t, addr, method, metricsPath, "", header...)
		return status == http.StatusForbidden
	}
	for host, want := range map[string]struct{ local, open bool }{
		"other.example": {true, true}, "other.example:80": {true, true}, "127.0.0.1.example.com": {true, true}, "localhost.example.com": {true, true},
		"db1.example.org:24001": {false, true}, "db1.example.org": {false, true}, "x.db1.example.org": {true, true},
		"localhost": {}, "LOCALHOST:80": {}, "127.0.0.1:1": {}, "[::1]:80": {}, "[::1]": {}, "192.0.2.1": {}, "[fe80::1%25eth0]:80": {},
		"raftkv:24001": {true, false}, "raftkv.default.svc": {true, false}, "raftkv-1.raftkv.default.svc.cluster.local:24001": {true, false},
	} {
		got := rejected(m.HTTPAddr(), "GET", "Host", host)
		assert.Equal(t, want.local, got, "HTTP port, host %s: refused is %v", host, got)
		assert.Equal(t, want.local, rejected(m.DebugAddr(), "GET", "Host", host), "debug port, host %s", host)
		assert.Equal(t, want.open, rejected(strings.Replace(open.HTTPAddr(), "[::]", "127.0.0.1", 1), "GET", "Host", host), "HTTP port on all interfaces, host %s", host)
	}
	for _, addr := range []string{m.HTTPAddr(), m.DebugAddr()} {
		for _, c := range []struct {
			want   bool
			method string
			header []string
		}{
			{true, "POST", []string{"Origin", "http://elsewhere"}},
			{true, "POST", []string{"Sec-Fetch-Site", "same-site"}},
			{true, "GET", []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "script"}},
			{false, "GET", []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "document"}},
			{false, "GET", []string{"Sec-Fetch-Site", "none"}},
		} {
			got := rejected(addr, c.method, c.header...)
			assert.Equal(t, c.want, got, "%s %s %v: refused is %v", addr, c.method, c.header, got)
		}
	}
}
