package service

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
	"raftlab/internal/testutil"
)

const rawCalls = "put: PUT /kv/${key}\nget: GET /kv/${key}\ndelete: DELETE /kv/${key}\n"

// newHTTPStore returns a handler that stores request bodies under /kv.
func newHTTPStore() (*http.ServeMux, *memory) {
	data := new(memory)
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /kv/{key}", func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		data.put(r.PathValue("key"), string(body))
	})
	mux.HandleFunc("GET /kv/{key}", func(w http.ResponseWriter, r *http.Request) {
		if value, ok := data.get(r.PathValue("key")); ok {
			_, _ = io.WriteString(w, value)
		} else {
			http.NotFound(w, r)
		}
	})
	mux.HandleFunc("DELETE /kv/{key}", func(_ http.ResponseWriter, r *http.Request) { data.delete(r.PathValue("key")) })
	return mux, data
}

func serveHTTP(t *testing.T, handler http.Handler) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func respondWith(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) }
}

func TestHTTPCheck(t *testing.T) {
	mux, _ := newHTTPStore()
	mux.Handle("/failing/", respondWith(`{"ok": false, "errors": ["disk full"], "warnings": []}`))
	mux.Handle("/list", respondWith(`{"items": [{}], "more": [1, 2]}`))
	mux.Handle("/moved/", http.RedirectHandler("http://leader/kv?token=horse", http.StatusTemporaryRedirect))
	address := serveHTTP(t, mux)

	const (
		jsonCalls   = `put: 'PUT /kv/${key} {"a": ["${value}"]}'` + "\nget: GET /kv/${key}\n"
		base64Calls = `put: 'PUT /kv/${key} {"a": "${value.base64}"}'` + "\nget: GET /kv/${key}\n"
		failingPut  = "put: PUT /failing/${key}\n"
	)
	for _, tt := range []struct {
		source    string
		wantErr   string
		transient bool
	}{
		{source: rawCalls},
		{source: jsonCalls + "value-at: a.0"},
		{source: base64Calls + "value-at: a:base64"},
		{source: rawCalls + "scan: GET /list?from=${key}&limit=${limit}\nitems-at: items"},
		{source: failingPut + "error-at: warnings"},
		{source: rawCalls + "scan: GET /list?from=${key}\nitems-at: more", wantErr: "line 4: scan returns 2 items"},
		{source: jsonCalls, wantErr: "set value-at to the path of the value"},
		{source: jsonCalls + "value-at: b", wantErr: `has no value at value-at b: {"a": [`},
		{source: base64Calls + "value-at: a", wantErr: "followed by :base64"},
		{source: "put: PUT /kv/${key}\nget: GET /other/${key}", wantErr: "line 2: get does not find the key"},
		{source: "put: POST /kv/${key}", wantErr: "HTTP 405"},
		{source: "put: PUT /kv/${key}\nget: GET /kv/${key}\ndelete: GET /kv/${key}", wantErr: "still has a value"},
		{source: rawCalls + "delete-prefix: DELETE /kv/${key}", wantErr: "still has a value after delete-prefix"},
		{source: "put: PUT /kv/${key}\ndelete: DELETE /other/${key}", wantErr: "does not find the key that put has"},
		{source: rawCalls + "value-at: a", wantErr: "\ufffd\ufffd"}, // the value ends with unprintable bytes
		{source: rawCalls + "headers: ['A: ${NO_SUCH_VARIABLE}']", wantErr: "NO_SUCH_VARIABLE is not set"},
		{source: failingPut + "error-at: errors", wantErr: "disk full", transient: true},
		{source: failingPut + "error-at: '!ok'", wantErr: "disk full", transient: true},
		{source: "put: PUT /moved/${key}", wantErr: "to leader/kv, and redirects are not followed", transient: true},
		{
			source:  failingPut + "error-at: errors\nerrors: [{match: disk full, advice: 'no room for ${size}'}]",
			wantErr: "no room for 29 ",
		},
	} {
		err := newFixture(t, tt.source, address).runCheck()
		if tt.wantErr == "" {
			assert.NoError(t, err, tt.source)
			continue
		}
		require.ErrorContains(t, err, tt.wantErr, tt.source)
		assert.Equal(t, tt.transient, !load.IsPermanent(err), "%v", err)
	}
}

