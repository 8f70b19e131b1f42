package node

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// When a firewall drops the connections on which a node forwards, the node replaces them as it does
// peer connections, rather than waiting for pings to fail.
func TestDeadForwardingConnectionsAreReplaced(t *testing.T) {
	testutil.SkipIfShort(t)
	wall := testutil.NewFirewall(t)
	leader := startCluster(t, 1, nil)[0]
	testutil.TCPProxyOn(t, wall, leader.Addr())
	var logged testutil.LogBuffer
	m := addLearner(t, leader, 2, func(o *Options) {
		o.Logger = logged.Logger()
		o.ClientDial = func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", wall.Addr().String())
		}
	})
	ctx := testutil.Context(t)
	require.NoError(t, <-putAsync(ctx, m, false))
	require.NoError(t, <-putAsync(ctx, m, true)) // its stream stays open
	time.Sleep(300 * time.Millisecond)           // let delayed ACKs arrive: the filter doesn't block retransmissions

	wall.DropState(t)
	testutil.Eventually(t, "both connections are closed", func() bool {
		return logged.Count("closing a dead connection") >= 2
	})
	for _, onStream := range []bool{false, true} {
		testutil.Eventually(t, "writes are forwarded again", func() bool { return <-putAsync(ctx, m, onStream) == nil })
	}
}
