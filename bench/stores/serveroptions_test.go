package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/bench/stores/internal/options"
	"raftlab/bench/target"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// writeScript writes a shell script that stands in for an older version of a server.
func writeScript(t *testing.T, name, body string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\n"+body), 0o700))
	return path
}

// The script accepts only the configuration keys of nats-server 2.9.
func TestOldNATS(t *testing.T) {
	bin := "nats-bin=" + writeScript(t, "nats-server", fmt.Sprintf(`
[ "$1" = --version ] && { echo "nats-server: v2.9.10"; exit; }
for field in pool_size compression no_fast_producer_stall sync_interval; do
	grep -q "$field:" "$2" && { echo "nats-server: $2:1:1: unknown field \"$field\"" >&2; exit 1; }
done
exec %s "$@"
`, builtProgram(t, "nats-server")))
	defaults := newSettings[natsSettings](t)

	servers, err := startSystem(t, nats{}, target.Cluster{Nodes: 3, Settings: newSettings[natsSettings](t, bin)}, defaults)
	require.NoError(t, err)
	assert.ElementsMatch(t, []string{"route-pool", "route-compression", "no-fast-producer-stall"}, servers.Unsupported)

	largePool := target.Cluster{Nodes: 3, Settings: newSettings[natsSettings](t, bin, "route-pool=8")}
	_, err = startSystem(t, nats{}, largePool, defaults)
	assertPermanent(t, err, "nats-server v2.9.10 lacks cluster.pool_size")
	durable := target.Cluster{Nodes: 3, Durable: true, Settings: newSettings[natsSettings](t, bin)}
	_, err = startSystem(t, nats{}, durable, defaults)
	assertPermanent(t, err, "lacks jetstream.sync_interval")
}

// Each system starts with a single node, supports all of its settings, and rejects an oversized
// value with a permanent error.
func TestSingleNode(t *testing.T) {
	for i, r := range []store{nats{}, library("hashicorp"), library("dragonboat")} {
		s := systems()[i]
		t.Run(s.Name, func(t *testing.T) {
			servers, err := startSystem(t, r, target.Cluster{Nodes: 1, Settings: s.Settings}, s.Settings)
			require.NoError(t, err)
			assert.Empty(t, servers.Unsupported)
			client := mustConnect(t, r, target.Connection{Endpoints: servers.Endpoints, Settings: s.Settings, Conns: 2})
			assertPermanent(t, client.Put(t.Context(), []byte("key"), make([]byte, 5<<20)), "a value of 5MiB exceeds")
		})
	}
}

// countingListener counts the connections that it accepts.
type countingListener struct {
	net.Listener
	accepted atomic.Int64
}

func (l *countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.accepted.Add(1)
	}
	return conn, err
}

type emptyStore struct{ kvv1.UnimplementedKVServer }

func (emptyStore) Get(context.Context, *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	return &kvv1.GetResponse{}, nil
}

func TestConnPool(t *testing.T) {
	server := grpc.NewServer()
	kvv1.RegisterKVServer(server, emptyStore{})
	defer server.Stop()
	var listeners []*countingListener
	var endpoints []string
	for range 2 {
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(t, err)
		counting := &countingListener{Listener: l}
		listeners = append(listeners, counting)
		endpoints = append(endpoints, l.Addr().String())
		go func() { _ = server.Serve(counting) }() // until Stop
	}
	c, err := newConnPool(endpoints, 4)
	require.NoError(t, err)
	defer func() { assert.NoError(t, c.Close()) }()
	get := func(conn *grpc.ClientConn) error {
		_, err := kvv1.NewKVClient(conn).Get(t.Context(), &kvv1.GetRequest{})
		return err
	}
	for range 8 {
		require.NoError(t, c.callWithFailover(get))
	}
	assert.EqualValues(t, 4, listeners[0].accepted.Load())
	assert.Zero(t, listeners[1].accepted.Load())
}

// raftnode tunes its garbage collector unless GOGC is set, so even Go's default of 100 must be passed.
func TestLibrariesGetGOGCOnlyIfItIsSet(t *testing.T) {
	t.Run("hashicorp", testGOGC[options.Hashicorp])
	t.Run("dragonboat", testGOGC[options.Dragonboat])
}

func testGOGC[Settings any](t *testing.T) {
	d := deployment{settings: newSettings[Settings](t), defaults: newSettings[Settings](t)}
	assert.Empty(t, d.environment())
	d.settings = newSettings[Settings](t, "gogc=100")
	assert.Equal(t, []string{"GOGC=100"}, d.environment())
}
