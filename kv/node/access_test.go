package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"raftlab/internal/dial"
	"raftlab/internal/testutil"
	"raftlab/kv/internal/kvtest"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	labv1 "raftlab/proto/raftlab/lab/v1"
	transportv1 "raftlab/proto/raftlab/transport/v1"
	"raftlab/transport"
	"raftlab/transport/auth"
)

var (
	adminIdentity     = auth.Identity{Admin: true, Name: "admin"}
	clientIdentity    = auth.Identity{Name: "client"}
	anonymousIdentity = auth.Identity{}
)

func nodeIdentity(id uint64) auth.Identity {
	return auth.Identity{NodeID: id, Name: fmt.Sprint("node", id)}
}

// issueCertificate issues and loads a certificate from the CA in dir. For anonymousIdentity, it
// loads only the CA's certificate.
func issueCertificate(t *testing.T, dir string, identity auth.Identity) *auth.Certificate {
	t.Helper()
	ca, err := auth.OpenCA(dir)
	require.NoError(t, err)
	files := auth.Files{CA: ca.CertFile}
	if identity != anonymousIdentity {
		if files, err = ca.Issue(identity, nil, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	certificate, err := auth.Load(files, nil)
	require.NoError(t, err)
	return certificate
}

// withTLS returns an option that gives a node a certificate from the CA in dir.
func withTLS(t *testing.T, dir string) func(*Options) {
	return func(o *Options) {
		identity := nodeIdentity(o.Config.ID)
		issueCertificate(t, dir, identity)
		file := func(end string) string { return filepath.Join(dir, identity.Name+end) }
		o.Config.TLSCert = file(".crt")
		o.Config.TLSKey = file(".key")
		o.Config.TLSCA = filepath.Join(dir, "ca.crt")
	}
}

// adminCertificate returns an administrator's certificate for a node with TLS, and nil for one
// without.
func adminCertificate(t *testing.T, c Config) *auth.Certificate {
	t.Helper()
	if c.TLSCA == "" {
		return nil
	}
	return issueCertificate(t, filepath.Dir(c.TLSCA), adminIdentity)
}

func dialAs(t *testing.T, dir string, identity auth.Identity, addr string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+addr, issueCertificate(t, dir, identity).DialOption(0))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// A valid node certificate authenticates only the node that it was issued for.
func TestNodeCannotImpersonateAnother(t *testing.T) {
	dir := t.TempDir()
	members := startStableCluster(t, 2, withTLS(t, dir))
	ctx := testutil.Context(t)
	_, err := members[0].kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k")})
	require.NoError(t, err)
	victim := members[0]
	peer := transportv1.NewRaftTransportClient(dialAs(t, dir, nodeIdentity(2), victim.PeerAddr()))
	hello := func(from uint64) error {
		_, err := peer.Hello(ctx, &transportv1.HelloRequest{
			Protocol:          transport.ProtocolVersion,
			ClusterId:         victim.Membership().GetClusterId(),
			ReceiveLimitBytes: 4096,
			Epoch:             1,
			From:              from,
			To:                1,
			ToIncarnation:     victim.self.GetIncarnation(),
			FromIncarnation:   members[1].self.GetIncarnation(),
		})
		return err
	}
	assert.NoError(t, hello(2), "node 2 as itself")
	denied := func(err error) {
		t.Helper()
		kvtest.RequireStatus(t, err, codes.PermissionDenied, outcomeUnspecified, "node 2 cannot act as node 3")
	}
	denied(hello(3))
	header, err := proto.Marshal(&pb.Message{
		Type: pb.MsgVote.Enum(), From: new(uint64(3)), To: new(uint64(1)), Term: new(uint64(9)),
	})
	require.NoError(t, err)
	frame := &transportv1.Frame{From: 3, To: 1, Epoch: 1, Header: header}
	_, err = peer.Send(ctx, frame)
	denied(err)
	channel, err := peer.Channel(ctx)
	require.NoError(t, err)
	_ = channel.Send(frame) // Recv reports the error
	_, err = channel.Recv()
	denied(err)
	snapshot, err := peer.Snapshot(ctx)
	require.NoError(t, err)
	_ = snapshot.Send(&transportv1.SnapshotFrame{
		Offer: &transportv1.SnapshotOffer{From: 3, To: 1, Epoch: 1, Message: header},
	})
	_, err = snapshot.Recv()
	denied(err)
	for _, outsider := range []auth.Identity{adminIdentity, clientIdentity, anonymousIdentity} {
		_, err := transportv1.NewRaftTransportClient(dialAs(t, dir, outsider, victim.PeerAddr())).Hello(ctx,
			&transportv1.HelloRequest{})
		kvtest.RequireStatus(t, err, codes.Unavailable, outcomeUnspecified, "tls: ")
	}
}

// A node can't serve in place of another one, even if the membership lists its address for that
// node.
func TestCertificateMustMatchDialedNode(t *testing.T) {
	dir := t.TempDir()
	secure := withTLS(t, dir)
	impostor := startNode(t, 3, secure)
	members := startCluster(t, 1, secure)
	ctx := testutil.Context(t)
	_, err := members[0].cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: impostor.Addr()})
	kvtest.RequireStatus(t, err, codes.FailedPrecondition, notApplied, "the certificate belongs to node 3, not to node 2")
	second := startNode(t, 2, func(o *Options) {
		secure(o)
		o.Config.AdvertisePeer = impostor.PeerAddr()
	})
	_, err = members[0].cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: second.Addr()})
	require.NoError(t, err)
	testutil.Eventually(t, "the leader rejects the peer's certificate", func() bool {
		stats := members[0].transport.PeerStats()
		return len(stats) == 1 && strings.Contains(stats[0].Problem, "the certificate belongs to node 3, not to node 2")
	})
}

