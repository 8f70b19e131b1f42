package service

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/internal/testutil"
)

func TestParseEndpoint(t *testing.T) {
	resp, web := newFixture(t, respCalls), newFixture(t, rawCalls)
	for _, tt := range []struct {
		f       *fixture
		text    string
		want    endpoint
		wantTLS bool
		wantErr string
	}{
		{f: resp, text: "host:1", want: endpoint{address: "host:1"}},
		{f: resp, text: "redis://host:1/2", want: endpoint{address: "host:1", database: 2}},
		{f: resp, text: "redis://host/", want: endpoint{address: "host:6379"}},
		{f: resp, text: "valkeys://[::1]/15", want: endpoint{address: "[::1]:6379", database: 15}, wantTLS: true},
		{f: web, text: "https://host", want: endpoint{address: "host:443"}, wantTLS: true},
		{f: web, text: "unix:s.sock", want: endpoint{address: "unix:s.sock"}},
		{f: web, text: "unix:///run/s.sock", want: endpoint{address: "unix:/run/s.sock"}},
		{f: web, text: "unix:", wantErr: "lacks the path of the socket"},
		{f: web, text: "http://host:1/v1", wantErr: "has a path: remove /v1"},
		{f: web, text: "redis://host:1", wantErr: "is not host:port, http://host:port or unix:PATH"},
		{f: resp, text: "redis://host:1/two", wantErr: `has the database "two", which is not a number`},
		{f: resp, text: "host:6379/2", wantErr: "is not host:port, redis://host:port/DATABASE"},
		{f: web, text: "./s.sock", wantErr: "or unix:PATH"},
		{f: resp, text: "redis://host:70000", wantErr: "has a port outside"},
		{f: resp, text: "host", wantErr: "is not host:port"},
		{f: resp, text: "host:redis", wantErr: `"redis" is not a port number`},
	} {
		got, scheme, err := tt.f.parseEndpoint(tt.text)
		if tt.wantErr != "" {
			assert.ErrorContains(t, tt.f.System().ValidateEndpoint(tt.text), tt.wantErr)
			continue
		}
		require.NoError(t, err)
		assert.Equal(t, tt.want, got, tt.text)
		assert.Equal(t, tt.wantTLS, scheme.usesTLS, tt.text)
	}
}

func TestUnixSockets(t *testing.T) {
	t.Chdir(t.TempDir()) // an absolute path may be too long for a socket
	listen := func(name string) net.Listener {
		l, err := new(net.ListenConfig).Listen(t.Context(), "unix", name)
		require.NoError(t, err)
		return l
	}

	serveRESP(t, listen("resp.sock"), "")
	require.NoError(t, newFixture(t, respCalls, "unix:resp.sock").runCheck())

	store, _ := newHTTPStore()
	web := &httptest.Server{Listener: listen("http.sock"), Config: &http.Server{Handler: store}}
	web.Start()
	defer web.Close()
	require.NoError(t, newFixture(t, rawCalls, "unix:http.sock").runCheck())

	rpc := grpc.NewServer()
	withReflection(rpc)
	l := listen("grpc.sock")
	go func() { _ = rpc.Serve(l) }() // until Stop
	defer rpc.Stop()
	require.NoError(t, newFixture(t, grpcCalls, "unix:grpc.sock").runCheck())
}

func TestRESPDatabase(t *testing.T) {
	t.Setenv("TEST_PASSWORD", testPassword)
	url := "redis://" + serveRESP(t, testutil.Listen(t), testPassword)
	require.NoError(t, newFixture(t, respCalls, url+"/2").client().Put(t.Context(), []byte("k"), []byte("v")))
	for database, want := range map[string]bool{"": false, "/1": false, "/2": true} {
		_, found, err := newFixture(t, respCalls, url+database).client().Get(t.Context(), []byte("k"))
		require.NoError(t, err)
		assert.Equal(t, want, found, "database %q", database)
	}
	assertPermanent(t, newFixture(t, respCalls, url+"/99").runCheck(), "DB index is out of range")
	assertPermanent(t, newFixture(t, respCalls, url+"/1", url+"/2").runCheck(), "different databases")
	assertPermanent(t, newFixture(t, respCalls, url+"/2").set("server-name=a").runCheck(), "rediss"+url[5:]+"/2")
}

func TestToken(t *testing.T) {
	const source = rawCalls + "credentials: {token: TEST_TOKEN, token-file: TEST_FILE, token-header: 'X-Token: ${token}'}"
	store, _ := newHTTPStore()
	address := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if token := r.Header.Get("X-Token"); token != "right-horse" {
			http.Error(w, "bad token <"+token+">", http.StatusUnauthorized)
			return
		}
		store.ServeHTTP(w, r)
	}))
	file := writeFiles(t, "token", "right-horse\n")
	assertPermanent(t, newFixture(t, source, address).runCheck(), "set TEST_TOKEN, or use --set token-file=FILE")

	t.Setenv("TEST_TOKEN", "wrong-horse")
	assertPermanent(t, newFixture(t, source, address).runCheck(), "bad token <REDACTED>")
	require.NoError(t, newFixture(t, source, address).set("token-file="+file).runCheck())
	t.Setenv("TEST_FILE", file)
	require.NoError(t, newFixture(t, source, address).runCheck(), "the file takes precedence")

	t.Setenv("TEST_FILE", "")
	t.Setenv("TEST_TOKEN", "right-horse")
	require.NoError(t, newFixture(t, source, address).runCheck())
	started := newFixture(t, source, address)
	started.connection.External = false
	require.ErrorContains(t, started.runCheck(), "bad token <>", "servers that a run starts get no token")
}
