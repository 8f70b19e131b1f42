package transport

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/simnet"
)

// A connection writes straight to its socket, and so costs nothing, unless the link to its node
// has faults.
func TestOverLinkFollowsTheFaultsOfItsNode(t *testing.T) {
	const self, peer, nonPeer = 1, 2, 7
	a, _ := startPair(t, Config{})
	socket, _ := net.Pipe()
	require.NoError(t, socket.Close())
	// Only a write that goes straight to the socket fails at once.
	data := []byte("x")
	unaffected := func() (ids []int) {
		for _, id := range []int{self, peer, nonPeer} {
			conn := a.transport.OverLink(socket, uint64(id))
			if _, err := conn.Write(data); err != nil {
				ids = append(ids, id)
			}
			_ = conn.Close()
		}
		return ids
	}

	assert.ElementsMatch(t, []int{self, peer, nonPeer}, unaffected())
	conn := a.transport.OverLink(socket, peer)
	assert.Zero(t, testing.AllocsPerRun(1000, func() { _, _ = conn.Write(data) }))

	require.NoError(t, a.transport.SetFaults([]uint64{peer}, Faults{Bandwidth: 1}))
	assert.ElementsMatch(t, []int{self, nonPeer}, unaffected())
	require.NoError(t, a.transport.SetFaults(nil, Faults{Partition: true}))
	assert.ElementsMatch(t, []int{self}, unaffected())
	require.NoError(t, a.transport.SetFaults([]uint64{nonPeer}, Faults{}))
	assert.ElementsMatch(t, []int{self, nonPeer}, unaffected())
	require.NoError(t, a.transport.SetFaults([]uint64{nonPeer}, Faults{Partition: true}))
	require.NoError(t, a.transport.SetFaults(nil, Faults{}))
	assert.ElementsMatch(t, []int{self, peer, nonPeer}, unaffected())
}

// A client that claims to be a node, and does not read, cannot make the link buffer all its responses.
func TestOverLinkBoundsTheBytesInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a := startWatchingPair(t)
		require.NoError(t, a.transport.SetFaults(nil, Faults{Partition: true}))
		near, far := net.Pipe()
		conn := a.transport.OverLink(near, 7)
		defer func() { _ = conn.Close() }()
		written := make(chan error, 1)
		go func() {
			_, err := conn.Write(make([]byte, maxOverLinkBytes+1))
			written <- err
		}()
		synctest.Wait()
		require.Empty(t, written)

		require.NoError(t, a.transport.SetFaults(nil, Faults{}))
		_, err := io.CopyN(io.Discard, far, maxOverLinkBytes+1)
		require.NoError(t, err)
		assert.NoError(t, <-written)
	})
}

func TestSetFaultsChecksTheIDs(t *testing.T) {
	a, _ := startPair(t, Config{})
	set := func(ids ...uint64) error { return a.transport.SetFaults(ids, Faults{}) }
	assert.EqualError(t, set(2, 1), "node 1 cannot be a peer of node 1")
	assert.Error(t, set(0))
	for i := range uint64(maxNamedLinks) {
		require.NoError(t, set(10+i))
	}
	assert.ErrorContains(t, set(3), "the maximum is 1024")
	assert.NoError(t, set(10))
	require.NoError(t, set())
	assert.NoError(t, set(3))
}

// A node that is killed in the process of others only closes its transport and its connections.
func TestBytesInFlightOutliveTheConnectionButNotTheTransport(t *testing.T) {
	for name, wrap := range map[string]func(*Transport, net.Conn) net.Conn{
		"link":      func(tr *Transport, c net.Conn) net.Conn { return tr.OverLink(c, 2) },
		"interface": func(tr *Transport, c net.Conn) net.Conn { return tr.OverNIC(c, false) },
		"peer": func(tr *Transport, c net.Conn) net.Conn {
			conn, _, err := (*tr.peers.Load())[2].credentials().ClientHandshake(context.Background(), "b", c)
			require.NoError(t, err)
			return conn
		},
	} {
		for isKilled, want := range map[bool]string{false: "x", true: ""} {
			synctest.Test(t, func(t *testing.T) {
				network := simnet.New(1)
				t.Cleanup(func() { time.Sleep(time.Minute) })
				cfg := Config{NICBandwidth: 10_000, Dial: network.Dialer("a")}
				tr := startServerOn(t, newFakeNode(1), cfg, network.Listen("a:2")).transport
				tr.SetPeers([]Peer{{ID: 2, Address: "b:2"}})
				near, far := net.Pipe()
				conn := wrap(tr, near)
				_, err := conn.Write([]byte("x"))
				require.NoError(t, err)
				require.NoError(t, conn.Close())
				if isKilled {
					tr.Close()
				}
				got, err := io.ReadAll(far)
				require.NoError(t, err)
				assert.Equal(t, want, string(got), name)
			})
		}
	}
}
