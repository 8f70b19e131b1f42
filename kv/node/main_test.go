package node

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"raftlab/internal/dial"
	"raftlab/transport"
)

func TestMain(m *testing.M) {
	transport.ConfigureGRPC() // as raftkv does
	goleak.VerifyTestMain(m)
}

// dialPort returns a connection to a node's port, which is closed when the test ends.
func dialPort(t *testing.T, address string) *grpc.ClientConn {
	t.Helper()
	conn, err := dial.To(address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}
