package main

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
)

func TestNATSSettingsReachTheServer(t *testing.T) {
	settings := newSettings[natsSettings](t,
		"route-pool=8", "route-compression=s2_best", "no-fast-producer-stall=true", "max-payload=2MiB")
	for _, durable := range []bool{false, true} {
		d := newDeployment(target.Cluster{Nodes: 3, Durable: durable, Dir: t.TempDir(), Settings: settings})
		flags, err := natsCommandLine(d, 0)
		require.NoError(t, err)
		parsed, err := server.ProcessConfigFile(flags[1])
		require.NoError(t, err)
		assert.Equal(t, 8, parsed.Cluster.PoolSize)
		assert.Equal(t, "s2_best", parsed.Cluster.Compression.Mode)
		assert.True(t, parsed.NoFastProducerStall)
		assert.EqualValues(t, 2<<20, parsed.MaxPayload)
		assert.Equal(t, durable, parsed.SyncAlways)
	}

	_, err := startStore(t, nats, target.Cluster{Nodes: 6, Settings: settings})
	assertPermanent(t, err, "nodes=6 exceeds the 5 replicas")
}

func TestNATSClientConnectsToTheLeaderOfItsBucket(t *testing.T) {
	t.Parallel()
	settings := newSettings[natsSettings](t, "history=7")
	servers, err := startStore(t, nats, target.Cluster{Nodes: 3, Durable: true, Settings: settings})
	require.NoError(t, err)
	require.EventuallyWithT(t, func(c *assert.CollectT) { // the leader may change on a busy machine
		client, err := nats.connect(t.Context(), target.Connection{Endpoints: servers.Endpoints, Conns: 3})
		require.NoError(c, err)
		defer func() { assert.NoError(c, client.Close()) }()
		buckets := client.(*natsClient).buckets.items
		require.Len(c, buckets, 3)

		status, err := buckets[0].kv.Status(t.Context())
		require.NoError(c, err)
		info := status.(*jetstream.KeyValueBucketStatus).StreamInfo()
		assert.EqualValues(c, 7, status.History())
		assert.Equal(c, jetstream.FileStorage, info.Config.Storage)
		for _, b := range buckets {
			assert.Equal(c, info.Cluster.Leader, b.conn.ConnectedServerName())
		}
	}, time.Minute, 50*time.Millisecond)
}

func TestOnlyStaleGetsAreDirect(t *testing.T) {
	t.Parallel()
	assert.Equal(t, "lease", nats.consistency(nats.settings))
	assert.Equal(t, "stale", nats.consistency(newSettings[natsSettings](t, "direct-get=true")))

	_, client := startAndConnect(t, nats, target.Cluster{Nodes: 1, Settings: nats.settings})
	conn := client.(*natsClient).buckets.next().conn
	direct, err := conn.SubscribeSync("$JS.API.DIRECT.GET.>")
	require.NoError(t, err)
	require.NoError(t, conn.Flush())

	mustGet(t, client, "current")
	eventually(t, func(ctx context.Context) error {
		_, _, err := client.(target.StaleGetter).GetStale(ctx, []byte("stale"))
		return err
	})
	first, err := direct.NextMsg(time.Minute)
	require.NoError(t, err)
	assert.Contains(t, first.Subject, bucketSubjects+"stale")
}

func TestFullNATSServerIsExplained(t *testing.T) {
	t.Parallel()
	small := *nats
	small.commandLine = func(d *deployment, i int) ([]string, error) {
		file := d.nodeDir(i) + ".conf"
		config := fmt.Appendf(nil, "listen: %q\njetstream { store_dir: %q, max_memory_store: 2MiB }",
			d.clientAddrs[i], d.nodeDir(i))
		return []string{"-c", file}, os.WriteFile(file, config, 0o600)
	}
	_, client := startAndConnect(t, &small, target.Cluster{Nodes: 1, Settings: nats.settings})
	var err error
	for i := 0; !load.IsPermanent(err) && i < 20; i++ {
		err = client.Put(t.Context(), fmt.Append(nil, i), make([]byte, 512<<10))
	}
	assertPermanent(t, err, "the server's storage is full")
}
