package etcdtest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/internal/testutil"
	"raftlab/transport/auth"
)

func TestPassword(t *testing.T) {
	e := newEtcd(t)
	address := e.startExternal(t, "http")
	administer(t, address, `UserAdd {"name": "root", "value": "`+secret+`"}`)
	administer(t, address, `UserAdd {"name": "guest", "value": "`+secret+`"}`)
	administer(t, address, `RoleAdd {"name": "root"}`)
	administer(t, address, `UserGrantRole {"name": "root", "value": "root"}`)
	passwordFile := "password-file=" + writeFile(t, secret+"\n", 0o600)
	root := external(e.settings(t, "user=root", passwordFile), address)
	early := e.connect(t, root) // like etcdctl, it works without a token while auth is disabled
	administer(t, address, "AuthEnable")
	require.NoError(t, early.Put(t.Context(), []byte("key"), nil))

	anonymous := external(e.Settings, address)
	e.assertRejected(t, anonymous, "ETCDCTL_USER")
	e.assertRejected(t, external(e.settings(t, "user=root"), address), "must be set together")
	e.assertRejected(t, external(e.settings(t, "user=guest", passwordFile), address), "grant-permission")

	t.Run("concurrent calls renew a rejected token", func(t *testing.T) {
		client := e.connect(t, root)
		administer(t, address, `UserChangePassword {"name": "root", "value": "`+secret+`"}`) // revokes the tokens
		var calls sync.WaitGroup
		for range 16 {
			calls.Go(func() { assert.NoError(t, client.Put(t.Context(), []byte("key"), nil)) })
		}
		calls.Wait()
	})
	t.Run("files", func(t *testing.T) {
		assertSecretNotLeaked(t, true, "--endpoints", address, "--set=user=root", "--set", passwordFile)
	})
	t.Run("variables", func(t *testing.T) {
		t.Setenv("ETCDCTL_USER", "root:"+secret)
		assertSecretNotLeaked(t, true, "--endpoints", "http://"+address)
		t.Setenv("ETCDCTL_USER", "root")
		t.Setenv("ETCDCTL_PASSWORD", secret)
		e.connect(t, anonymous)
		t.Setenv("ETCDCTL_PASSWORD", secret+"-wrong")
		e.assertRejected(t, anonymous, "rejected the user or the password")
		assertSecretNotLeaked(t, false, "--endpoints", address)
	})
	t.Run("on the command line", func(t *testing.T) {
		assertSecretNotLeaked(t, false, "--endpoints", "http://root:"+secret+"@"+address)
		assertSecretNotLeaked(t, false, "--endpoints", address, "--set=user=root:"+secret)
		assertSecretNotLeaked(t, false, "--endpoints", address, "--set=password-file="+secret)
		assertSecretNotLeaked(t, false, "--endpoints", address, "--set=password="+secret)
	})
}

func TestTLS(t *testing.T) {
	e := newEtcd(t)
	ca, err := auth.OpenCA(t.TempDir())
	require.NoError(t, err)
	server, err := ca.Issue(auth.Identity{NodeID: 1, Name: "server"}, []string{"127.0.0.1"}, time.Hour)
	require.NoError(t, err)
	client, err := ca.Issue(auth.Identity{Name: "client"}, nil, time.Hour)
	require.NoError(t, err)
	address := e.startExternal(t, "https", "--cert-file", server.Cert, "--key-file", server.Key,
		"--client-cert-auth", "--trusted-ca-file", server.CA)

	files := e.settings(t, "cacert="+client.CA, "cert="+client.Cert, "key="+client.Key)
	e.eventuallyNotes(t, "^$", always(external(files, address)))
	e.assertRejected(t, external(files, "http://"+address), "use https://")
	e.assertRejected(t, external(e.Settings, "https://"+address), "ETCDCTL_CACERT")
	_, err = e.Connect(t.Context(), external(e.Settings, address))
	require.ErrorContains(t, err, "https:// if it uses TLS")

	t.Setenv("ETCDCTL_CACERT", client.CA)
	t.Setenv("ETCDCTL_CERT", client.Cert)
	t.Setenv("ETCDCTL_KEY", client.Key)
	e.connect(t, external(e.Settings, "https://"+address))
	_, err = e.start(t, target.Cluster{Nodes: 1, Settings: e.Settings})
	require.NoError(t, err, "the variables are not meant for servers that a run starts")
}

