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
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/internal/testutil"
)

const life = 24 * time.Hour

func newCA(t *testing.T) *CA {
	t.Helper()
	ca, err := OpenCA(t.TempDir())
	require.NoError(t, err)
	return ca
}

func (ca *CA) issue(t *testing.T, holder Identity, life time.Duration) Files {
	t.Helper()
	f, err := ca.Issue(holder, []string{"localhost"}, life)
	require.NoError(t, err)
	return f
}

func load(t *testing.T, f Files, log io.Writer) *Certificate {
	t.Helper()
	c, err := Load(f, slog.New(slog.NewTextHandler(log, nil)))
	require.NoError(t, err)
	return c
}

// connect returns both ends of a connection. Those of net.Pipe would wait for each other
// when both sides write.
func connect(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l := testutil.Listen(t)
	client = testutil.Connect(t, l.Addr().String())
	server, err := l.Accept()
	require.NoError(t, err)
	return client, server
}

// shake connects client and server, and returns what each made of the other.
func shake(t *testing.T, client, server *tls.Config) (clientErr, serverErr error) {
	t.Helper()
	a, b := connect(t)
	ended := make(chan error)
	go func() {
		conn := tls.Server(b, server)
		_, err := conn.Write([]byte{1}) // shakes hands first
		_ = b.Close()
		ended <- err
	}()
	conn := tls.Client(a, client)
	_, clientErr = conn.Read(make([]byte, 1)) // of TLS 1.3 a client hears then whether it was let in
	_ = a.Close()
	return clientErr, <-ended
}

func TestHandshake(t *testing.T) {
	ca, other := newCA(t), newCA(t)
	node1, node2 := Identity{NodeID: 1, Name: "node1"}, Identity{NodeID: 2, Name: "node2"}
	server := load(t, ca.issue(t, node1, life), io.Discard)
	client := load(t, ca.issue(t, Identity{Name: "app"}, life), io.Discard)
	peer := load(t, ca.issue(t, node2, life), io.Discard)
	without := load(t, Files{CA: ca.CertFile}, io.Discard)
	stranger := load(t, other.issue(t, node2, life), io.Discard)
	stranger.keys.roots = server.keys.roots // it trusts, but is not trusted
	expired := load(t, ca.issue(t, Identity{Name: "late"}, life), io.Discard)
	ended, err := ca.Issue(Identity{Name: "ended"}, nil, -time.Minute)
	require.NoError(t, err)
	if expired.keys.certificate, err = tls.LoadX509KeyPair(ended.Cert, ended.Key); err != nil {
		t.Fatal(err)
	}
	nodesOnly := func(id Identity) error {
		if id.NodeID == 0 {
			return errors.New("no node")
		}
		return nil
	}
	const all = "" // no error
	for _, test := range []struct {
		name               string
		client, server     *tls.Config
		atClient, atServer string
	}{
		{"client", client.ClientTLSConfig(0), server.ServerTLSConfig(false, nil), all, all},
		{"peer", peer.ClientTLSConfig(1), server.ServerTLSConfig(false, nodesOnly), all, all},
		{"no certificate", without.ClientTLSConfig(0), server.ServerTLSConfig(false, nil), "certificate required", "client didn't provide a certificate"},
		{"no certificate where none is needed", without.ClientTLSConfig(0), server.ServerTLSConfig(true, nil), all, all},
		{"wrong CA of a client", stranger.ClientTLSConfig(0), server.ServerTLSConfig(false, nil), "bad certificate", "unknown authority"},
		{"wrong CA where none is needed", stranger.ClientTLSConfig(0), server.ServerTLSConfig(true, nil), "bad certificate", "unknown authority"},
		{"wrong CA of a server", client.ClientTLSConfig(0), stranger.ServerTLSConfig(false, nil), "unknown authority", "bad certificate"},
		{"expired", expired.ClientTLSConfig(0), server.ServerTLSConfig(false, nil), "bad certificate", "has expired"},
		{"client among peers", client.ClientTLSConfig(0), server.ServerTLSConfig(false, nodesOnly), "bad certificate", "no node"},
		{"another node", client.ClientTLSConfig(3), server.ServerTLSConfig(false, nil), "the certificate is of node 1, not of node 3", "bad certificate"},
		{"client as a server", client.ClientTLSConfig(0), client.ServerTLSConfig(false, nil), "incompatible key usage", "bad certificate"},
		{"TLS 1.2", &tls.Config{MaxVersion: tls.VersionTLS12, InsecureSkipVerify: true}, server.ServerTLSConfig(true, nil), "protocol version", "unsupported versions"},
	} {
		t.Run(test.name, func(t *testing.T) {
			atClient, atServer := shake(t, test.client, test.server)
			for _, side := range []struct {
				name string
				got  error
				want string
			}{{"client", atClient, test.atClient}, {"server", atServer, test.atServer}} {
				if (side.got == nil) != (side.want == "") || side.got != nil && !strings.Contains(side.got.Error(), side.want) {
					t.Errorf("%s: %v, want %q", side.name, side.got, side.want)
				}
			}
		})
	}
}

