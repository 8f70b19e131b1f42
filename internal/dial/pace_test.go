package dial_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"raftlab/internal/dial"
)

// An ordinary retry policy makes gRPC attempt an RPC five times, with a backoff of almost nothing.
func TestAttemptsOfAnRPCLetTimePass(t *testing.T) {
	const policy = `{"methodConfig": [{"name": [{}], "retryPolicy": {"maxAttempts": 5, "backoffMultiplier": 1,
		"initialBackoff": "0.000001s", "maxBackoff": "0.000001s", "retryableStatusCodes": ["UNAVAILABLE"]}}]}`
	synctest.Test(t, func(t *testing.T) {
		listener := bufconn.Listen(1 << 16)
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
			return status.Error(codes.Unavailable, "try again")
		}))
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()
		conn, err := dial.To("server:1", grpc.WithDefaultServiceConfig(policy),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				return listener.DialContext(ctx)
			}))
		require.NoError(t, err)
		defer conn.Close() //nolint:errcheck // the test is over

		client := grpc_health_v1.NewHealthClient(conn)
		for name, call := range map[string]func() error{
			"unary": func() error {
				_, err := client.Check(t.Context(), &grpc_health_v1.HealthCheckRequest{})
				return err
			},
			"stream": func() error {
				stream, err := client.Watch(t.Context(), &grpc_health_v1.HealthCheckRequest{})
				require.NoError(t, err)
				_, err = stream.Recv()
				return err
			},
		} {
			start := time.Now()
			require.ErrorContains(t, call(), "try again")
			assert.Equal(t, 3*time.Millisecond, time.Since(start).Round(time.Millisecond),
				"%s: the first two attempts need no pause", name)
		}
	})
}
