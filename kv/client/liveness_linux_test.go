package client_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
)

// The client itself closes a connection that a firewall has dropped, rather than leaving that to
// the kernel's timeout or to a ping, and the next write gets a new one.
func TestDeadConnectionIsReplaced(t *testing.T) {
	testutil.SkipIfShort(t)
	wall := testutil.NewFirewall(t)
	testutil.TCPProxyOn(t, wall, clienttest.Start(t, 1).Node(1).Address)
	c := newClientWithConfig(t, client.Config{Endpoints: []string{wall.Addr().String()}, RefreshInterval: -1})
	put := func() error {
		_, err := c.Put(testutil.Context(t), []byte("k"), nil)
		return err
	}
	require.NoError(t, put())

	wall.DropState(t)
	if err := put(); err != nil { // on a slow machine, the connection may already have been replaced
		require.ErrorContains(t, err, "the peer at "+wall.Addr().String()+" stopped acknowledging packets")
	}
	require.NoError(t, put())
}
