package transport

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/test/bufconn"

	"raftlab/internal/dial"
)

// A connection that grpc-go has yet to report as ready is not lost. Otherwise a lane could drop its
// queue and report a healthy peer right after the handshake.
func TestWaitForDisconnectWhileConnecting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lis := bufconn.Listen(1 << 16)
		server := grpc.NewServer()
		defer server.Stop()
		conn, err := dial.To("peer", grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return lis.DialContext(ctx)
		}))
		require.NoError(t, err)
		defer conn.Close() //nolint:errcheck // fails only if it is called twice
		conn.Connect()
		synctest.Wait()
		require.Equal(t, connectivity.Connecting, conn.GetState())

		lost := make(chan bool, 1)
		go func() { lost <- waitForDisconnect(t.Context(), conn) }()
		synctest.Wait()
		go server.Serve(lis) //nolint:errcheck // ends with the server
		synctest.Wait()
		require.Equal(t, connectivity.Ready, conn.GetState())
		require.Empty(t, lost, "a healthy connection was reported as lost")

		server.Stop()
		assert.True(t, <-lost)
	})
}
