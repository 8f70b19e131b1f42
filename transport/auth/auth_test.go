package auth

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/internal/testutil"
)

func newCA(t *testing.T) *CA {
	t.Helper()
	ca, err := OpenCA(t.TempDir())
	require.NoError(t, err)
	return ca
}

func (ca *CA) issue(t *testing.T, subject Identity, validity time.Duration) Files {
	t.Helper()
	f, err := ca.Issue(subject, []string{"localhost"}, validity)
	require.NoError(t, err)
	return f
}

func load(t *testing.T, f Files, log io.Writer) *Certificate {
	t.Helper()
	c, err := Load(f, slog.New(slog.NewTextHandler(log, nil)))
	require.NoError(t, err)
	return c
}

// connect returns both ends of a TCP connection. net.Pipe is unbuffered, and would deadlock when
// both sides write.
func connect(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l := testutil.Listen(t)
	client = testutil.Connect(t, l.Addr().String())
	server, err := l.Accept()
	require.NoError(t, err)
	return client, server
}

// handshake performs a TLS handshake and returns the error on each side.
func handshake(t *testing.T, client, server *tls.Config) (clientErr, serverErr error) {
	t.Helper()
	a, b := connect(t)
	result := make(chan error)
	go func() {
		conn := tls.Server(b, server)
		_, err := conn.Write([]byte{1}) // performs the handshake first
		_ = b.Close()
		result <- err
	}()
	conn := tls.Client(a, client)
	_, clientErr = conn.Read(make([]byte, 1)) // in TLS 1.3, a rejection arrives with the first read
	_ = a.Close()
	return clientErr, <-result
}

// assertError checks that err contains want, or is nil if want is empty.
func assertError(t *testing.T, err error, want, name string) {
	t.Helper()
	if want == "" {
		assert.NoError(t, err, name)
	} else {
		assert.ErrorContains(t, err, want, name)
	}
}

func TestHandshake(t *testing.T) {
	ca := newCA(t)
	other := newCA(t)
	node1 := Identity{NodeID: 1, Name: "node1"}
	node2 := Identity{NodeID: 2, Name: "node2"}
	server := load(t, ca.issue(t, node1, day), io.Discard)
	client := load(t, ca.issue(t, Identity{Name: "app"}, day), io.Discard)
	peer := load(t, ca.issue(t, node2, day), io.Discard)
	anonymous := load(t, Files{CA: ca.CertFile}, io.Discard)
	untrusted := load(t, other.issue(t, node2, day), io.Discard)
	untrusted.keys.roots = server.keys.roots // it trusts the server, but not vice versa
	expired := load(t, ca.issue(t, Identity{Name: "late"}, day), io.Discard)
	expiredFiles, err := ca.Issue(Identity{Name: "expired"}, nil, -time.Minute)
	require.NoError(t, err)
	if expired.keys.certificate, err = tls.LoadX509KeyPair(expiredFiles.Cert, expiredFiles.Key); err != nil {
		t.Fatal(err)
	}
	nodesOnly := func(id Identity) error {
		if id.NodeID == 0 {
			return errors.New("not a node")
		}
		return nil
	}
	for _, test := range []struct {
		name                 string
		client, server       *tls.Config
		clientErr, serverErr string
	}{
		{name: "client", client: client.ClientTLSConfig(0), server: server.ServerTLSConfig(false, nil)},
		{name: "peer", client: peer.ClientTLSConfig(1), server: server.ServerTLSConfig(false, nodesOnly)},
		{
			name:      "no certificate",
			client:    anonymous.ClientTLSConfig(0),
			server:    server.ServerTLSConfig(false, nil),
			clientErr: "certificate required",
			serverErr: "client didn't provide a certificate",
		},
		{
			name:   "no certificate where none is needed",
			client: anonymous.ClientTLSConfig(0),
			server: server.ServerTLSConfig(true, nil),
		},
		{
			name:      "wrong CA of a client",
			client:    untrusted.ClientTLSConfig(0),
			server:    server.ServerTLSConfig(false, nil),
			clientErr: "bad certificate",
			serverErr: "unknown authority",
		},
		{
			name:      "wrong CA where none is needed",
			client:    untrusted.ClientTLSConfig(0),
			server:    server.ServerTLSConfig(true, nil),
			clientErr: "bad certificate",
			serverErr: "unknown authority",
		},
		{
			name:      "wrong CA of a server",
			client:    client.ClientTLSConfig(0),
			server:    untrusted.ServerTLSConfig(false, nil),
			clientErr: "unknown authority",
			serverErr: "bad certificate",
		},
		{
			name:      "expired",
			client:    expired.ClientTLSConfig(0),
			server:    server.ServerTLSConfig(false, nil),
			clientErr: "bad certificate",
			serverErr: "has expired",
		},
		{
			name:      "client among peers",
			client:    client.ClientTLSConfig(0),
			server:    server.ServerTLSConfig(false, nodesOnly),
			clientErr: "bad certificate",
			serverErr: "not a node",
		},
		{
			name:      "another node",
			client:    client.ClientTLSConfig(3),
			server:    server.ServerTLSConfig(false, nil),
			clientErr: "the certificate belongs to node 1, not to node 3",
			serverErr: "bad certificate",
		},
		{
			name:      "client as a server",
			client:    client.ClientTLSConfig(0),
			server:    client.ServerTLSConfig(false, nil),
			clientErr: "incompatible key usage",
			serverErr: "bad certificate",
		},
		{
			name:      "TLS 1.2",
			client:    &tls.Config{MaxVersion: tls.VersionTLS12, InsecureSkipVerify: true},
			server:    server.ServerTLSConfig(true, nil),
			clientErr: "protocol version",
			serverErr: "unsupported versions",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			clientErr, serverErr := handshake(t, test.client, test.server)
			assertError(t, clientErr, test.clientErr, "client")
			assertError(t, serverErr, test.serverErr, "server")
		})
	}
}

