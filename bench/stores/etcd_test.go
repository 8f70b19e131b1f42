package main

import (
	"context"
	"errors"
	"log"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/internal/h2"
	"raftlab/internal/testutil"
)

func TestEtcdPassword(t *testing.T) {
	address := startEtcd(t, "http")
	conn := h2.NewClient(address, nil)
	defer func() { assert.NoError(t, conn.Close()) }()
	admin := etcdserverpb.NewAuthClient(conn)
	ctx := t.Context()
	eventually(t, func(ctx context.Context) error {
		_, err := admin.UserAdd(ctx, &etcdserverpb.AuthUserAddRequest{Name: "root", Password: secret})
		return err
	})
	_, guestErr := admin.UserAdd(ctx, &etcdserverpb.AuthUserAddRequest{Name: "guest", Password: secret})
	_, roleErr := admin.RoleAdd(ctx, &etcdserverpb.AuthRoleAddRequest{Name: "root"})
	_, grantErr := admin.UserGrantRole(ctx, &etcdserverpb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	require.NoError(t, errors.Join(guestErr, roleErr, grantErr))
	passwordFile := "password-file=" + writeFile(t, secret+"\n")
	root := externalConnection(newSettings[etcdSettings](t, "user=root", passwordFile), address)
	early := mustConnect(t, etcd{}, root) // like etcdctl, it works without a token while auth is disabled
	_, err := admin.AuthEnable(ctx, &etcdserverpb.AuthEnableRequest{})
	require.NoError(t, err)
	require.NoError(t, early.Put(ctx, []byte("key"), nil))

	anonymous := externalConnection(newSettings[etcdSettings](t), address)
	assertRejected(t, etcd{}, anonymous, "ETCDCTL_USER")
	noPassword := externalConnection(newSettings[etcdSettings](t, "user=root"), address)
	assertRejected(t, etcd{}, noPassword, "must be set together")
	guest := externalConnection(newSettings[etcdSettings](t, "user=guest", passwordFile), address)
	assertRejected(t, etcd{}, guest, "grant-permission")

	t.Run("concurrent calls renew a rejected token once", func(t *testing.T) {
		client := mustConnect(t, etcd{}, root).(*etcdClient)
		before := client.pool.Load()
		// Setting a password revokes the user's tokens.
		_, err := etcdserverpb.NewAuthClient(before.get(0)).UserChangePassword(ctx,
			&etcdserverpb.AuthUserChangePasswordRequest{Name: "root", Password: secret})
		require.NoError(t, err)
		var calls sync.WaitGroup
		for range 16 {
			calls.Go(func() { assert.NoError(t, client.Put(ctx, []byte("key"), nil)) })
		}
		calls.Wait()
		assert.NotSame(t, before, client.pool.Load())
	})
	t.Run("files", func(t *testing.T) {
		assertSecretNotLeaked(t, true, "--set=target=etcd", "--endpoints", address, "--set=user=root", "--set", passwordFile)
	})
	t.Run("variables", func(t *testing.T) {
		t.Setenv("ETCDCTL_USER", "root:"+secret)
		assertSecretNotLeaked(t, true, "--set=target=etcd", "--endpoints", "http://"+address)
		t.Setenv("ETCDCTL_USER", "root")
		t.Setenv("ETCDCTL_PASSWORD", secret)
		mustConnect(t, etcd{}, anonymous)
		t.Setenv("ETCDCTL_PASSWORD", secret+"-wrong")
		assertRejected(t, etcd{}, anonymous, "rejected the user or the password")
		assertSecretNotLeaked(t, false, "--set=target=etcd", "--endpoints", address)
	})
	t.Run("on the command line", func(t *testing.T) {
		assertSecretNotLeaked(t, false, "--set=target=etcd", "--endpoints", "http://root:"+secret+"@"+address)
		assertSecretNotLeaked(t, false, "--set=target=etcd", "--endpoints", address, "--set=user=root:"+secret)
		assertSecretNotLeaked(t, false, "--set=target=etcd", "--endpoints", address, "--set=password-file="+secret)
		assertSecretNotLeaked(t, false, "--set=target=etcd", "--endpoints", address, "--set=password="+secret)
	})
}

func TestEtcdTLS(t *testing.T) {
	server, client := issueCertificates(t)
	address := startEtcd(t, "https", "--cert-file", server.Cert, "--key-file", server.Key,
		"--client-cert-auth", "--trusted-ca-file", server.CA)
	files := newSettings[etcdSettings](t, "cacert="+client.CA, "cert="+client.Cert, "key="+client.Key)
	assert.Empty(t, joinedNotes(mustConnect(t, etcd{}, externalConnection(files, address))))
	assertRejected(t, etcd{}, externalConnection(files, "http://"+address), "use https://")

	defaults := newSettings[etcdSettings](t)
	assertRejected(t, etcd{}, externalConnection(defaults, "https://"+address), "cacert")
	_, err := etcd{}.connect(t.Context(), externalConnection(defaults, address))
	require.ErrorContains(t, err, "https:// if it uses TLS")
	t.Setenv("ETCDCTL_CACERT", client.CA)
	t.Setenv("ETCDCTL_CERT", client.Cert)
	t.Setenv("ETCDCTL_KEY", client.Key)
	mustConnect(t, etcd{}, externalConnection(defaults, "https://"+address))

	_, err = startSystem(t, etcd{}, target.Cluster{Nodes: 1, Settings: defaults}, defaults)
	require.NoError(t, err, "the variables are not meant for servers that a run starts")
}

func TestEtcdEndpoints(t *testing.T) {
	defaults := newSettings[etcdSettings](t)
	servers, err := startSystem(t, etcd{}, target.Cluster{Nodes: 3, Settings: defaults}, defaults)
	require.NoError(t, err)
	leader, err := servers.Leader(t.Context())
	require.NoError(t, err)
	followers := slices.Delete(slices.Clone(servers.Endpoints), leader-1, leader)

	t.Run("the leader is preferred, and a dead endpoint is skipped", func(t *testing.T) {
		connection := externalConnection(defaults, cluster.FreeAddress(), followers[0], servers.Endpoints[leader-1])
		client := mustConnect(t, etcd{}, connection)
		assert.Empty(t, joinedNotes(client))
		assert.EqualValues(t, 2, client.(*etcdClient).pool.Load().current.Load())
	})
	t.Run("follower", func(t *testing.T) {
		client := mustConnect(t, etcd{}, externalConnection(defaults, "http://"+followers[0]))
		assert.Contains(t, joinedNotes(client), followers[0]+" is not the leader")
	})
	t.Run("grpc-proxy", func(t *testing.T) {
		proxy := cluster.FreeAddress()
		startServer(t, proxy, "etcd", "grpc-proxy", "start", "--listen-addr", proxy, "--data-dir", t.TempDir(),
			"--endpoints", servers.Endpoints[leader-1])
		client := mustConnect(t, etcd{}, externalConnection(defaults, proxy))
		assert.Contains(t, joinedNotes(client), proxy+" is a proxy")
		assertPermanent(t, client.Put(t.Context(), []byte("key"), make([]byte, 1600<<10)), "--max-request-bytes")
	})
	t.Run("load balancer", func(t *testing.T) {
		connection := externalConnection(defaults, testutil.TCPProxy(t, servers.Endpoints...).Addr)
		assert.Contains(t, joinedNotes(mustConnect(t, etcd{}, connection)), "is a load balancer")
		var observer etcdObserver
		_, err := observer.observe(t.Context(), connection)
		require.NoError(t, err)
		_, err = observer.observe(t.Context(), connection)
		require.ErrorContains(t, err, "reaches several members")
	})
	t.Run("no metrics", func(t *testing.T) {
		address := startEtcd(t, "http", "--listen-client-http-urls", "http://"+cluster.FreeAddress())
		notes := joinedNotes(mustConnect(t, etcd{}, externalConnection(defaults, address)))
		assert.Contains(t, notes, "serves no metrics")
		assert.NotContains(t, notes, "leader")

		// This port sends HTTP/2 settings on each new connection. The delay lets them arrive before
		// the request is sent.
		var logged strings.Builder
		defer log.SetOutput(log.Writer())
		log.SetOutput(&logged)
		delay := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { time.Sleep(100 * time.Millisecond) }}
		_, err := scrapeEtcd(httptrace.WithClientTrace(t.Context(), delay), grpcEndpoint{address: address})
		require.Error(t, err)
		assert.Empty(t, logged.String())
	})
	t.Run("serializable gets need no quorum", func(t *testing.T) {
		client := mustConnect(t, etcd{}, externalConnection(defaults, followers[0]))
		for i, p := range servers.Processes {
			if servers.Endpoints[i] != followers[0] {
				require.NoError(t, p.Kill())
			}
		}
		value, _, err := client.(target.StaleGetter).GetStale(t.Context(), []byte("key"))
		require.NoError(t, err)
		assert.Equal(t, "value", string(value))
	})
}

