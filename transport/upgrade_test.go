package transport

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"raftlab/internal/testutil"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// These tests play a node of release 0.2.0 during a rolling upgrade. TestProtocol in kv/node guards
// the encoding of the messages for this protocol version.
const (
	oldProtocol = 3
	// If the response to Hello has this header, an old node spreads the frames of a lane over two
	// connections, and relies on the receiver to restore their order.
	oldTwoConnectionsHeader = "raftlab-direct"
)

func TestOldNodeSendsOnTheStream(t *testing.T) {
	b := startServer(t, 2, Config{})
	c := newRawClient(t, b)
	var header metadata.MD
	resp, err := c.Hello(t.Context(), &transportv1.HelloRequest{
		Protocol:          oldProtocol,
		ClusterId:         77,
		From:              1,
		FromIncarnation:   1001,
		To:                2,
		ReceiveLimitBytes: 4096,
		Epoch:             5,
	}, grpc.Header(&header))
	require.NoError(t, err)
	assert.EqualValues(t, oldProtocol, resp.GetProtocol())
	assert.NotContains(t, header, oldTwoConnectionsHeader)

	stream, err := c.Channel(testutil.Context(t))
	require.NoError(t, err)
	sent := appendMessage(0, 100)
	f := newFrame(sent, 0, 1)
	f.Sequence = 1
	f.Epoch = 5
	f.From = 1
	f.To = 2
	require.NoError(t, stream.Send(toProtoFrame(&f)))
	ack, err := stream.Recv()
	require.NoError(t, err)
	assert.EqualValues(t, 1, ack.GetEchoSequence())
	b.waitForEntries(t, sent)
}

// oldNode reports the sequence numbers of the frames that it receives. It ends each stream after
// framesPerStream frames.
type oldNode struct {
	transportv1.UnimplementedRaftTransportServer

	framesPerStream int
	streams         chan []uint64
}

func (oldNode) Hello(ctx context.Context, req *transportv1.HelloRequest) (*transportv1.HelloResponse, error) {
	return &transportv1.HelloResponse{
		Protocol:          oldProtocol,
		ClusterId:         req.GetClusterId(),
		Node:              req.GetTo(),
		Incarnation:       req.GetToIncarnation(),
		ReceiveLimitBytes: 4096,
	}, grpc.SetHeader(ctx, metadata.Pairs(oldTwoConnectionsHeader, ""))
}

func (n oldNode) Channel(stream grpc.BidiStreamingServer[transportv1.Frame, transportv1.Control]) error {
	var sequences []uint64
	for range n.framesPerStream {
		f, err := stream.Recv()
		if err != nil {
			return err
		}
		sequences = append(sequences, f.GetSequence())
	}
	select {
	case n.streams <- sequences:
	default: // the test has seen enough
	}
	return nil
}

// After a gap in the sequence numbers of a stream, an old node would wait forever for the missing
// frames to arrive on a second connection.
func TestOldNodeReceivesNoGaps(t *testing.T) {
	want := []uint64{1, 2, 3, 4, 5, 6, 7, 8}
	old := oldNode{framesPerStream: len(want), streams: make(chan []uint64, 2)}
	l := testutil.Listen(t)
	server := grpc.NewServer()
	transportv1.RegisterRaftTransportServer(server, old)
	go server.Serve(l) //nolint:errcheck // returns when the server stops
	t.Cleanup(server.Stop)

	a := startServer(t, 1, Config{Lanes: LanesShared})
	a.transport.SetPeers([]Peer{{ClusterID: 77, ID: 2, Incarnation: 1002, Address: l.Addr().String()}})
	testutil.Eventually(t, "two streams", func() bool {
		a.transport.Send([]*pb.Message{heartbeat(1, 2), appendMessage(0, 100), appendMessage(1, 10_000)})
		return len(old.streams) == 2
	})
	assert.Equal(t, want, <-old.streams)
	assert.Equal(t, want, <-old.streams, "after reconnecting")
}