func TestHTTPValues(t *testing.T) {
	mux, data := newHTTPStore()
	address := serveHTTP(t, mux)
	c := newFixture(t, rawCalls, address).client()
	assert.False(t, c.NeedsText())
	for _, size := range []int{0, 1, 1 << 20} { // the largest response is chunked
		require.NoError(t, c.Put(t.Context(), []byte("k"), make([]byte, size)))
		value, found, err := c.Get(t.Context(), []byte("k"))
		require.NoError(t, err)
		assert.True(t, found)
		assert.Len(t, value, size)
	}

	c = newFixture(t, `put: 'PUT /kv/k {"id": ${key.number}, "v": "${value}"}'`, address).client()
	assert.True(t, c.NeedsText())
	require.NoError(t, c.Put(t.Context(), []byte("run-1-0000000000000042"), []byte("text")))
	body, _ := data.get("k")
	assert.JSONEq(t, fmt.Sprintf(`{"id": %d, "v": "text"}`, keyNumber([]byte("run-1-0000000000000000"))+42), body)
	assert.NotEqual(t, keyNumber([]byte("run-1-0000000000000042")), keyNumber([]byte("run-2-0000000000000042")))
}

func TestHTTPOverTLS(t *testing.T) {
	mux, _ := newHTTPStore()
	server := httptest.NewUnstartedServer(mux)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	var settings []string
	server.TLS, settings = mutualTLS(t)
	server.StartTLS()
	defer server.Close()
	testTLS(t, rawCalls, "https", server.Listener.Addr().String(), settings)
	assertPermanent(t, newFixture(t, rawCalls, "https://"+serveHTTP(t, mux)).runCheck(), "does not use TLS")
}

func TestSecretsStayOutOfErrors(t *testing.T) {
	t.Setenv("TEST_PASSWORD", testPassword)
	t.Setenv("TEST_TOKEN", "env&horse")
	var password atomic.Value
	address := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, received, _ := r.BasicAuth()
		password.Store(received)
		w.WriteHeader(http.StatusForbidden)
		_, token := cutWord(r.Header.Get("X-Token"))
		_ = json.NewEncoder(w).Encode([]string{token, received, r.URL.RawQuery, r.Header.Get("Authorization")})
	}))
	source := "put: PUT /kv/${key}?t=${TEST_TOKEN}\nheaders: ['X-Token: Bearer dark-horse']"
	err := newFixture(t, source, address).set("user=me").runCheck()
	assertPermanent(t, err, `["REDACTED","REDACTED","t=REDACTED","Basic REDACTED"]`)
	assert.Equal(t, testPassword, password.Load())
}

