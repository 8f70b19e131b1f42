package builtin

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
)

// manyClients makes a server keep only tcpMaxUnacked buffers per connection.
const manyClients = tcpRetainedBytes

func openTCP(t *testing.T, addr string) load.Sender {
	t.Helper()
	c, err := TCP().NewClient(driver.Options{Endpoints: []string{addr}})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, c.Close()) })
	send, err := c.Open(t.Context(), 0)
	require.NoError(t, err)
	return send
}

func startTCP(t *testing.T, nodes, valueSize int) load.Sender {
	t.Helper()
	servers, err := tcpBackend{}.Start(t.Context(), driver.StartConfig{
		Cluster:   cluster.Config{Topology: cluster.InProcess, Nodes: nodes},
		ValueSize: valueSize,
		Clients:   manyClients,
	})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, servers.Close()) })
	return openTCP(t, servers.Endpoints[0])
}

func putOf(value []byte) *load.Op { return &load.Op{Kind: load.Put, Value: value} }

func TestTCPServesPutsAndGets(t *testing.T) {
	const size = 300_000
	for nodes := 1; nodes <= 5; nodes++ {
		send := startTCP(t, nodes, size)
		for i := range byte(5) {
			value := bytes.Repeat([]byte{i}, size)
			require.NoError(t, send(t.Context(), putOf(value)).Err)
			result := send(t.Context(), &load.Op{Kind: load.Get})
			require.NoError(t, result.Err)
			require.True(t, result.Found && bytes.Equal(value, result.Value), "nodes=%d, value %d", nodes, i)
		}
		err := send(t.Context(), putOf([]byte("short"))).Err
		require.ErrorContains(t, err, "a value has 5 bytes, but the server has value-size=300000")
	}
}

func TestTCPAllocatesNoValues(t *testing.T) {
	const size = 1 << 20
	send := startTCP(t, 3, size)
	ops := []*load.Op{putOf(make([]byte, size)), {Kind: load.Get}}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range 20 {
		require.NoError(t, send(t.Context(), ops[i%2]).Err)
	}
	runtime.ReadMemStats(&after)
	assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(size))
}

// scriptedFollower is the follower's end of a connection from the leader.
type scriptedFollower struct{ net.Conn }

func (f scriptedFollower) receive(t *testing.T, want string) {
	t.Helper()
	request := make([]byte, 1+len(want))
	_, err := io.ReadFull(f, request)
	require.NoError(t, err)
	require.Equal(t, string(tcpPut)+want, string(request))
}

func (f scriptedFollower) ack(t *testing.T) {
	t.Helper()
	_, err := f.Write([]byte{tcpPut})
	require.NoError(t, err)
}

// startTCPLeader starts a leader for values of one byte, whose two followers the test plays. The
// function that it returns starts a put in the background.
func startTCPLeader(t *testing.T) (put func(context.Context, string) <-chan error, followers [2]scriptedFollower) {
	t.Helper()
	cfg := TCPConfig{ValueSize: 1, Clients: manyClients}
	accepted := make(chan net.Conn, len(followers))
	for range followers {
		lis, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, lis.Close()) })
		cfg.Followers = append(cfg.Followers, lis.Addr().String())
		go func() {
			if conn, err := lis.Accept(); assert.NoError(t, err) {
				assert.NoError(t, binary.Write(conn, binary.BigEndian, uint64(1)))
				accepted <- conn
			}
		}()
	}
	addr, stop, err := serveInProcess(t.Context(), func(ctx context.Context, lis net.Listener) error {
		return ServeTCP(ctx, lis, cfg)
	})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, stop()) })

	send := openTCP(t, addr)
	for i := range followers {
		followers[i].Conn = <-accepted
		t.Cleanup(func() { _ = followers[i].Close() })
	}
	put = func(ctx context.Context, value string) <-chan error {
		done := make(chan error, 1)
		go func() { done <- send(ctx, putOf([]byte(value))).Err }()
		return done
	}
	return put, followers
}

// One follower completes a majority. The other one gets every value too, and holds the leader up once
// it lacks tcpMaxUnacked of them, so that no buffer is overwritten before it has been sent.
func TestTCPReplicatesToAllFollowers(t *testing.T) {
	put, followers := startTCPLeader(t)
	fast := followers[0]
	slow := followers[1]
	for _, value := range []string{"a", "b"} {
		done := put(t.Context(), value)
		fast.receive(t, value)
		fast.ack(t)
		require.NoError(t, <-done)
	}

	done := put(t.Context(), "c")
	require.NoError(t, fast.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	_, err := fast.Read(make([]byte, 1))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded, "the leader ran ahead of the slow follower")

	for _, value := range []string{"a", "b", "c"} {
		slow.receive(t, value)
		slow.ack(t)
	}
	require.NoError(t, <-done)
}

func TestTCPPutFailsWithoutMajority(t *testing.T) {
	put, followers := startTCPLeader(t)
	done := put(t.Context(), "a")
	for _, f := range followers {
		f.receive(t, "a")
	}
	for _, f := range followers {
		require.NoError(t, f.Close())
	}
	require.Error(t, <-done)
}

func TestTCPPutIsCanceled(t *testing.T) {
	put, followers := startTCPLeader(t)
	ctx, cancel := context.WithCancel(t.Context())
	done := put(ctx, "a")
	followers[0].receive(t, "a")
	cancel()
	require.ErrorIs(t, <-done, context.Canceled)
}

// A canceled operation may leave its response in the connection, so the next one must use another.
func TestTCPClientReconnects(t *testing.T) {
	send := startTCP(t, 3, 1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, send(ctx, putOf([]byte("a"))).Err, context.Canceled)
	require.NoError(t, send(t.Context(), putOf([]byte("b"))).Err)
	assert.Equal(t, "b", string(send(t.Context(), &load.Op{Kind: load.Get}).Value))
}
