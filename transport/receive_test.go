package transport

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"raftlab/internal/testutil"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// newRawClient returns a client that uses the generated code and the stock codec, like any gRPC
// tool.
func newRawClient(t *testing.T, s *testServer) transportv1.RaftTransportClient {
	t.Helper()
	conn, err := grpc.NewClient(s.address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, conn.Close())
	})
	return transportv1.NewRaftTransportClient(conn)
}

func mustHandshake(t *testing.T, c transportv1.RaftTransportClient, epoch uint64) {
	t.Helper()
	resp, err := c.Hello(t.Context(), &transportv1.HelloRequest{
		Protocol:          ProtocolVersion,
		ClusterId:         77,
		From:              1,
		FromIncarnation:   1001,
		To:                2,
		ToIncarnation:     1002,
		ReceiveLimitBytes: 4096,
		Epoch:             epoch,
	})
	require.NoError(t, err)
	testutil.Equal(t, &transportv1.HelloResponse{
		Protocol:          ProtocolVersion,
		ClusterId:         77,
		Node:              2,
		Incarnation:       1002,
		ReceiveLimitBytes: 4 << 20,
	}, resp)
}

// A peer that is rejected over and over cannot flood the log.
func TestRejectionLogIsRateLimited(t *testing.T) {
	b := startServer(t, 2, Config{})
	c := newRawClient(t, b)
	mustHandshake(t, c, 5)
	for range 10 {
		if _, err := c.Hello(t.Context(), &transportv1.HelloRequest{Protocol: 1}); err == nil {
			t.Error("a handshake with protocol version 1 was accepted")
		}
		if _, err := c.Send(t.Context(), &transportv1.Frame{From: 1, To: 2, Epoch: 5}); err == nil {
			t.Error("an empty frame was accepted")
		}
		stream, err := c.Snapshot(t.Context())
		require.NoError(t, err)
		require.NoError(t, stream.Send(new(transportv1.SnapshotFrame)))
		_, err = stream.Recv()
		assert.Error(t, err, "an empty offer was accepted")
	}
	n := b.logs.Count("rejected")
	assert.Equal(t, 1, n, "log lines")
}

func TestHostileFrames(t *testing.T) { forEachCodec(t, testHostileFrames) }

func testHostileFrames(t *testing.T, codec string) {
	testutil.SkipIfShort(t)
	b := startServer(t, 2, Config{Codec: codec})
	c := newRawClient(t, b)
	vote := encodeHeader(&pb.Message{
		Type: pb.MsgVote.Enum(),
		To:   new(uint64(2)),
		From: new(uint64(1)),
		Term: new(uint64(1)),
	}, 0)
	hup := encodeHeader(&pb.Message{Type: pb.MsgHup.Enum(), To: new(uint64(2)), From: new(uint64(1))}, 0)
	fromLocalThread := encodeHeader(&pb.Message{
		Type: pb.MsgStorageAppendResp.Enum(),
		To:   new(uint64(2)),
		From: new(uint64(1<<64 - 1)),
	}, 0)
	appended := encodeHeader(appendMessage(5), 0)
	tests := []struct {
		name  string
		frame *transportv1.Frame
		code  codes.Code
	}{
		{
			name:  "before Hello",
			frame: &transportv1.Frame{From: 1, To: 2, Epoch: 4, Header: vote},
			code:  codes.PermissionDenied,
		},
		{name: "empty", frame: &transportv1.Frame{}, code: codes.PermissionDenied},
		{
			name:  "from another node",
			frame: &transportv1.Frame{From: 3, To: 2, Epoch: 5, Header: vote},
			code:  codes.PermissionDenied,
		},
		{
			name:  "for another node",
			frame: &transportv1.Frame{From: 1, To: 3, Epoch: 5, Header: vote},
			code:  codes.PermissionDenied,
		},
		{name: "without a message", frame: &transportv1.Frame{From: 1, To: 2, Epoch: 5}, code: codes.InvalidArgument},
		{
			name:  "malformed header",
			frame: &transportv1.Frame{From: 1, To: 2, Epoch: 5, Header: []byte{0xff}},
			code:  codes.InvalidArgument,
		},
		{
			name:  "empty fragment",
			frame: &transportv1.Frame{From: 1, To: 2, Epoch: 5, Header: vote, Fragment: &transportv1.Fragment{}},
			code:  codes.InvalidArgument,
		},
		{name: "MsgHup", frame: &transportv1.Frame{From: 1, To: 2, Epoch: 5, Header: hup}, code: codes.PermissionDenied},
		{
			name:  "from 2^64-1",
			frame: &transportv1.Frame{From: 1, To: 2, Epoch: 5, Header: fromLocalThread},
			code:  codes.PermissionDenied,
		},
		{
			name: "absurd total",
			frame: &transportv1.Frame{
				From:     1,
				To:       2,
				Epoch:    5,
				Header:   appended,
				Fragment: &transportv1.Fragment{Total: 1<<31 - 1, Data: []byte("x")},
			},
			code: codes.ResourceExhausted,
		},
	}
	mustHandshake(t, c, 5)
	for _, test := range tests {
		if _, err := c.Send(t.Context(), test.frame); status.Code(err) != test.code {
			t.Errorf("unary, %s: %v, want %v", test.name, err, test.code)
		}
		ctx, cancel := context.WithCancel(t.Context())
		stream, err := c.Channel(ctx)
		require.NoError(t, err)
		require.NoError(t, stream.Send(test.frame))
		_, err = stream.Recv()
		assert.Equal(t, test.code, status.Code(err), "stream, %s: %v", test.name, err)
		cancel()
	}
	// A stream cannot carry frames from another sender.
	stream, err := c.Channel(t.Context())
	require.NoError(t, err)
	for _, from := range []uint64{1, 3} {
		require.NoError(t, stream.Send(&transportv1.Frame{Sequence: 1, From: from, To: 2, Epoch: 5, Header: vote}))
	}
	for err == nil {
		_, err = stream.Recv()
	}
	assert.Equal(t, codes.PermissionDenied, status.Code(err), "two senders on one stream: %v", err)
	// The node still works.
	_, err = c.Send(t.Context(), &transportv1.Frame{From: 1, To: 2, Epoch: 5, Header: vote})
	assert.NoError(t, err)
	mustHandshake(t, c, 9)
	data := []byte("x")
	_, err = c.Send(t.Context(), &transportv1.Frame{
		From:     1,
		To:       2,
		Epoch:    9,
		Header:   appended,
		Fragment: &transportv1.Fragment{Total: 9, Data: data},
	})
	assert.NoError(t, err)
	entries, bytes := b.transport.reassembler.pending()
	require.Equal(t, 1, entries, "partial entries")
	require.Equal(t, 9, bytes, "bytes of partial entries")
	_, err = c.Send(t.Context(), &transportv1.Frame{
		From:     1,
		To:       2,
		Epoch:    5,
		Header:   appended,
		Fragment: &transportv1.Fragment{Total: 9, Data: data},
	})
	assert.Equal(t, codes.InvalidArgument, status.Code(err), "old epoch: %v", err)
}