func TestEndpoints(t *testing.T) {
	e := newEtcd(t)
	t.Parallel()
	servers, err := e.start(t, target.Cluster{Nodes: 3, Settings: e.Settings})
	require.NoError(t, err)
	// afterLeader returns the leader for an offset of 0, and otherwise a follower.
	afterLeader := func(ctx context.Context, offset int) string {
		leader, err := servers.Leader(ctx)
		assert.NoError(t, err)
		return servers.Endpoints[(leader+2+offset)%3]
	}

	t.Run("the leader is preferred, and a dead endpoint is skipped", func(t *testing.T) {
		e.eventuallyNotes(t, "^$", func(ctx context.Context) target.Connection {
			return external(e.Settings, cluster.FreeAddress(), afterLeader(ctx, 1), afterLeader(ctx, 0))
		})
	})
	t.Run("follower", func(t *testing.T) {
		e.eventuallyNotes(t, `^endpoint \S+ is not the leader`, func(ctx context.Context) target.Connection {
			return external(e.Settings, "http://"+afterLeader(ctx, 1))
		})
	})
	t.Run("grpc-proxy", func(t *testing.T) {
		proxy := cluster.FreeAddress()
		e.startProcess(t, proxy, "grpc-proxy", "start", "--listen-addr", proxy, "--data-dir", t.TempDir(),
			"--endpoints", afterLeader(t.Context(), 0))
		e.eventuallyNotes(t, proxy+" is a proxy", always(external(e.Settings, proxy)))
		client := e.connect(t, external(e.Settings, proxy))
		assertPermanent(t, client.Put(t.Context(), []byte("key"), make([]byte, 1600<<10)), "--max-request-bytes")
	})
	t.Run("load balancer", func(t *testing.T) {
		connection := external(e.Settings, testutil.TCPProxy(t, servers.Endpoints...).Addr)
		_, err := e.Observe(t.Context(), connection)
		require.NoError(t, err)
		_, err = e.Observe(t.Context(), connection)
		require.ErrorContains(t, err, "reaches several members")
		e.eventuallyNotes(t, "is a load balancer", always(connection))
	})
	t.Run("a paused leader is replaced", func(t *testing.T) {
		connection := target.Connection{Endpoints: servers.Endpoints, Settings: e.settings(t, "attempt-timeout=1s")}
		client := e.connect(t, connection)
		leader, err := servers.Leader(t.Context())
		require.NoError(t, err)
		node := cluster.Adopt(nil, servers.Processes, cluster.Store{}).Nodes()[leader-1]
		require.NoError(t, node.Pause())
		eventually(t, func(ctx context.Context) error {
			if next, err := servers.Leader(ctx); err != nil || next == leader {
				return fmt.Errorf("the leader is node %d: %w", next, err)
			}
			return client.Put(ctx, []byte("key"), []byte("value"))
		})
		require.NoError(t, node.Resume())
	})
	t.Run("serializable gets need no quorum", func(t *testing.T) {
		client := e.connect(t, external(e.Settings, servers.Endpoints[0]))
		for _, p := range servers.Processes[1:] {
			require.NoError(t, p.Kill())
		}
		value, _, err := client.(target.StaleGetter).GetStale(t.Context(), []byte("key"))
		require.NoError(t, err)
		assert.Equal(t, "value", string(value))
		assert.Equal(t, "stale", e.Consistency(e.settings(t, "consistency=serializable")))
	})
}

func TestEndpointWithoutMetrics(t *testing.T) {
	e := newEtcd(t)
	t.Parallel()
	const flag = "--listen-client-http-urls"
	help, _ := exec.CommandContext(t.Context(), e.bin, "--help").CombinedOutput() // its exit code varies
	if !strings.Contains(string(help), flag) {
		t.Skip("this version of etcd lacks " + flag)
	}
	address := e.startExternal(t, "http", flag, "http://"+cluster.FreeAddress())
	e.eventuallyNotes(t, `^endpoint \S+ serves no metrics[^\n]*$`, always(external(e.Settings, address)))
}