func TestLoginIsRenewedOnce(t *testing.T) {
	t.Setenv("TEST_PASSWORD", testPassword)
	store, _ := newHTTPStore()
	var logins, validToken atomic.Int64
	address := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var credentials struct{ User, Password string }
		switch {
		case r.URL.Path == "/login" && json.NewDecoder(r.Body).Decode(&credentials) == nil && credentials.User == "me":
			assert.Equal(t, testPassword, credentials.Password)
			validToken.Store(logins.Add(1))
			_, _ = fmt.Fprintf(w, `{"auth": {"token": "token-%d"}}`, validToken.Load())
		case r.Header.Get("Authorization") == fmt.Sprintf("Bearer token-%d", validToken.Load()):
			store.ServeHTTP(w, r)
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	source := rawCalls + `login:
  call: 'POST /login {"user": "${user}", "password": "${password}"}'
  token-at: auth.token
  header: 'Authorization: Bearer ${token}'`
	c := newFixture(t, source, address).set("user=me").client()
	require.NoError(t, c.Put(t.Context(), []byte("k"), nil))
	validToken.Store(0)
	var calls sync.WaitGroup
	for range 16 {
		calls.Go(func() { assert.NoError(t, c.Put(t.Context(), []byte("k"), nil)) })
	}
	calls.Wait()
	assert.EqualValues(t, 2, logins.Load())
	assertPermanent(t, newFixture(t, source, address).set("user=other").runCheck(), "credentials are missing or wrong")
}

// A server that has closed an idle connection causes no failed operation.
func TestExpiredConnectionIsReplaced(t *testing.T) {
	mux, _ := newHTTPStore()
	server := httptest.NewServer(mux)
	defer server.Close()
	c := newFixture(t, rawCalls, server.Listener.Addr().String()).client()
	require.NoError(t, c.Put(t.Context(), []byte("k"), nil))
	server.CloseClientConnections()
	idle := c.nodes.session.Load().links[0].http.idle[0]
	idle.lastUsed = idle.lastUsed.Add(-2 * minIdleTimeout)
	require.NoError(t, c.Put(t.Context(), []byte("k"), nil))
}

func TestFailover(t *testing.T) {
	const status = "status: {call: GET /status, leader: 'leader=true'}"
	var leader, paused atomic.Int64
	store, _ := newHTTPStore()
	var endpoints []string
	for node := range int64(3) {
		endpoints = append(endpoints, serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case node == paused.Load():
				_, _ = io.Copy(io.Discard, r.Body)
				<-r.Context().Done()
			case r.URL.Path == "/status":
				_, _ = fmt.Fprintf(w, "leader=%t", node == leader.Load())
			case node == leader.Load():
				store.ServeHTTP(w, r)
			default:
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})))
	}
	for _, source := range []string{rawCalls + status, rawCalls} {
		leader.Store(1)
		paused.Store(-1)
		f := newFixture(t, source, endpoints...).set("attempt-timeout=300ms")
		f.connection.External = false
		require.NoError(t, f.runCheck())
		c := f.client()
		assert.EqualValues(t, 1, c.current.Load())

		leader.Store(0)
		paused.Store(1)
		err := c.Put(t.Context(), []byte("k"), nil)
		require.ErrorIs(t, err, load.ErrAttemptTimeout)
		require.ErrorContains(t, err, "no response within attempt-timeout=300ms")
		testutil.Eventually(t, "a put at the new leader", func() bool { return c.Put(t.Context(), []byte("k"), nil) == nil })
		if f.HasLeader() {
			number, err := f.Leader(t.Context(), f.connection)
			require.NoError(t, err)
			assert.Equal(t, 1, number)
		}
	}
}

func TestStatusOnAnotherPort(t *testing.T) {
	store, _ := newHTTPStore()
	_, port, err := net.SplitHostPort(serveHTTP(t, respondWith(`# HELP applied
applied 7
applied_other 100
sent{peer="a} b"} 1e3
sent{peer="c"} 24 1700000000
fsync_seconds_sum 1.5
fsync_seconds_count 3
role:leader
used 10
quota 50
`)))
	require.NoError(t, err)
	f := newFixture(t, rawCalls+`status:
  call: GET /metrics
  port: ${UNKNOWN_PORT}
  leader: role:leader
  applied: applied
  term: 'applied_other (\d)'
  counters: {wire_bytes_sent: sent}
  stages: [{name: fsync, histogram: fsync_seconds}]
space:
  - {call: GET /missing, used: used}
  - {call: GET /metrics, used: used, quota: quota, advice: 'compact ${revision}', revision: applied}
`, serveHTTP(t, store))
	_, err = f.observe(t.Context(), f.connection)
	require.ErrorContains(t, err, "--set status-port=PORT")

	o, err := f.set("status-port="+port).observe(t.Context(), f.connection)
	require.NoError(t, err)
	assert.Equal(t, &target.Observation{
		IsLeader: true,
		Term:     1,
		Applied:  7,
		Counters: map[string]uint64{"wire_bytes_sent": 1024},
		Stages:   []target.Stage{{Name: "fsync", Total: 1500e6, Count: 3}},
	}, o)
	space, err := f.client().Space(t.Context())
	require.NoError(t, err)
	assert.Equal(t, target.Space{Used: 10, Quota: 50, Advice: "compact 7"}, space)
}

// After a failure, the client leaves a leader that has a successor, even if it still claims to
// lead.
func TestDeposedLeaderHasSuccessor(t *testing.T) {
	for other, want := range map[string]int{
		"role:follower\nterm:3": 0,
		"role:leader\nterm:1":   0,
		"role:leader\nterm:3":   1,
	} {
		f := newFixture(t, rawCalls+"status: {call: GET /status, leader: 'role:leader', term: term}",
			serveHTTP(t, respondWith("role:leader\nterm:2")), serveHTTP(t, respondWith(other)))
		n, err := f.dial(t.Context(), f.connection)
		require.NoError(t, err)
		finder, err := newLeaderFinder(t.Context(), n)
		require.NoError(t, err)
		require.Eventually(t, func() bool { // a slow machine may exceed successorTimeout
			return finder.findSuccessor(t.Context(), finder.ask(t.Context(), 0)).node == want
		}, time.Minute, time.Millisecond, other)
		n.close()
	}
}