// A stream that ends with an error releases its partial entry.
func TestRejectedStreamFreesPartialEntry(t *testing.T) {
	forEachCodec(t, testRejectedStreamFreesPartialEntry)
}

func testRejectedStreamFreesPartialEntry(t *testing.T, codec string) {
	b := startServer(t, 2, Config{Codec: codec})
	c := newRawClient(t, b)
	mustHandshake(t, c, 100)
	frames, err := split(ChunkingFragment, nil, appendMessage(5, 5000), 1024)
	require.NoError(t, err)
	stream, err := c.Channel(t.Context())
	require.NoError(t, err)
	fillEnvelopes(frames)
	for i := range frames[:2] {
		frames[i].Epoch = 100 + uint64(i) // the second frame has the wrong epoch
		require.NoError(t, stream.Send(toProtoFrame(&frames[i])))
	}
	for err == nil {
		_, err = stream.Recv()
	}
	assert.Equal(t, codes.PermissionDenied, status.Code(err))
	_, held := b.transport.reassembler.pending()
	assert.Zero(t, held)
}

// A lost fragment loses its message, which Raft retransmits, but leaks no memory.
func TestLostFragment(t *testing.T) { forEachCodec(t, testLostFragment) }

func testLostFragment(t *testing.T, codec string) {
	b := startServer(t, 2, Config{Codec: codec})
	c := newRawClient(t, b)
	m := appendMessage(5, 5000)
	frames, err := split(ChunkingFragment, nil, m, 1024)
	require.NoError(t, err)
	for lost := range len(frames) + 1 {
		epoch := uint64(100 + lost)
		mustHandshake(t, c, epoch)
		stream, err := c.Channel(t.Context())
		require.NoError(t, err)
		fillEnvelopes(frames)
		for i := range frames {
			frames[i].Epoch = epoch
			if i != lost {
				if err := stream.Send(toProtoFrame(&frames[i])); err != nil {
					break // an earlier frame was rejected
				}
			}
		}
		require.NoError(t, stream.CloseSend())
		for err == nil {
			_, err = stream.Recv()
		}
		wantCode := codes.InvalidArgument
		if lost >= len(frames)-1 {
			wantCode = codes.Unknown // io.EOF: no fragment is missing, or only the last
		}
		assert.Equal(t, wantCode, status.Code(err), "fragment %d lost: %v", lost, err)
		b.waitFor(t, "the partial entry to be freed", func() bool {
			entries, bytes := b.transport.reassembler.pending()
			return entries == 0 && bytes == 0
		})
	}
	assert.EqualValues(t, 1, b.steps)
}
