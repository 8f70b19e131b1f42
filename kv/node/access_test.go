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

	"raftlab/internal/testutil"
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

// issueCertificate issues a certificate of the CA in a folder, and loads it. Of nobody it has the CA.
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

// withTLS gives nodes certificates of the CA in a folder.
func withTLS(t *testing.T, dir string) func(*Options) {
	return func(o *Options) {
		identity := nodeIdentity(o.Config.ID)
		issueCertificate(t, dir, identity)
		file := func(end string) string { return filepath.Join(dir, identity.Name+end) }
		o.Config.TLSCert, o.Config.TLSKey, o.Config.TLSCA = file(".crt"), file(".key"), filepath.Join(dir, "ca.crt")
	}
}

// adminCertificate returns an administrator's certificate for a node with TLS, else nil.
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

// The valid certificate of a node speaks for that node only.
func TestNodeCannotImpersonateAnother(t *testing.T) {
	dir := t.TempDir()
	members := startCluster(t, 2, withTLS(t, dir))
	ctx := testutil.Context(t)
	_, err := members[0].kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k")})
	require.NoError(t, err)
	victim := members[0]
	peer := transportv1.NewRaftTransportClient(dialAs(t, dir, nodeIdentity(2), victim.PeerAddr()))
	hello := func(from uint64) error {
		_, err := peer.Hello(ctx, &transportv1.HelloRequest{
			Protocol: transport.ProtocolVersion, ClusterId: victim.Membership().GetClusterId(), ReceiveLimitBytes: 4096, Epoch: 1,
			From: from, To: 1, ToIncarnation: victim.self.GetIncarnation(), FromIncarnation: members[1].self.GetIncarnation(),
		})
		return err
	}
	assert.NoError(t, hello(2), "node 2 as itself")
	denied := func(err error) {
		t.Helper()
		requireStatus(t, err, codes.PermissionDenied, outcomeUnspecified, "node 2 cannot act as node 3")
	}
	denied(hello(3))
	header, err := proto.Marshal(&pb.Message{Type: pb.MsgVote.Enum(), From: new(uint64(3)), To: new(uint64(1)), Term: new(uint64(9))})
	require.NoError(t, err)
	frame := &transportv1.Frame{From: 3, To: 1, Epoch: 1, Header: header}
	_, err = peer.Send(ctx, frame)
	denied(err)
	channel, err := peer.Channel(ctx)
	require.NoError(t, err)
	_ = channel.Send(frame) // Recv says why it fails
	_, err = channel.Recv()
	denied(err)
	snapshot, err := peer.Snapshot(ctx)
	require.NoError(t, err)
	_ = snapshot.Send(&transportv1.SnapshotFrame{Offer: &transportv1.SnapshotOffer{From: 3, To: 1, Epoch: 1, Message: header}})
	_, err = snapshot.Recv()
	denied(err)
	for _, outsider := range []auth.Identity{adminIdentity, clientIdentity, anonymousIdentity} {
		_, err := transportv1.NewRaftTransportClient(dialAs(t, dir, outsider, victim.PeerAddr())).Hello(ctx, &transportv1.HelloRequest{})
		requireStatus(t, err, codes.Unavailable, outcomeUnspecified, "tls: ")
	}
}

// A node is no server for another one, wherever the membership says that it is.
func TestCertificateMustMatchDialedNode(t *testing.T) {
	dir := t.TempDir()
	secure := withTLS(t, dir)
	impostor := startNode(t, 3, secure)
	members := startCluster(t, 1, secure)
	ctx := testutil.Context(t)
	_, err := members[0].cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: impostor.Addr()})
	requireStatus(t, err, codes.FailedPrecondition, notApplied, "the certificate belongs to node 3, not to node 2")
	second := startNode(t, 2, func(o *Options) {
		secure(o)
		o.Config.AdvertisePeer = impostor.PeerAddr()
	})
	_, err = members[0].cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: second.Addr()})
	require.NoError(t, err)
	testutil.Eventually(t, "the leader refuses the peer port", func() bool {
		stats := members[0].transport.PeerStats()
		return len(stats) == 1 && strings.Contains(stats[0].Problem, "the certificate belongs to node 3, not to node 2")
	})
}

// Methods that clients may call without being administrators. Whoever adds one to a service
// decides here.
var publicMethods = []string{
	"/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/List", "/grpc.health.v1.Health/Watch",
	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
	"/raftlab.cluster.v1.Cluster/Describe", "/raftlab.cluster.v1.Cluster/Status",
	"/raftlab.kv.v1.KV/Batch", "/raftlab.kv.v1.KV/CloseSession", "/raftlab.kv.v1.KV/CompareAndSwap", "/raftlab.kv.v1.KV/Delete",
	"/raftlab.kv.v1.KV/Get", "/raftlab.kv.v1.KV/RenewSession", "/raftlab.kv.v1.KV/OpenSession", "/raftlab.kv.v1.KV/Put",
	"/raftlab.kv.v1.KV/Scan", "/raftlab.kv.v1.KV/Stream",
}

