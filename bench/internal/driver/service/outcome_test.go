package service

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
	"raftlab/internal/testutil"
)

// serveReply responds to every RESP command with the same reply.
func serveReply(t *testing.T, reply string) string {
	listener := testutil.Listen(t)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = conn.Close() }()
				for in := bufio.NewReader(conn); ; {
					if _, err := readRESP(in, 0); err != nil {
						return
					}
					_, _ = io.WriteString(conn, reply+"\r\n")
				}
			}()
		}
	}()
	return listener.Addr().String()
}

func tryPut(t *testing.T, source, address string) error {
	return newFixture(t, source, address).client().Put(t.Context(), []byte("k"), []byte("v"))
}

func TestHTTPResponsesThatMeanNotDone(t *testing.T) {
	const calls = rawCalls + "scan: GET /kv?from=${key}\nvalue-at: value\nitems-at: items\n"
	for _, tt := range []struct {
		errorAt, body string
		succeed       []string
	}{
		{errorAt: "!ok", body: `{"ok": true}`, succeed: []string{"put", "get", "delete", "scan"}},
		{errorAt: "!ok", body: `{"ok": false, "value": "v"}`},
		{errorAt: "!ok", body: `{"ok": "false"}`},
		{errorAt: "!ok", body: `{"error": "overloaded"}`},
		{errorAt: "!ok", body: `<html>maintenance</html>`},
		{errorAt: "!ok", body: ``, succeed: []string{"delete"}},
		{errorAt: "!ok", body: `{"value": "v", "items": []}`, succeed: []string{"get", "scan"}},
		{errorAt: "error", body: `{"error": "overloaded"}`},
		{errorAt: "error", body: `{}`, succeed: []string{"put", "get", "delete", "scan"}},
		{body: "false\n", succeed: []string{"get", "delete", "scan"}},
	} {
		c := newFixture(t, calls+"error-at: '"+tt.errorAt+"'", serveHTTP(t, respondWith(tt.body))).client()
		key := []byte("k")
		errs := map[string]error{"put": c.Put(t.Context(), key, key), "delete": c.Delete(t.Context(), key)}
		_, _, errs["get"] = c.Get(t.Context(), key)
		_, errs["scan"] = c.Scan(t.Context(), key, key, 1)
		var succeeded []string
		for name, err := range errs {
			if err == nil {
				succeeded = append(succeeded, name)
			}
		}
		assert.ElementsMatch(t, tt.succeed, succeeded, "%s in %s", tt.errorAt, tt.body)
	}
}

// A put that only seems to fail, because of a typo in error-at, leaves no key behind.
func TestCheckDeletesAfterFailedPut(t *testing.T) {
	mux, data := newHTTPStore()
	err := newFixture(t, rawCalls+"error-at: '!okay'", serveHTTP(t, mux)).runCheck()
	require.ErrorContains(t, err, `lacks the field "okay"`)
	_, found := data.get("raftbench-check-0")
	assert.False(t, found)
}

func TestRESPRepliesThatMeanNotDone(t *testing.T) {
	for _, tt := range []struct {
		command, reply string
		done           bool
	}{
		{command: "SET ${key} ${value} NX", reply: "$-1"},
		{command: "EVAL script 1 ${key} ${value}", reply: "$-1"},
		{command: "setnx ${key} ${value}", reply: ":0"},
		{command: "setnx ${key} ${value}", reply: ":1", done: true},
		{command: "HSET ${key} field ${value}", reply: ":0", done: true},
		{command: "SET ${key} ${value} get", reply: "$-1", done: true},
		{command: "GETSET ${key} ${value}", reply: "$-1", done: true},
	} {
		err := tryPut(t, "put: redis "+tt.command, serveReply(t, tt.reply))
		assert.Equal(t, tt.done, err == nil, "%s with the reply %s: %v", tt.command, tt.reply, err)
	}
}