func TestOperationsAndMetrics(t *testing.T) {
	e := newEtcd(t)
	t.Parallel()
	ctx := t.Context()
	connection := external(e.Settings, e.startExternal(t, "http"))
	connection.Conns = 2
	client := e.connect(t, connection)
	require.NoError(t, e.Check(ctx, connection, []byte("check")))
	for _, key := range []string{"a-1", "a-2", "a-3", "a."} {
		require.NoError(t, client.Put(ctx, []byte(key), nil))
	}
	scan := func(limit int) int {
		count, err := client.(target.Scanner).Scan(ctx, []byte("a"), []byte("b"), limit)
		require.NoError(t, err)
		return count
	}
	assert.Equal(t, 2, scan(2))
	assert.Equal(t, 4, scan(10))
	require.NoError(t, client.(target.PrefixDeleter).DeletePrefix(ctx, []byte("a-")))
	assert.Equal(t, 1, scan(10))
	for key, want := range map[string]bool{"a-1": false, "a.": true} {
		_, found, err := client.Get(ctx, []byte(key))
		require.NoError(t, err)
		assert.Equal(t, want, found, key)
	}

	o, err := e.Observe(ctx, connection)
	require.NoError(t, err)
	assert.True(t, o.IsLeader)
	assert.Positive(t, o.Applied)
	assert.Positive(t, o.Counters["elections_won"])
	require.Len(t, o.Stages, 2)
	assert.Equal(t, "WAL fsync", o.Stages[0].Name)
}

func TestLimits(t *testing.T) {
	e := newEtcd(t)
	t.Parallel()
	large := make([]byte, 2<<20)
	for _, limit := range []string{"1536KiB", "3MiB"} {
		settings := e.settings(t, "max-request-bytes="+limit)
		servers, err := e.start(t, target.Cluster{Nodes: 1, Settings: settings})
		require.NoError(t, err)
		client := e.connect(t, target.Connection{Endpoints: servers.Endpoints, Settings: settings})
		if err := client.Put(t.Context(), []byte("key"), large); limit == "3MiB" {
			require.NoError(t, err)
		} else {
			assertPermanent(t, err, "a value of 2MiB exceeds max-request-bytes=1536KiB")
			assertPermanent(t, err, "--set max-request-bytes=3MiB")
		}
	}

	client := e.connect(t, external(e.Settings, e.startExternal(t, "http", "--quota-backend-bytes=1000000")))
	var space target.Space
	eventually(t, func(ctx context.Context) (err error) {
		space, err = client.(target.SpaceReporter).Space(ctx)
		return err
	})
	assert.EqualValues(t, 1000000, space.Quota)
	assert.Positive(t, space.Used)
	assert.Regexp(t, "etcdctl compact [0-9]+`", space.Advice)
	assertPermanent(t, client.Put(t.Context(), []byte("key"), large[:1<<20]), "etcdctl alarm disarm")
}

// The script accepts only the flags of etcd 3.4, and logs the flags that it is started with.
func TestOldVersion(t *testing.T) {
	e := newEtcd(t)
	log := writeFile(t, "", 0o600)
	bin := "etcd-bin=" + writeFile(t, fmt.Sprintf(`#!/bin/sh
for flag; do
	case $flag in
	--*snapshot-catchup-entries=*|--backend-bbolt-freelist-type=*)
		name=${flag%%%%=*}; echo "flag provided but not defined: ${name#-}" >&2; exit 2;;
	--version) echo "etcd Version: 3.4.23"; exit;;
	esac
done
echo "$@" >%s
exec %s $(echo "$@" | sed 's/--experimental-[^ ]*//')
`, log, e.bin), 0o700)

	servers, err := e.start(t, target.Cluster{Nodes: 1, Settings: e.settings(t, bin)})
	require.NoError(t, err)
	assert.Equal(t, []string{"snapshot-catchup-entries"}, servers.Unsupported)
	flags, err := os.ReadFile(log)
	require.NoError(t, err)
	assert.Contains(t, string(flags), "--snapshot-count=10000 ", "the default of 3.4 is 100000")
	assert.Contains(t, string(flags), "--experimental-backend-bbolt-freelist-type=map ")

	_, err = e.start(t, target.Cluster{Nodes: 1, Settings: e.settings(t, bin, "snapshot-catchup-entries=100")})
	assertPermanent(t, err, "etcd 3.4.23 lacks --snapshot-catchup-entries")
}

func TestRejectedSettingIsExplained(t *testing.T) {
	e := newEtcd(t)
	t.Parallel()
	_, err := e.start(t, target.Cluster{Nodes: 1, Settings: e.settings(t, "heartbeat-interval=1000")})
	require.ErrorContains(t, err, "--election-timeout")
}
