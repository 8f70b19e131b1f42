package transport

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// A connection exposes its socket, and so costs nothing, unless the link to its node has faults.
func TestOverLinkFollowsTheFaultsOfItsNode(t *testing.T) {
	const self, peer, nonPeer = 1, 2, 7
	a, _ := startPair(t, Config{})
	socket, err := new(net.Dialer).DialContext(t.Context(), "tcp", testutil.Listen(t).Addr().String())
	require.NoError(t, err)
	conns := map[int]net.Conn{}
	for _, id := range []int{self, peer, nonPeer} {
		conns[id] = a.transport.OverLink(socket, uint64(id))
		t.Cleanup(func() { _ = conns[id].Close() })
	}
	unaffected := func() (ids []int) {
		for id, conn := range conns {
			if _, err := conn.(syscall.Conn).SyscallConn(); err == nil {
				ids = append(ids, id)
			}
		}
		return ids
	}

	assert.ElementsMatch(t, []int{self, peer, nonPeer}, unaffected())
	data := []byte("x")
	assert.Zero(t, testing.AllocsPerRun(1000, func() { _, _ = conns[peer].Write(data) }))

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