// A running server verifies clients against the current contents of its CA file.
func TestServerUsesReloadedCAs(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		old := newCA(t)
		next := newCA(t)
		node := next.issue(t, Identity{NodeID: 1, Name: "node1"}, day)
		app := old.issue(t, Identity{Name: "app"}, day)
		node.CA = concatCAs(t, old, next)
		app.CA = concatCAs(t, old, next)
		server := load(t, node, io.Discard)
		client := load(t, app, io.Discard)
		serverConfig := server.ServerTLSConfig(false, nil)
		err, err2 := handshake(t, client.ClientTLSConfig(1), serverConfig)
		require.NoError(t, err)
		require.NoError(t, err2)
		require.NoError(t, os.Rename(next.CertFile, node.CA))
		time.Sleep(reloadInterval)
		_, err = handshake(t, client.ClientTLSConfig(1), serverConfig)
		require.Error(t, err, "a client of the CA that was removed")
		require.Contains(t, err.Error(), "unknown authority", "a client of the CA that was removed")
	})
}

// New certificates are valid immediately even on a host whose clock lags, and none outlives its CA.
func TestValidityOfNewCertificates(t *testing.T) {
	ca := newCA(t)
	leaf := load(t, ca.issue(t, Identity{Name: "app"}, 2*caValidity), io.Discard).current().certificate.Leaf
	for name, c := range map[string]*x509.Certificate{"CA": ca.certificate, "certificate": leaf} {
		assert.Less(t, c.NotBefore, time.Now().Add(-maxClockSkew/2), "%s valid from", name)
		assert.LessOrEqual(t, c.NotAfter, ca.certificate.NotAfter, "%s valid until", name)
	}
}

// Warnings about a certificate and its CA start 30 days before they expire, and repeat daily. A CA
// that is being rotated out causes no warning.
func TestExpiryWarnings(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		old := newCA(t)
		time.Sleep(caValidity - 60*day)
		ca := newCA(t)
		for _, test := range []struct {
			files Files
			want  int // warnings in the three days that start 31 days before expiry
		}{
			{files: old.issue(t, Identity{Name: "old"}, 90*day), want: 4}, // expires with its CA
			{files: ca.issue(t, Identity{Name: "new"}, 60*day), want: 2},
		} {
			test.files.CA = concatCAs(t, old, ca)
			var log bytes.Buffer
			c := load(t, test.files, &log)
			c.keys.certificate.Leaf.NotAfter = time.Now().Add(31*day - time.Hour)
			if test.want == 4 {
				c.keys.caExpiry = c.keys.certificate.Leaf.NotAfter
			}
			ctx, stop := context.WithTimeout(t.Context(), 3*day-time.Hour)
			c.WatchExpiry(ctx)
			stop()
			if got := strings.Count(log.String(), "expires in"); got != test.want {
				t.Errorf("%d warnings, want %d: %s", got, test.want, &log)
			}
		}
	})
}