// An open port verifies clients by the CAs that its file has now.
func TestOpenPortFollowsItsCAs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next := newCA(t), newCA(t)
		node, app := next.issue(t, Identity{NodeID: 1, Name: "node1"}, life), old.issue(t, Identity{Name: "app"}, life)
		node.CA, app.CA = bothCAs(t, old, next), bothCAs(t, old, next)
		server, client := load(t, node, io.Discard), load(t, app, io.Discard)
		atServer := server.ServerTLSConfig(false, nil)
		err, err2 := shake(t, client.ClientTLSConfig(1), atServer)
		require.NoError(t, err)
		require.NoError(t, err2)
		require.NoError(t, os.Rename(next.CertFile, node.CA))
		time.Sleep(reloadInterval)
		_, err = shake(t, client.ClientTLSConfig(1), atServer)
		require.Error(t, err, "a client of the CA that was removed")
		require.Contains(t, err.Error(), "unknown authority", "a client of the CA that was removed")
	})
}

// New certificates are good at once where the clock is a little behind, and none outlives its CA.
func TestValidityOfNewCertificates(t *testing.T) {
	ca := newCA(t)
	leaf := load(t, ca.issue(t, Identity{Name: "app"}, 2*caValidity), io.Discard).current().certificate.Leaf
	for name, c := range map[string]*x509.Certificate{"CA": ca.certificate, "certificate": leaf} {
		assert.Less(t, c.NotBefore, time.Now().Add(-maxClockSkew/2), "%s valid from", name)
		assert.LessOrEqual(t, c.NotAfter, ca.certificate.NotAfter, "%s valid until", name)
	}
}

// Warnings of a certificate and its CA begin 30 days before they end, and come daily. They are not
// about another CA that is being replaced.
func TestWarningsOfTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := newCA(t)
		time.Sleep(caValidity - 60*life)
		ca := newCA(t)
		for _, test := range []struct {
			files Files
			want  int // warnings 31, 29 and 28 days before the certificate ends
		}{
			{old.issue(t, Identity{Name: "old"}, 90*life), 4}, // ends with its CA
			{ca.issue(t, Identity{Name: "new"}, 60*life), 2},
		} {
			test.files.CA = bothCAs(t, old, ca)
			var log bytes.Buffer
			c := load(t, test.files, &log)
			c.keys.certificate.Leaf.NotAfter = time.Now().Add(31*life - time.Hour)
			if test.want == 4 {
				c.keys.caExpiry = c.keys.certificate.Leaf.NotAfter
			}
			ctx, stop := context.WithTimeout(t.Context(), 3*life-time.Hour)
			c.WatchExpiry(ctx)
			stop()
			if got := strings.Count(log.String(), "ends in"); got != test.want {
				t.Errorf("%d warnings, want %d: %s", got, test.want, &log)
			}
		}
	})
}

// The end that counts is that of the CA which signed the certificate, whatever else is in the files.
func TestEndOfTheCAThatSigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := newCA(t)
		time.Sleep(caValidity / 2)
		root, ca := newCA(t), newCA(t)
		_, err := root.sign(ca.certificate, ca.key, ca.CertFile)
		require.NoError(t, err)
		replaced, intermediate := old.issue(t, Identity{Name: "app"}, life), ca.issue(t, Identity{Name: "app"}, life)
		replaced.CA = bothCAs(t, old, ca)
		intermediate.Cert = bothCAs(t, &CA{CertFile: intermediate.Cert}, ca) // as cert-manager writes it
		for _, test := range []struct {
			files Files
			want  time.Duration
		}{{replaced, caValidity / 2}, {intermediate, caValidity}} {
			assert.InDelta(t, test.want, load(t, test.files, io.Discard).Expiry().CA, float64(life))
		}
	})
}

// bothCAs returns a file with the certificates of two CAs.
func bothCAs(t *testing.T, a, b *CA) string {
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

// Good files are taken over, and bad ones logged once.
func TestReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newCA(t)
		node := Identity{NodeID: 1, Name: "node1"}
		var log bytes.Buffer
		f := ca.issue(t, node, life)
		c := load(t, f, &log)
		first := c.current()
		ca.issue(t, node, 2*life)
		assert.True(t, c.current() == first, "the files are read at every handshake")
		time.Sleep(reloadInterval)
		second := c.current()
		assert.NotEqual(t, first, second)
		assert.Contains(t, log.String(), "read the renewed certificate")
		wrong := ca.issue(t, Identity{NodeID: 2, Name: "node2"}, life)
		for _, bad := range []struct {
			name string
			do   func() error
			want string
		}{
			{"gone", func() error { return os.Remove(f.Cert) }, "no such file"},
			{"half", func() error { return os.WriteFile(f.Cert, second.content[0][:100], 0o600) }, "failed to find any PEM data"},
			{"another key", func() error { return os.Rename(wrong.Cert, f.Cert) }, "private key does not match"},
			{"another node", func() error { return os.Rename(wrong.Key, f.Key) }, "is now of node 2, not node 1"},
			{"open", func() error { return os.Chmod(f.Key, 0o644) }, "is open to every user"},
		} {
			log.Reset()
			require.NoError(t, bad.do())
			for range 3 {
				time.Sleep(reloadInterval)
				assert.True(t, c.current() == second, "%s: the good certificate is gone", bad.name)
			}
			if n := strings.Count(log.String(), "level=ERROR"); n != 1 || !strings.Contains(log.String(), bad.want) {
				t.Errorf("%s: logged %d errors, not one with %q: %s", bad.name, n, bad.want, &log)
			}
		}
	})
}