// A proxy rejects gRPC calls with the same statuses as HTTP requests.
func TestHTTPStatusesThatMeanOverload(t *testing.T) {
	for _, tt := range []struct {
		status     int
		retryAfter string
		want       *load.OverloadError
	}{
		{status: http.StatusTooManyRequests, want: &load.OverloadError{}},
		{status: http.StatusTooManyRequests, retryAfter: "7", want: &load.OverloadError{RetryAfter: 7 * time.Second}},
		{status: http.StatusServiceUnavailable, retryAfter: "soon", want: &load.OverloadError{MayBeApplied: true}},
		{status: http.StatusBadGateway},
	} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", tt.retryAfter)
			w.WriteHeader(tt.status)
		}))
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetHTTP1(true)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		server.Start()
		t.Cleanup(server.Close)

		for _, source := range []string{rawCalls, grpcCalls + kvProto} {
			err := tryPut(t, source, server.Listener.Addr().String())
			require.Error(t, err)
			got := load.AsOverload(err)
			if got != nil {
				got.Err = nil
			}
			want := tt.want
			if want != nil && source != rawCalls { // grpc-go does not reveal Retry-After
				want = &load.OverloadError{MayBeApplied: want.MayBeApplied}
			}
			assert.Equal(t, want, got, "%d for %s", tt.status, source)
		}
	}

	date := time.Now().Add(48 * time.Hour).UTC().Format(http.TimeFormat)
	assert.InDelta(t, 48, parseRetryAfter(date).Hours(), 1)
}

// A service that quotes the error of one of its own calls may have executed the request.
func TestQuotedHTTPStatusIsNoRejection(t *testing.T) {
	address := serveGRPC(t, withoutReflection, onCall(func(context.Context) error {
		return status.Error(codes.Unavailable,
			"audit log: unexpected HTTP status code received from server: 429 (Too Many Requests)")
	}))
	err := tryPut(t, grpcCalls+kvProto, address)
	require.ErrorContains(t, err, "audit log")
	assert.False(t, load.IsRejection(err))
}

// The put may have been applied, so it is neither sent again nor reported as rejected.
func TestLostGRPCConnectionLeavesTheOutcomeUnknown(t *testing.T) {
	var calls atomic.Int64
	var conn atomic.Value
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		calls.Add(1)
		assert.NoError(t, conn.Load().(net.Conn).Close())
	}))
	server.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		conn.Store(c)
		return ctx
	}
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)

	err := tryPut(t, grpcCalls+kvProto, server.Listener.Addr().String())
	require.Error(t, err)
	assert.False(t, load.IsRejection(err), "%v", err)
	assert.EqualValues(t, 1, calls.Load())
}

func TestRESPRepliesThatMeanOverload(t *testing.T) {
	for reply, want := range map[string]bool{
		"-BUSY Valkey is busy running a script": true,
		"-ERR max number of clients reached":    true,
		"-ERR Rate limit exceeded":              true,
		"-READONLY replica":                     false,
	} {
		assert.Equal(t, want, load.AsOverload(tryPut(t, respCalls, serveReply(t, reply))) != nil, reply)
	}
}

// Moving on to the next endpoint would evade the rate limit instead of backing off.
func TestRateLimitCausesNoFailover(t *testing.T) {
	limited := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	var others atomic.Int64
	other := serveHTTP(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { others.Add(1) }))
	c := newFixture(t, rawCalls, limited, other).client()
	for range 2 {
		require.Error(t, c.Put(t.Context(), []byte("k"), []byte("v")))
	}
	assert.Zero(t, others.Load())
}

func TestEveryRESPTargetIsAskedForItsSpace(t *testing.T) {
	info := func(text string) string { return serveReply(t, fmt.Sprintf("$%d\r\n%s", len(text), text)) }
	address := info("used_memory:10\r\nused_memory_rss:99\r\nmaxmemory:64\r\nevicted_keys:3\r\n")
	const ownSource = "\nspace: [{call: redis INFO memory, used: used_memory, quota: maxmemory}]"
	for put, inPlace := range map[string]bool{
		"redis set ${key} ${value}":               true,
		"redis SETEX ${key} 600 ${value}":         true,
		"redis RPUSH ${key} ${value}":             false,
		"redis RPUSH ${key} ${value}" + ownSource: false,
	} {
		f := newFixture(t, "put: "+put, address, address)
		assert.True(t, f.System().Evicts, put)
		space, err := f.client().Space(t.Context())
		require.NoError(t, err, put)
		assert.Equal(t, target.Space{Used: 10, Quota: 64, Evictions: 6, OverwritesInPlace: inPlace}, space, put)
	}

	_, err := newFixture(t, respCalls, info("used_memory:10\r\n")).client().Space(t.Context())
	require.ErrorContains(t, err, "nothing at space.quota, which is maxmemory")

	assert.False(t, newFixture(t, rawCalls).System().Evicts)
	const cache = "space: [{call: GET /metrics, used: bytes, quota: limit, evictions: evicted}]"
	assert.True(t, newFixture(t, rawCalls+cache).System().Evicts)
}