func TestEtcdLimits(t *testing.T) {
	defaults := newSettings[etcdSettings](t)
	large := make([]byte, 2<<20)
	for _, limit := range []string{"1536KiB", "3MiB"} {
		settings := newSettings[etcdSettings](t, "max-request-bytes="+limit)
		servers, err := startSystem(t, etcd{}, target.Cluster{Nodes: 1, Settings: settings}, defaults)
		require.NoError(t, err)
		client := mustConnect(t, etcd{}, target.Connection{Endpoints: servers.Endpoints, Settings: settings})
		if err := client.Put(t.Context(), []byte("key"), large); limit == "3MiB" {
			require.NoError(t, err)
		} else {
			assertPermanent(t, err, "--set max-request-bytes=3MiB")
		}
	}

	client := mustConnect(t, etcd{}, externalConnection(defaults, startEtcd(t, "http", "--quota-backend-bytes=1000000")))
	space, err := client.(target.SpaceReporter).Space(t.Context())
	require.NoError(t, err)
	assert.EqualValues(t, 1000000, space.Quota)
	assert.Positive(t, space.Used)
	assert.Contains(t, space.Advice, "etcdctl compact 2`")

	// Before etcd 3.6, and for a user who may not call Status, the same numbers come from the metrics.
	withoutQuota := memberStatus{StatusResponse: &etcdserverpb.StatusResponse{}}
	space, err = client.(*etcdClient).memberSpace(t.Context(), withoutQuota)
	require.NoError(t, err)
	assert.EqualValues(t, 1000000, space.Quota)
	assert.Positive(t, space.Used)

	assertPermanent(t, client.Put(t.Context(), []byte("key"), large[:1<<20]), "etcdctl alarm disarm")
}
