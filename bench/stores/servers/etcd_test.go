package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"raftlab/bench/target"
)

func httpGet(ctx context.Context, t require.TestingT, addr, path string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, http.NoBody)
	require.NoError(t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer func() { assert.NoError(t, response.Body.Close()) }()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return string(body)
}

// etcd rejects unknown flags, so those on the command line of a running server are in effect.
func TestEtcdSettingsReachTheServer(t *testing.T) {
	t.Parallel()
	flags := []string{
		"snapshot-count=123", "snapshot-catchup-entries=45", "heartbeat-interval=20", "election-timeout=300",
		"backend-batch-interval=7ms", "backend-batch-limit=89", "backend-bbolt-freelist-type=array",
		"max-concurrent-streams=16",
	}
	settings := newSettings[etcdSettings](t, append(flags, "max-request-bytes=6MiB", "gogc=321", "gomaxprocs=5")...)
	servers, client := startAndConnect(t, etcd, target.Cluster{Nodes: 1, Settings: settings})

	commandLine := strings.Split(httpGet(t.Context(), t, servers.PprofAddrs[0], "/debug/pprof/cmdline"), "\x00")
	for _, flag := range flags {
		assert.Contains(t, commandLine, "--"+flag)
	}
	assert.Subset(t, strings.Split(httpGet(t.Context(), t, servers.Endpoints[0], "/metrics"), "\n"), []string{
		"go_gc_gogc_percent 321", "go_sched_gomaxprocs_threads 5", "etcd_server_quota_backend_bytes 8.589934592e+09",
	})

	// This also exceeds the default limits of etcd's client and of grpc-go.
	const size = 5 << 20
	mustPut(t, client, "key", strings.Repeat("v", size))
	value, _ := mustGet(t, client, "key")
	assert.Len(t, value, size)
}

func TestEtcdCallsFsyncOnlyIfDurable(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{false, true} {
		servers, client := startAndConnect(t, etcd, target.Cluster{Nodes: 1, Durable: durable, Settings: etcd.settings})
		fsyncs := func() (count int) {
			metrics := httpGet(t.Context(), t, servers.Endpoints[0], "/metrics")
			_, rest, _ := strings.Cut(metrics, "\netcd_disk_wal_fsync_duration_seconds_count ")
			_, err := fmt.Sscan(rest, &count)
			require.NoError(t, err)
			return count
		}
		before := fsyncs()
		mustPut(t, client, "key", "value")
		assert.Equal(t, durable, fsyncs() > before)
	}
}

func TestEtcdLeaderIsFound(t *testing.T) {
	t.Parallel()
	servers, err := startStore(t, etcd, target.Cluster{Nodes: 3, Settings: etcd.settings})
	require.NoError(t, err)
	require.EventuallyWithT(t, func(c *assert.CollectT) { // the leader may change on a busy machine
		leader, err := servers.Leader(t.Context())
		require.NoError(c, err)
		assert.Contains(c, httpGet(t.Context(), c, servers.Endpoints[leader-1], "/metrics"), "\netcd_server_is_leader 1")

		followerFirst := []string{servers.Endpoints[leader%3], servers.Endpoints[leader-1]}
		client, err := etcd.connect(t.Context(), target.Connection{Endpoints: followerFirst, Settings: etcd.settings})
		require.NoError(c, err)
		assert.Equal(c, 1, client.(*etcdClient).leader)
		assert.NoError(c, client.Close())
	}, time.Minute, 50*time.Millisecond)
}

func TestOnlySerializableGetsNeedNoQuorum(t *testing.T) {
	t.Parallel()
	assert.Equal(t, "linearizable", etcd.consistency(etcd.settings))
	assert.Equal(t, "stale", etcd.consistency(newSettings[etcdSettings](t, "consistency=serializable")))

	servers, client := startAndConnect(t, etcd, target.Cluster{Nodes: 2, Settings: etcd.settings})
	mustPut(t, client, "key", "value")
	require.NoError(t, servers.Processes[1-client.(*etcdClient).leader].Kill())
	var value []byte
	eventually(t, func(ctx context.Context) (err error) { // every other get goes to the dead member
		value, _, err = client.(target.StaleGetter).GetStale(ctx, []byte("key"))
		return err
	})
	assert.Equal(t, "value", string(value))

	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	_, _, err := client.Get(ctx, []byte("key"))
	require.Error(t, err)
}

func TestSerializableGetsGoToAllMembers(t *testing.T) {
	var follower, leader fakeNode
	client := connectToFakes(t, etcd, &follower, &leader).(target.StaleGetter)
	for range 4 {
		_, _, err := client.GetStale(t.Context(), []byte("key"))
		require.NoError(t, err)
	}
	assert.Equal(t, []int{1, 1}, follower.callsPerConn())
	assert.Equal(t, []int{1, 1}, leader.callsPerConn())
}

func TestEtcdLimits(t *testing.T) {
	t.Parallel()
	_, client := startAndConnect(t, etcd, target.Cluster{Nodes: 1, Settings: etcd.settings})
	// etcd itself rejects the first value, and its gRPC server the second.
	assertPermanent(t, client.Put(t.Context(), []byte("key"), make([]byte, 1600<<10)), "--set max-request-bytes=2MiB")
	assertPermanent(t, client.Put(t.Context(), []byte("key"), make([]byte, 2<<20)),
		"a value of 2MiB exceeds max-request-bytes=1536KiB: use smaller values, or add --set max-request-bytes=3MiB")

	full := connectToFakes(t, etcd, &fakeNode{err: rpctypes.ErrGRPCNoSpace})
	assertPermanent(t, full.Put(t.Context(), []byte("key"), nil), "has reached its quota of 8GiB")
}

func TestRejectedSettingIsExplained(t *testing.T) {
	t.Parallel()
	settings := newSettings[etcdSettings](t, "heartbeat-interval=1000")
	_, err := startStore(t, etcd, target.Cluster{Nodes: 1, Settings: settings})
	require.ErrorContains(t, err, "--election-timeout")
}

// The script stands in for an old version, which must not run without one of the settings.
func TestOtherBuildOfEtcd(t *testing.T) {
	const script = `#!/bin/sh
[ "$1" = --version ] && { echo "etcd Version: 3.4.23"; exit; }
echo "flag provided but not defined: -snapshot-catchup-entries" >&2
exit 2
`
	bin := filepath.Join(t.TempDir(), "etcd")
	require.NoError(t, os.WriteFile(bin, []byte(script), 0o700))
	servers, err := startStore(t, etcd, target.Cluster{Nodes: 1, Settings: newSettings[etcdSettings](t, "etcd-bin="+bin)})
	require.ErrorContains(t, err, "not defined: -snapshot-catchup-entries")
	assert.Equal(t, "3.4.23", servers.Version)
}