// The reported expiry is that of the CA that signed the certificate, whatever else the files
// contain.
func TestExpiryOfSigningCA(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		old := newCA(t)
		time.Sleep(caValidity / 2)
		root := newCA(t)
		ca := newCA(t)
		_, err := root.sign(ca.certificate, ca.key, ca.CertFile)
		require.NoError(t, err)
		replaced := old.issue(t, Identity{Name: "app"}, day)
		intermediate := ca.issue(t, Identity{Name: "app"}, day)
		replaced.CA = concatCAs(t, old, ca)
		intermediate.Cert = concatCAs(t, &CA{CertFile: intermediate.Cert}, ca) // as cert-manager writes it
		for _, test := range []struct {
			files Files
			want  time.Duration
		}{
			{files: replaced, want: caValidity / 2},
			{files: intermediate, want: caValidity},
		} {
			assert.InDelta(t, test.want, load(t, test.files, io.Discard).Expiry().CA, float64(day))
		}
	})
}

// concatCAs returns the path of a new file that holds the certificates of both CAs.
func concatCAs(t *testing.T, a, b *CA) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "ca.crt")
	var content []byte
	for _, ca := range []*CA{a, b} {
		one, err := os.ReadFile(ca.CertFile)
		require.NoError(t, err)
		content = append(content, one...)
	}
	require.NoError(t, os.WriteFile(file, content, 0o600))
	return file
}

// Valid files are reloaded. Invalid files are ignored and logged once.
func TestReload(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		ca := newCA(t)
		node := Identity{NodeID: 1, Name: "node1"}
		var log bytes.Buffer
		f := ca.issue(t, node, day)
		c := load(t, f, &log)
		first := c.current()
		ca.issue(t, node, 2*day)
		assert.True(t, c.current() == first, "the files were reloaded too soon")
		time.Sleep(reloadInterval)
		second := c.current()
		assert.NotEqual(t, first, second)
		assert.Contains(t, log.String(), "reloaded the certificate")
		wrong := ca.issue(t, Identity{NodeID: 2, Name: "node2"}, day)
		for _, bad := range []struct {
			name string
			do   func() error
			want string
		}{
			{name: "missing", do: func() error { return os.Remove(f.Cert) }, want: "no such file"},
			{
				name: "truncated",
				do:   func() error { return os.WriteFile(f.Cert, second.content.Cert[:100], 0o600) },
				want: "failed to find any PEM data",
			},
			{
				name: "another key",
				do:   func() error { return os.Rename(wrong.Cert, f.Cert) },
				want: "private key does not match",
			},
			{
				name: "another node",
				do:   func() error { return os.Rename(wrong.Key, f.Key) },
				want: "now belongs to node 2, not to node 1",
			},
			{
				name: "world-readable key",
				do:   func() error { return os.Chmod(f.Key, 0o644) },
				want: "is accessible to all users",
			},
		} {
			log.Reset()
			require.NoError(t, bad.do())
			for range 3 {
				time.Sleep(reloadInterval)
				assert.True(t, c.current() == second, "%s: the valid certificate was replaced", bad.name)
			}
			if n := strings.Count(log.String(), "level=ERROR"); n != 1 || !strings.Contains(log.String(), bad.want) {
				t.Errorf("%s: logged %d errors, want one with %q: %s", bad.name, n, bad.want, &log)
			}
		}
	})
}

func TestLoadErrors(t *testing.T) {
	ca := newCA(t)
	good := ca.issue(t, Identity{Name: "app"}, day)
	other := newCA(t).issue(t, Identity{Name: "app"}, day)
	expired := ca.issue(t, Identity{Name: "late"}, -time.Minute)
	open := ca.issue(t, Identity{Name: "open"}, day)
	require.NoError(t, os.Chmod(open.Key, 0o644))
	group := ca.issue(t, Identity{Name: "group"}, day)
	if err := os.Chmod(group.Key, 0o640); err != nil { // as Kubernetes mounts secrets
		t.Fatal(err)
	}
	for _, test := range []struct {
		name string
		f    Files
		want string
	}{
		{name: "group-readable key", f: group},
		{name: "no CA", f: Files{Cert: good.Cert, Key: good.Key}, want: "tls-ca must be set"},
		{name: "no key", f: Files{Cert: good.Cert, CA: good.CA}, want: "must be set together"},
		{name: "no file", f: Files{CA: "nowhere"}, want: "tls-ca must be the path of a readable file: no such file"},
		{
			name: "key in place of its path", f: Files{Cert: good.Cert, Key: "secret", CA: good.CA},
			want: "tls-key must be the path of a readable file: no such file",
		},
		{name: "no certificate", f: Files{CA: good.Key}, want: "contains no certificate"},
		{name: "wrong CA", f: Files{Cert: good.Cert, Key: good.Key, CA: other.CA}, want: "unknown authority"},
		{name: "expired", f: expired, want: "has expired"},
		{name: "world-readable key", f: open, want: "is accessible to all users (mode 0644): run chmod 600 "},
	} {
		_, err := Load(test.f, nil)
		assertError(t, err, test.want, test.name)
	}
}