// publicMethods lists the methods that don't require an administrator. Anyone who adds a method to
// a service has to decide whether it belongs here.
var publicMethods = []string{
	"/grpc.health.v1.Health/Check",
	"/grpc.health.v1.Health/List",
	"/grpc.health.v1.Health/Watch",
	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
	"/raftlab.cluster.v1.Cluster/Describe",
	"/raftlab.cluster.v1.Cluster/Status",
	"/raftlab.kv.v1.KV/Batch",
	"/raftlab.kv.v1.KV/CloseSession",
	"/raftlab.kv.v1.KV/CompareAndSwap",
	"/raftlab.kv.v1.KV/Delete",
	"/raftlab.kv.v1.KV/Get",
	"/raftlab.kv.v1.KV/OpenSession",
	"/raftlab.kv.v1.KV/Put",
	"/raftlab.kv.v1.KV/RenewSession",
	"/raftlab.kv.v1.KV/Scan",
	"/raftlab.kv.v1.KV/Stream",
}

// Clients are denied every method except publicMethods, over both gRPC and HTTP.
func TestAdministrationNeedsAnAdministrator(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	secure := withTLS(t, dir)
	m := startNode(t, 1, func(o *Options) {
		secure(o)
		o.Config.HTTPAddr = "127.0.0.1:0"
		o.Config.ClientAuth = clientAuthOff
	})
	ctx := testutil.Context(t)
	for _, caller := range []auth.Identity{clientIdentity, anonymousIdentity} {
		conn := dialAs(t, dir, caller, m.Addr())
		httpClient := newHTTPSClient(issueCertificate(t, dir, caller))
		var open []string
		for name, service := range m.clientServer.GetServiceInfo() {
			for _, method := range service.Methods {
				path := "/" + name + "/" + method.Name
				if method.IsServerStream {
					if err := authorize(caller, path, nil); err == nil {
						open = append(open, path)
					}
					continue
				}
				err := conn.Invoke(ctx, path, new(emptypb.Empty), new(emptypb.Empty))
				httpStatus := post(ctx, t, httpClient, "https://"+m.HTTPAddr()+path)
				denied := status.Code(err) == codes.PermissionDenied
				assert.Equal(t, denied, httpStatus == http.StatusForbidden, "%s %s: %v over gRPC, status %d over HTTP", caller,
					path, err, httpStatus)
				if denied {
					assert.ErrorContains(t, err, caller.String()+" may not call "+path)
				} else {
					open = append(open, path)
				}
			}
		}
		slices.Sort(open)
		assert.Equal(t, publicMethods, open, "methods that %s may call", caller)
	}
	_, err := m.cluster.Init(ctx, &clusterv1.InitRequest{})
	assert.NoError(t, err, "an administrator")
	_, err = kvv1.NewKVClient(dialAs(t, dir, anonymousIdentity, m.Addr())).Put(ctx, &kvv1.PutRequest{Key: []byte("k")})
	assert.NoError(t, err, "a put without a certificate")
	// A node may announce its own new addresses, but not those of another node.
	second := clusterv1.NewClusterClient(dialAs(t, dir, nodeIdentity(2), m.Addr()))
	for id, want := range map[uint64]codes.Code{2: codes.FailedPrecondition, 3: codes.PermissionDenied} {
		_, err := second.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: id, Address: "127.0.0.1:1"})
		kvtest.RequireStatus(t, err, want, notApplied, "")
	}
}

func newHTTPSClient(c *auth.Certificate) *http.Client {
	return &http.Client{Transport: &http.Transport{TLSClientConfig: c.ClientTLSConfig(0), DisableKeepAlives: true}}
}

// post sends an empty JSON object and returns the HTTP status, or 0 if there is no response.
func post(ctx context.Context, t *testing.T, c *http.Client, url string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("{}"))
	require.NoError(t, err)
	resp, err := c.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close() //nolint:errcheck // the body has been read
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

