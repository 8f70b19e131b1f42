package builtin

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

// A proxy in front of raftkv may allow fewer streams per connection than a node does.
func TestConnsFollowTheStreamLimitOfEndpoints(t *testing.T) {
	var endpoints []string
	for _, limit := range []uint32{1000, 128} {
		server := grpc.NewServer(grpc.MaxConcurrentStreams(limit))
		listener := testutil.Listen(t)
		go func() { _ = server.Serve(listener) }() // until Stop
		t.Cleanup(server.Stop)
		endpoints = append(endpoints, listener.Addr().String())
	}
	for fixed, want := range map[bool]int{false: 3, true: 1} {
		c, err := Raftkv().NewClient(driver.Options{
			Endpoints:  endpoints,
			External:   true,
			Calls:      results.CallsUnaryRaw,
			Conns:      1,
			ConnsFixed: fixed,
			Clients:    257,
		})
		require.NoError(t, err)
		assert.Equal(t, want, c.(*rawClient).cfg.Conns)
		assert.Equal(t, 128, c.(*rawClient).StreamLimit())
		assert.NoError(t, c.Close())
	}
}
