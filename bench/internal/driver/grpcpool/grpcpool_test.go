package grpcpool

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"raftlab/internal/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// failToConnect starts a pool whose dials call onDial and then fail.
func failToConnect(t *testing.T, address string, onDial func(address string)) {
	t.Helper()
	p, err := New(address, 0, grpc.WithContextDialer(func(_ context.Context, address string) (net.Conn, error) {
		onDial(address)
		return nil, errors.New("the server is down")
	}))
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, p.Close()) })
	require.ErrorContains(t, p.Next().Invoke(t.Context(), "/a.B/C", nil, nil), "the server is down")
}

func TestAddressReachesTheDialerUnchanged(t *testing.T) {
	for _, want := range []string{"store.test:1", "[fe80::1%eth0]:1", "unix:/run/a b#1.sock"} {
		failToConnect(t, want, func(address string) { assert.Equal(t, want, address) })
	}
}

// With grpc-go's default backoff, this many dials would take more than ten minutes.
func TestReconnectsWithoutBackingOff(t *testing.T) {
	var dials atomic.Int64
	failToConnect(t, "store.test:1", func(string) { dials.Add(1) })
	testutil.Eventually(t, "the pool keeps dialing", func() bool { return dials.Load() >= 16 })
}
