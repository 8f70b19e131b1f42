package transport

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// A restarted caller can send large entries even if its clock, and therefore its epoch, was
// set back. It has another incarnation if it lost its data.
func TestRestartedCallerWithAnEarlierEpoch(t *testing.T) {
	b := startServer(t, 2, Config{})
	c := raw(t, b)
	frames := pieces(t)
	for run, epoch := range []uint64{3e9, 2e9, 1e9} {
		_, err := c.Hello(t.Context(), &transportv1.HelloRequest{
			Protocol: ProtocolVersion, ClusterId: 77, From: 1, FromIncarnation: 1 + uint64(run)/2, To: 2, ReceiveLimitBytes: 4096, Epoch: epoch,
		})
		require.NoError(t, err)
		for i := range frames {
			frames[i].Epoch = epoch
			_, err := c.Send(t.Context(), toProtoFrame(&frames[i]))
			require.NoError(t, err, "run %d, piece %d", run, i)
		}
	}
	assert.EqualValues(t, 3, b.steps)
}

// A caller checks for itself that it reached the intended node.
func TestCheckHelloResponse(t *testing.T) {
	peer := Peer{ClusterID: 77, ID: 2, Incarnation: 12, Address: "there"}
	for _, test := range []struct {
		name   string
		change func(*transportv1.HelloResponse)
		text   string
	}{
		{"good", func(*transportv1.HelloResponse) {}, ""},
		{"in no cluster yet", func(r *transportv1.HelloResponse) { r.ClusterId = 0 }, ""},
		{"protocol", func(r *transportv1.HelloResponse) { r.Protocol = 1 }, "node 2 is of another build: it speaks protocol 1, not 3"},
		{"another node", func(r *transportv1.HelloResponse) { r.Node = 3 }, "there is node 3, not node 2"},
		{"another cluster", func(r *transportv1.HelloResponse) { r.ClusterId = 78 }, "is in cluster 000000000000004e, not 000000000000004d"},
		{"another memory", func(r *transportv1.HelloResponse) { r.Incarnation = 13 }, "remove node 2, add it again under a new id"},
		{"receive limit", func(r *transportv1.HelloResponse) { r.ReceiveLimitBytes = MinReceiveLimit - 1 }, "below the minimum"},
	} {
		r := &transportv1.HelloResponse{Protocol: ProtocolVersion, ClusterId: 77, Node: 2, Incarnation: 12, ReceiveLimitBytes: MinReceiveLimit}
		test.change(r)
		err := checkHelloResponse(peer, r)
		if test.text == "" {
			assert.NoError(t, err, test.name)
			continue
		}
		assert.Equal(t, codes.FailedPrecondition, status.Code(err), test.name)
		assert.ErrorContains(t, err, test.text)
	}
}
