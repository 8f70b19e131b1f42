package service

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// onCall makes a gRPC server call f instead of its unary methods.
func onCall(f func(context.Context) error) grpc.ServerOption {
	intercept := func(ctx context.Context, _ any, _ *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
		return &kvv1.WriteResponse{}, f(ctx)
	}
	return grpc.UnaryInterceptor(intercept)
}

func TestHostReachesTheServer(t *testing.T) {
	config, settings := mutualTLS(t)
	var host, userAgent atomic.Value
	grpcAddress := serveGRPC(t, withoutReflection, grpc.Creds(credentials.NewTLS(config)),
		onCall(func(ctx context.Context) error {
			host.Store(strings.Join(metadata.ValueFromIncomingContext(ctx, ":authority"), ","))
			userAgent.Store(strings.Join(metadata.ValueFromIncomingContext(ctx, "user-agent"), ","))
			return nil
		}))
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		host.Store(r.Host)
		userAgent.Store(strings.Join(r.Header.Values("User-Agent"), ","))
	}))
	server.TLS = config
	server.StartTLS()
	defer server.Close()

	wantUserAgents := map[string]string{
		grpcAddress:                     "mine grpc-go/" + grpc.Version,
		server.Listener.Addr().String(): "mine",
	}
	for calls, address := range map[string]string{
		grpcCalls + kvProto:  grpcAddress,
		"put: PUT /${key}\n": server.Listener.Addr().String(),
	} {
		for _, tt := range []struct{ host, serverName, want string }{
			{want: address},
			{host: "canary.test", want: "canary.test"},
			{serverName: "name.test", want: "name.test"},
			{host: "canary.test", serverName: "name.test", want: "canary.test"},
		} {
			f := newFixture(t, calls+"headers: ['User-Agent: mine', 'Host: "+tt.host+"']", address)
			c := f.set(settings[1:]...).set("skip-verify=true", "server-name="+tt.serverName).client()
			require.NoError(t, c.Put(t.Context(), []byte("k"), nil))
			assert.Equal(t, tt.want, host.Load(), calls)
			assert.Equal(t, wantUserAgents[address], userAgent.Load(), calls)
		}

		// The certificate is for the endpoint's address, and not for Host.
		c := newFixture(t, calls+"headers: ['Host: canary.test']", address).set(settings...).client()
		require.NoError(t, c.Put(t.Context(), []byte("k"), nil), calls)
	}
}

func TestOptionsWithoutEffectAreRejected(t *testing.T) {
	const (
		httpPut = "put: PUT /${key}\n"
		grpcPut = "put: a.B/Put\n"
		login   = "login: {call: POST /login, token-at: token, header: 'Token: ${token}'}\n"
	)
	respLogin := strings.Replace(login, "POST /login", "redis LOGIN", 1)
	for source, want := range map[string]string{
		grpcPut + "headers: [':authority: a']":       "use 'Host: NAME'",
		grpcPut + "headers: ['content-type: a/b']":   "cannot set content-type, which is reserved in gRPC",
		grpcPut + "headers: ['Connection: close']":   "cannot set Connection, which is reserved in gRPC",
		grpcPut + "headers: ['grpc-encoding: gzip']": "cannot set grpc-encoding",
		httpPut + "headers: ['Content-Length: 1']":   "cannot set Content-Length",
		httpPut + "headers: ['Host: a', 'host: b']":  "sets Host twice",
		httpPut + "stale-reads: true":                "stale-reads has no effect without get",
		respCalls + "headers: ['Host: a']":           "has no effect on RESP",
		respCalls + respLogin:                        "login.header has no effect on RESP",
	} {
		_, err := parse(source)
		assert.ErrorContains(t, err, want, source)
	}
	_, err := parse(httpPut + "headers: ['Connection: close', 'Content-Type: a/b']")
	require.NoError(t, err)

	_, tlsSettings := mutualTLS(t)
	passwordFile := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(passwordFile, []byte(testPassword), 0o600))
	check := func(source string, settings ...string) error {
		return newFixture(t, source, "127.0.0.1:1").set(settings...).runCheck()
	}
	for _, source := range []string{httpPut, grpcPut, respCalls} {
		assertPermanent(t, check(source, "skip-verify=true"), "has no effect without TLS")
		assertPermanent(t, check(source, "skip-verify=true", tlsSettings[0]), "has no effect with --insecure")
	}
	for _, source := range []string{httpPut, grpcPut} {
		err := check(source+"headers: ['Authorization: Bearer a']", "password-file="+passwordFile)
		assertPermanent(t, err, "would both set that header")
		assertPermanent(t, check(source+login, "password-file="+passwordFile), "password-file has no effect")
		assertPermanent(t, check(source+login, "user=me"), "user has no effect")
	}
}

// Calls beyond the server's limit of concurrent streams wait, unless conns is high enough.
func TestCallsAreSpreadOverConns(t *testing.T) {
	const (
		clients = 7
		limit   = 2
	)
	for conns, wantInFlight := range map[int]int64{1: limit, 2: 2 * limit, 4: clients} {
		var arrived atomic.Int64
		var peers memory
		release := make(chan struct{})
		address := serveGRPC(t, withoutReflection, grpc.MaxConcurrentStreams(limit), onCall(func(ctx context.Context) error {
			p, _ := peer.FromContext(ctx)
			peers.put(p.Addr.String(), "")
			arrived.Add(1)
			select {
			case <-release:
			case <-ctx.Done():
			}
			return nil
		}))
		f := newFixture(t, grpcCalls+kvProto, address)
		f.connection.Conns = conns
		c := f.client()
		var wg sync.WaitGroup
		for range clients {
			wg.Go(func() { assert.NoError(t, c.Put(t.Context(), []byte("k"), nil)) })
		}
		testutil.Eventually(t, "the calls are in flight", func() bool { return arrived.Load() == wantInFlight })
		close(release)
		wg.Wait()
		assert.Len(t, peers.values, conns)
	}
}

func TestMessageLimitIsExplained(t *testing.T) {
	tooLarge := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusRequestEntityTooLarge)
	})
	proxy := httptest.NewUnstartedServer(tooLarge)
	proxy.Config.Protocols = new(http.Protocols)
	proxy.Config.Protocols.SetUnencryptedHTTP2(true)
	proxy.Start()
	t.Cleanup(proxy.Close)
	failWith := func(code codes.Code, message string) string {
		return serveGRPC(t, withoutReflection, onCall(func(context.Context) error { return status.Error(code, message) }))
	}

	const calls = grpcCalls + kvProto
	for address, source := range map[string]string{
		serveHTTP(t, tooLarge):                                                      rawCalls,
		proxy.Listener.Addr().String():                                              calls,
		serveGRPC(t, withoutReflection, grpc.MaxRecvMsgSize(100)):                   calls,
		failWith(codes.ResourceExhausted, "gRPC message exceeds maximum size 1: 2"): calls,
		failWith(codes.OutOfRange, "Error, decoded message length too large"):       calls,
	} {
		err := newFixture(t, source, address).client().Put(t.Context(), []byte("k"), make([]byte, 1<<10))
		assertPermanent(t, err, "a value of 1KiB exceeds the server's limit")
	}
}

func TestErrorPageIsOmitted(t *testing.T) {
	proxy := testutil.ErrorPageProxy(t, http.StatusBadGateway)
	for _, source := range []string{rawCalls, grpcCalls + kvProto} {
		err := newFixture(t, source, proxy).client().Put(t.Context(), []byte("k"), nil)
		require.ErrorContains(t, err, "Bad Gateway")
		assert.NotContains(t, err.Error(), "html")
	}
}