// A certificate has at most one raftlab URI, which must be in canonical form.
func TestParseIdentity(t *testing.T) {
	for _, test := range []struct {
		uris    []string
		want    Identity
		wantErr string
	}{
		{uris: nil, want: Identity{Name: "x"}},
		{uris: []string{"spiffe://example.org/app"}, want: Identity{Name: "x"}},
		{uris: []string{"raftlab:admin"}, want: Identity{Name: "x", Admin: true}},
		{uris: []string{"spiffe://example.org/app", "raftlab:node/7"}, want: Identity{Name: "x", NodeID: 7}},
		{uris: []string{"raftlab:node/7", "raftlab:node/8"}, wantErr: "raftlab:node/7 and raftlab:node/8"},
		{uris: []string{"raftlab:node/7", "raftlab:admin"}, wantErr: "raftlab:node/7 and raftlab:admin"},
		{uris: []string{"raftlab:node/0"}, wantErr: "neither"},
		{uris: []string{"raftlab:node/07"}, wantErr: "neither"},
		{uris: []string{"raftlab://node/7"}, wantErr: "neither"},
		{uris: []string{"raftlab:administrator"}, wantErr: "neither"},
	} {
		certificate := &x509.Certificate{Subject: pkix.Name{CommonName: "x"}}
		for _, uri := range test.uris {
			parsed, err := url.Parse(uri)
			require.NoError(t, err)
			certificate.URIs = append(certificate.URIs, parsed)
		}
		got, err := parseIdentity(certificate)
		assert.Equal(t, test.want, got, test.uris)
		assertError(t, err, test.wantErr, strings.Join(test.uris, ", "))
	}
}

// Failed handshakes are logged at a limited rate, with an address and a reason.
func TestHandshakeLogIsRateLimited(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		var log bytes.Buffer
		r := newHandshakeLog(slog.New(slog.NewTextHandler(&log, nil)))
		r.record("10.0.0.1:5: EOF")
		for range 100 {
			r.record("10.0.0.1:5: tls: no")
		}
		time.Sleep(10 * time.Second)
		_, _ = r.Write([]byte("http: TLS handshake error from 10.0.0.2:6: tls: no\n"))
		assert.Equal(t, 2, strings.Count(log.String(), "\n"), log.String())
		assert.Contains(t, log.String(), `last="10.0.0.1:5: tls: no"`)
		assert.Contains(t, log.String(), `last="10.0.0.2:6: tls: no"`)
	})
}

// When a node rejects a client, gRPC reports the reason to the client and the node logs it.
func TestRejectionOverGRPC(t *testing.T) {
	ca := newCA(t)
	other := newCA(t)
	both := concatCAs(t, ca, other)
	var log bytes.Buffer
	server := load(t, ca.issue(t, Identity{NodeID: 1, Name: "node1"}, day), &log)
	s := grpc.NewServer(grpc.Creds(server.ServerCredentials(false, nil)))
	caller := make(chan Identity, 1)
	s.RegisterService(&grpc.ServiceDesc{ServiceName: "x", Streams: []grpc.StreamDesc{{
		StreamName: "y", ServerStreams: true,
		Handler: func(_ any, rpc grpc.ServerStream) error {
			caller <- IdentityFromContext(rpc.Context())
			return nil
		},
	}}}, nil)
	l := testutil.Listen(t)
	go s.Serve(l) //nolint:errcheck // returns when the server stops
	defer s.Stop()
	for issuer, want := range map[*CA]string{ca: "EOF", other: "bad certificate"} {
		files := issuer.issue(t, Identity{Name: "app"}, day)
		files.CA = both
		conn, err := grpc.NewClient("passthrough:///"+l.Addr().String(), load(t, files, io.Discard).DialOption(1))
		require.NoError(t, err)
		rpc, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, "/x/y")
		if err == nil {
			err = rpc.RecvMsg(nil)
		}
		require.ErrorContains(t, err, want)
		require.NoError(t, conn.Close())
	}
	require.Equal(t, Identity{Name: "app"}, <-caller)
	s.Stop() // waits for the handshakes, which log after the client has seen the error
	require.Contains(t, log.String(), "unknown authority")
}