func TestLoadRefuses(t *testing.T) {
	ca := newCA(t)
	good := ca.issue(t, Identity{Name: "app"}, life)
	other := newCA(t).issue(t, Identity{Name: "app"}, life)
	expired := ca.issue(t, Identity{Name: "late"}, -time.Minute)
	open := ca.issue(t, Identity{Name: "open"}, life)
	require.NoError(t, os.Chmod(open.Key, 0o644))
	group := ca.issue(t, Identity{Name: "group"}, life)
	if err := os.Chmod(group.Key, 0o640); err != nil { // as Kubernetes mounts secrets
		t.Fatal(err)
	}
	for _, test := range []struct {
		name string
		f    Files
		want string
	}{
		{"group", group, ""},
		{"no CA", Files{Cert: good.Cert, Key: good.Key}, "tls-ca must be set"},
		{"no key", Files{Cert: good.Cert, CA: good.CA}, "must be set together"},
		{"no file", Files{CA: "nowhere"}, "tls-ca: open nowhere: no such file"},
		{"no certificate", Files{CA: good.Key}, "has no certificate"},
		{"wrong CA", Files{Cert: good.Cert, Key: good.Key, CA: other.CA}, "unknown authority"},
		{"expired", expired, "has expired"},
		{"open", open, "is open to every user of this machine (mode 0644): chmod 600 "},
	} {
		_, err := Load(test.f, nil)
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", test.name, err, test.want)
		}
	}
}

// A certificate has one holder, or none that is misspelt.
func TestIdentify(t *testing.T) {
	for _, test := range []struct {
		uris []string
		want Identity
		bad  string
	}{
		{nil, Identity{Name: "x"}, ""},
		{[]string{"spiffe://example.org/app"}, Identity{Name: "x"}, ""},
		{[]string{"raftlab:admin"}, Identity{Name: "x", Admin: true}, ""},
		{[]string{"spiffe://example.org/app", "raftlab:node/7"}, Identity{Name: "x", NodeID: 7}, ""},
		{[]string{"raftlab:node/7", "raftlab:node/8"}, Identity{}, "raftlab:node/7 and of raftlab:node/8"},
		{[]string{"raftlab:node/7", "raftlab:admin"}, Identity{}, "raftlab:node/7 and of raftlab:admin"},
		{[]string{"raftlab:node/0"}, Identity{}, "neither"},
		{[]string{"raftlab:node/07"}, Identity{}, "neither"},
		{[]string{"raftlab://node/7"}, Identity{}, "neither"},
		{[]string{"raftlab:administrator"}, Identity{}, "neither"},
	} {
		certificate := &x509.Certificate{Subject: pkix.Name{CommonName: "x"}}
		for _, uri := range test.uris {
			parsed, err := url.Parse(uri)
			require.NoError(t, err)
			certificate.URIs = append(certificate.URIs, parsed)
		}
		got, err := parseIdentity(certificate)
		assert.Equal(t, test.want, got, test.uris)
		if test.bad == "" {
			assert.NoError(t, err, test.uris)
		} else {
			assert.ErrorContains(t, err, test.bad, test.uris)
		}
	}
}

// Refusals are logged once in a while, with an address and a reason.
func TestRefusalsAreLoggedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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

// gRPC reports why a node refuses a client, and the node logs it.
func TestRefusalOverGRPC(t *testing.T) {
	ca, other := newCA(t), newCA(t)
	both := bothCAs(t, ca, other)
	var log bytes.Buffer
	server := load(t, ca.issue(t, Identity{NodeID: 1, Name: "node1"}, life), &log)
	s := grpc.NewServer(server.ServerOptions(false, nil)...)
	caller := make(chan Identity, 1)
	s.RegisterService(&grpc.ServiceDesc{ServiceName: "x", Streams: []grpc.StreamDesc{{
		StreamName: "y", ServerStreams: true,
		Handler: func(_ any, rpc grpc.ServerStream) error { caller <- IdentityFromContext(rpc.Context()); return nil },
	}}}, nil)
	l := testutil.Listen(t)
	go s.Serve(l) //nolint:errcheck // ends with Stop
	defer s.Stop()
	for holder, want := range map[*CA]string{ca: "EOF", other: "bad certificate"} {
		files := holder.issue(t, Identity{Name: "app"}, life)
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
	s.Stop() // waits for the handshakes, which log after the client has its answer
	require.Contains(t, log.String(), "unknown authority")
}