// Every method is refused to clients but for the list, by gRPC and by HTTP alike.
func TestAdministrationNeedsAnAdministrator(t *testing.T) {
	dir := t.TempDir()
	secure := withTLS(t, dir)
	m := startNode(t, 1, func(o *Options) {
		secure(o)
		o.Config.HTTPAddr, o.Config.ClientAuth = "127.0.0.1:0", clientAuthOff
	})
	ctx := testutil.Context(t)
	for _, caller := range []auth.Identity{clientIdentity, anonymousIdentity} {
		conn, httpClient := dialAs(t, dir, caller, m.Addr()), newHTTPSClient(issueCertificate(t, dir, caller))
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
				byHTTP := post(ctx, t, httpClient, "https://"+m.HTTPAddr()+path)
				denied := status.Code(err) == codes.PermissionDenied
				assert.Equal(t, denied, byHTTP == http.StatusForbidden, "%s %s: %v by gRPC, status %d by HTTP", caller, path, err, byHTTP)
				if denied {
					assert.ErrorContains(t, err, caller.String()+" may not call "+path)
				} else {
					open = append(open, path)
				}
			}
		}
		slices.Sort(open)
		assert.Equal(t, publicMethods, open, "what %s may call", caller)
	}
	_, err := m.cluster.Init(ctx, &clusterv1.InitRequest{})
	assert.NoError(t, err, "an administrator")
	_, err = kvv1.NewKVClient(dialAs(t, dir, anonymousIdentity, m.Addr())).Put(ctx, &kvv1.PutRequest{Key: []byte("k")})
	assert.NoError(t, err, "a put without a certificate")
	// A node tells its new addresses, and no other's.
	second := clusterv1.NewClusterClient(dialAs(t, dir, nodeIdentity(2), m.Addr()))
	for id, want := range map[uint64]codes.Code{2: codes.FailedPrecondition, 3: codes.PermissionDenied} {
		_, err := second.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: id, Address: "127.0.0.1:1"})
		requireStatus(t, err, want, notApplied, "")
	}
}

func newHTTPSClient(c *auth.Certificate) *http.Client {
	return &http.Client{Transport: &http.Transport{TLSClientConfig: c.ClientTLSConfig(0), DisableKeepAlives: true}}
}

// post returns the status of the answer; 0 without one.
func post(ctx context.Context, t *testing.T, c *http.Client, url string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("{}"))
	require.NoError(t, err)
	resp, err := c.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close() //nolint:errcheck // read to its end
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

// The debug port may leave loopback: metrics are for clients, the rest for administrators.
func TestDebugPortWithTLS(t *testing.T) {
	dir := t.TempDir()
	secure := withTLS(t, dir)
	m := startNode(t, 1, func(o *Options) {
		secure(o)
		o.Config.DebugAddr, o.Config.ClientAuth = "0.0.0.0:0", clientAuthOff
	})
	ctx := testutil.Context(t)
	addr := strings.Replace(m.DebugAddr(), "[::]", "127.0.0.1", 1)
	for _, test := range []struct {
		caller         auth.Identity
		metrics, pprof int
		lab            codes.Code
	}{
		{anonymousIdentity, 0, 0, codes.Unavailable},
		{clientIdentity, http.StatusOK, http.StatusForbidden, codes.PermissionDenied},
		{adminIdentity, http.StatusOK, http.StatusOK, codes.OK},
	} {
		httpClient := newHTTPSClient(issueCertificate(t, dir, test.caller))
		metrics, pprof := post(ctx, t, httpClient, "https://"+addr+"/metrics"), post(ctx, t, httpClient, "https://"+addr+"/debug/pprof/cmdline")
		_, err := labv1.NewLabClient(dialAs(t, dir, test.caller, addr)).Usage(ctx, &labv1.UsageRequest{})
		assert.Equal(t, []any{test.metrics, test.pprof, test.lab}, []any{metrics, pprof, status.Code(err)}, "metrics, pprof and Lab for %s", test.caller)
	}
}

func TestCertificateOfAnotherNode(t *testing.T) {
	o := Options{Config: testConfig(2)}
	withTLS(t, t.TempDir())(&o)
	o.Config.ID = 3
	if _, err := New(o); err == nil || !strings.Contains(err.Error(), "is of node 2, not of node 3 (raftlab:node/3)") {
		t.Errorf("node 3 starts with the certificate of node 2: %v", err)
	}
}

// Certificates are renewed while clients write, on old connections and on new ones.
func TestRenewalUnderLoad(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	members := startCluster(t, 2, withTLS(t, dir))
	leader, _ := waitForLeader(t, members)
	ctx := testutil.Context(t)
	var over atomic.Bool
	ended := make(chan int)
	put := func(kv kvv1.KVClient) {
		if _, err := kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k")}); err != nil {
			t.Errorf("a put while certificates change: %v", err)
			over.Store(true)
		}
	}
	go func() {
		n := 0
		for ; !over.Load(); n++ {
			put(leader.kv)
		}
		ended <- n
	}()
	serial := func() string {
		conn, err := (&tls.Dialer{Config: issueCertificate(t, dir, clientIdentity).ClientTLSConfig(leader.ID())}).DialContext(ctx, "tcp", leader.Addr())
		require.NoError(t, err)
		defer conn.Close() //nolint:errcheck // it has done its work
		return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	old := serial()
	for _, m := range members {
		issueCertificate(t, dir, nodeIdentity(m.ID()))
	}
	testutil.Eventually(t, "the node shows its new certificate", func() bool {
		put(kvv1.NewKVClient(dialAs(t, dir, clientIdentity, leader.Addr())))
		return serial() != old
	})
	over.Store(true)
	assert.NotEqual(t, 0, <-ended, "nothing was written meanwhile")
}

// Whoever speaks no TLS, or another node's, gets nothing from a port with it.
func TestPlaintextOnTLSPort(t *testing.T) {
	m := startNode(t, 1, withTLS(t, t.TempDir()))
	for _, addr := range []string{m.Addr(), m.PeerAddr()} {
		conn := testutil.Connect(t, addr)
		_, err := io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
		require.NoError(t, err)
		if response, _ := io.ReadAll(conn); len(response) > 7 { // an alert, at most
			t.Errorf("%s answers %q", addr, response)
		}
	}
}