// With TLS, the debug port may listen on all interfaces. Any client may read the metrics, and
// everything else requires an administrator.
func TestDebugPortWithTLS(t *testing.T) {
	dir := t.TempDir()
	secure := withTLS(t, dir)
	m := startNode(t, 1, func(o *Options) {
		secure(o)
		o.Config.DebugAddr = "0.0.0.0:0"
		o.Config.ClientAuth = clientAuthOff
	})
	ctx := testutil.Context(t)
	addr := strings.Replace(m.DebugAddr(), "[::]", "127.0.0.1", 1)
	for _, test := range []struct {
		caller         auth.Identity
		metrics, pprof int
		lab            codes.Code
	}{
		{caller: anonymousIdentity, metrics: 0, pprof: 0, lab: codes.Unavailable},
		{caller: clientIdentity, metrics: http.StatusOK, pprof: http.StatusForbidden, lab: codes.PermissionDenied},
		{caller: adminIdentity, metrics: http.StatusOK, pprof: http.StatusOK, lab: codes.OK},
	} {
		httpClient := newHTTPSClient(issueCertificate(t, dir, test.caller))
		metrics := post(ctx, t, httpClient, "https://"+addr+"/metrics")
		pprof := post(ctx, t, httpClient, "https://"+addr+"/debug/pprof/cmdline")
		_, err := labv1.NewLabClient(dialAs(t, dir, test.caller, addr)).Usage(ctx, &labv1.UsageRequest{})
		assert.Equal(t, []any{test.metrics, test.pprof, test.lab}, []any{metrics, pprof, status.Code(err)},
			"metrics, pprof and Lab for %s", test.caller)
		if test.lab != codes.OK {
			lab := labv1.NewLabClient(dialAs(t, dir, test.caller, addr))
			_, err = lab.SetDiskFaults(ctx, &labv1.SetDiskFaultsRequest{Stall: true})
			assert.Equal(t, test.lab, status.Code(err), "SetDiskFaults for %s", test.caller)
		}
	}
}

func TestCertificateOfAnotherNode(t *testing.T) {
	o := Options{Config: testConfig(2)}
	withTLS(t, t.TempDir())(&o)
	o.Config.ID = 3
	if _, err := New(o); err == nil || !strings.Contains(err.Error(),
		"was issued for node 2, not for node 3 (raftlab:node/3)") {
		t.Errorf("node 3 starts with the certificate of node 2: %v", err)
	}
}

// Writes on both old and new connections keep succeeding while certificates are renewed.
func TestRenewalUnderLoad(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	members := startStableCluster(t, 2, withTLS(t, dir))
	leader, _ := waitForLeader(t, members)
	ctx := testutil.Context(t)
	var stop atomic.Bool
	puts := make(chan int)
	put := func(kv kvv1.KVClient) {
		if _, err := kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k")}); err != nil {
			t.Errorf("a put while certificates change: %v", err)
			stop.Store(true)
		}
	}
	go func() {
		n := 0
		for ; !stop.Load(); n++ {
			put(leader.kv)
		}
		puts <- n
	}()
	serial := func() string {
		dialer := tls.Dialer{Config: issueCertificate(t, dir, clientIdentity).ClientTLSConfig(leader.ID())}
		conn, err := dialer.DialContext(ctx, "tcp", leader.Addr())
		require.NoError(t, err)
		defer conn.Close() //nolint:errcheck // the test is done with it
		return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	old := serial()
	for _, m := range members {
		issueCertificate(t, dir, nodeIdentity(m.ID()))
	}
	testutil.Eventually(t, "the node presents its new certificate", func() bool {
		put(kvv1.NewKVClient(dialAs(t, dir, clientIdentity, leader.Addr())))
		return serial() != old
	})
	stop.Store(true)
	assert.NotZero(t, <-puts, "puts during the renewal")
}

// A plaintext client gets nothing but an alert from a TLS port.
func TestPlaintextOnTLSPort(t *testing.T) {
	m := startNode(t, 1, withTLS(t, t.TempDir()))
	for _, addr := range []string{m.Addr(), m.PeerAddr()} {
		conn := testutil.Connect(t, addr)
		_, err := io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
		require.NoError(t, err)
		if response, _ := io.ReadAll(conn); len(response) > 7 { // an alert, at most
			t.Errorf("%s responded with %q", addr, response)
		}
	}
}

// With TLS, the KV service serves only authenticated clients, and checks the cluster ID.
func TestKVServiceWithTLS(t *testing.T) {
	dir := t.TempDir()
	m := startCluster(t, 1, withTLS(t, dir))[0]
	client := kvv1.NewKVClient(dialAs(t, dir, auth.Identity{Name: "app"}, m.Addr()))
	ctx := testutil.Context(t)
	_, err := client.Put(ctx, &kvv1.PutRequest{Key: []byte("k")})
	assert.NoError(t, err)
	_, err = client.Put(dial.WithCluster(ctx, "1"), &kvv1.PutRequest{Key: []byte("k")})
	kvtest.RequireStatus(t, err, codes.Unavailable, notApplied, "is in cluster")
	_, err = kvv1.NewKVClient(dialPort(t, m.Addr())).Put(ctx, &kvv1.PutRequest{Key: []byte("k")})
	assert.Error(t, err, "plain text")
}