// The response decides whether its connection is used again, and a value outlives the next call.
func TestHTTPResponseFraming(t *testing.T) {
	const ok, one = "HTTP/1.1 200 OK\r\n", "Content-Length: 1\r\n"
	reusable := []string{
		ok + one + "\r\n%",
		"HTTP/1.1 200\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n%\r\n0\r\nSet-Cookie: a=1\r\n\r\n",
		"HTTP/1.1 103 Early Hints\r\n\r\n" + ok + "content-length: 1\r\n\r\n%",
		"HTTP/1.0 200 OK\r\nConnection: Keep-Alive\r\n" + one + "\r\n%",
		"HTTP/1.1 200 OK\nContent-Length: 1\n\n%",
		ok + one + one + "\r\n%",
		ok + one + "Content-Encoding: UTF-8\r\n\r\n%",
		ok + one + "X: " + strings.Repeat("x", 50_000) + "\r\n\r\n%",
	}
	closing := []string{
		ok + "Connection: Close\r\n" + one + "\r\n%",
		"HTTP/1.0 200 OK\r\n" + one + "\r\n%",
		ok + "\r\n%",
	}
	for i, response := range slices.Concat(reusable, closing) {
		wantConns := int64(1)
		if i >= len(reusable) {
			wantConns = 2
		}
		var conns atomic.Int64
		address := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			conns.Add(1)
			conn, buffer, err := http.NewResponseController(w).Hijack()
			if !assert.NoError(t, err) {
				return
			}
			defer conn.Close() //nolint:errcheck // the client has all that it needs
			for ; err == nil; r, err = http.ReadRequest(buffer.Reader) {
				_, _ = io.WriteString(conn, strings.Replace(response, "%", path.Base(r.URL.Path), 1))
				if wantConns > 1 {
					return
				}
			}
		}))
		c := newFixture(t, rawCalls, address).client()
		first, _, err := c.Get(t.Context(), []byte("a"))
		require.NoError(t, err, "%.80q", response)
		second, _, err := c.Get(t.Context(), []byte("b"))
		require.NoError(t, err, "%.80q", response)
		assert.Equal(t, "ab", string(first)+string(second), "%.80q", response)
		assert.Equal(t, wantConns, conns.Load(), "%.80q", response)
	}
}

// cannedResponse returns a connection from which a response can be read again and again.
func cannedResponse(response string) (c *conn, rewind func()) {
	text := new(strings.Reader)
	c = &conn{in: bufio.NewReader(text)}
	return c, func() { text.Reset(response) }
}

func TestUsualResponseAllocatesNothing(t *testing.T) {
	c, rewind := cannedResponse("HTTP/1.1 204 No Content\r\nServer: test\r\nConnection: keep-alive\r\n\r\n")
	h := &httpCall{purpose: purposePut}
	assert.Zero(t, testing.AllocsPerRun(100, func() {
		rewind()
		_, _, _ = h.readResponse(c) // an error would allocate
	}))
	assert.True(t, c.reusable)
}

// A body that cannot be decoded does not hide the status.
func TestUndecodableBody(t *testing.T) {
	for _, tt := range []struct {
		purpose         purpose
		status, wantErr string
	}{
		{purpose: purposeGet, status: "200 OK", wantErr: "decoding the response from gzip"},
		{purpose: purposeGet, status: "503 Busy", wantErr: "HTTP 503 Busy"},
		{purpose: purposeGet, status: "404 Not Found"},
		{purpose: purposePut, status: "200 OK"},
	} {
		c, rewind := cannedResponse("HTTP/1.1 " + tt.status + "\r\nContent-Encoding: gzip\r\nContent-Length: 1\r\n\r\nx")
		rewind()
		_, _, err := (&httpCall{purpose: tt.purpose, service: new(Service)}).readResponse(c)
		if tt.wantErr == "" {
			assert.NoError(t, err, tt.status)
		} else {
			assert.ErrorContains(t, err, tt.wantErr)
		}
	}
}
