package transport

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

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

func TestCheckHello(t *testing.T) {
	self := Identity{ClusterID: 77, NodeID: 2, Incarnation: 20}
	known := Peer{ID: 1, Incarnation: 10}
	good := func() *transportv1.HelloRequest {
		return &transportv1.HelloRequest{Protocol: ProtocolVersion, ClusterId: 77, From: 1, FromIncarnation: 10, To: 2, ToIncarnation: 20, ReceiveLimitBytes: 4096, Epoch: 1}
	}
	tests := []struct {
		name   string
		change func(*Identity, *transportv1.HelloRequest)
		code   codes.Code
		text   string
		fatal  bool
	}{
		{"good", func(*Identity, *transportv1.HelloRequest) {}, codes.OK, "", false},
		{"another protocol", func(_ *Identity, r *transportv1.HelloRequest) { r.Protocol = 1 }, codes.FailedPrecondition, "protocol 1", false},
		{"from nobody", func(_ *Identity, r *transportv1.HelloRequest) { r.From = 0 }, codes.PermissionDenied, "node id 0", false},
		{"from itself", func(_ *Identity, r *transportv1.HelloRequest) { r.From = 2 }, codes.PermissionDenied, "", false},
		{"from 2^64-1", func(_ *Identity, r *transportv1.HelloRequest) { r.From = 1<<64 - 1 }, codes.PermissionDenied, "", false},
		{"limit of 511", func(_ *Identity, r *transportv1.HelloRequest) { r.ReceiveLimitBytes = 511 }, codes.InvalidArgument, "511 is below the minimum 512", false},
		{"another cluster", func(_ *Identity, r *transportv1.HelloRequest) { r.ClusterId = 78 }, codes.FailedPrecondition, "cluster", false},
		{"stranger of the cluster", func(_ *Identity, r *transportv1.HelloRequest) { r.From = 3 }, codes.OK, "", false},
		{"of no cluster", func(_ *Identity, r *transportv1.HelloRequest) { r.ClusterId = 0 }, codes.InvalidArgument, "without a cluster", false},
		{"new node", func(i *Identity, _ *transportv1.HelloRequest) { i.ClusterID = 0 }, codes.OK, "", false},
		{"another node", func(_ *Identity, r *transportv1.HelloRequest) { r.To = 3 }, codes.FailedPrecondition, "this is node 2, not node 3", false},
		{"caller forgot", func(_ *Identity, r *transportv1.HelloRequest) { r.FromIncarnation = 11 }, codes.FailedPrecondition, "remove node 1, add it again under a new id", false},
		{"caller is wrong about me", func(_ *Identity, r *transportv1.HelloRequest) { r.ToIncarnation = 19 }, codes.FailedPrecondition, "remove node 2, add it again under a new id", false},
		{"I forgot", func(i *Identity, r *transportv1.HelloRequest) { i.ClusterID, r.ToIncarnation = 0, 19 }, codes.FailedPrecondition, "remove node 2, add it again under a new id", true},
		{"I forgot, and made a cluster", func(i *Identity, r *transportv1.HelloRequest) {
			i.ClusterID, i.SoleMember, r.ToIncarnation = 78, true, 19
		}, codes.FailedPrecondition, "remove node 2, add it again under a new id", true},
		{"an old address of another cluster's member", func(i *Identity, r *transportv1.HelloRequest) { i.ClusterID, r.ToIncarnation = 78, 19 }, codes.FailedPrecondition, "is in cluster 000000000000004e, not 000000000000004d", false},
	}
	for _, test := range tests {
		id, r := self, good()
		test.change(&id, r)
		peer := Peer{}
		if r.GetFrom() == known.ID {
			peer = known
		}
		fatal, err := checkHello(id, peer, r)
		assert.Equal(t, test.code, status.Code(err), "%s: %v", test.name, err)
		assert.Equal(t, test.fatal, fatal, test.name)
		assert.Contains(t, fmt.Sprint(err), test.text, test.name)
	}
}

// The leader keeps calling a node that restarted without its data. The node learns this
// from the calls and stops, and the leader reports the reason.
func TestForgottenNodeIsToldToEnd(t *testing.T) {
	a, b := pair(t, Config{})
	b.stop()
	fresh := newFakeNode(2)
	fresh.identity = Identity{NodeID: 2, Incarnation: 5}
	startServerAt(t, fresh, Config{}, b.address)
	const want = "remove node 2, add it again under a new id"
	testutil.Eventually(t, "the node is told", func() (told bool) {
		a.transport.Send([]*pb.Message{heartbeat(1, 2)})
		fresh.change(func() { told = len(fresh.refused) > 0 })
		return told
	})
	fresh.change(func() { assert.ErrorContains(t, fresh.refused[0], want) })
	a.await(t, "problem", func() bool { return strings.Contains(a.stat().Problem, want) })
	require.False(t, a.stat().Connected, "messages get through")
	// The node's own calls are refused as well.
	fresh.change(func() {
		assert.Equal(t, 0, fresh.steps)
		fresh.identity.ClusterID = 77
	})
	back := New(Config{}.withDefaults(), fresh)
	back.SetPeers([]Peer{a.peer()})
	fresh.await(t, "refusal", func() bool { return strings.Contains(back.PeerStats()[0].Problem, want) })
	back.Close()
}

func TestForeignClusterRefused(t *testing.T) {
	a, b := startServer(t, 1, Config{}), startServer(t, 2, Config{})
	b.identity.ClusterID = 78
	a.transport.SetPeers([]Peer{b.peer()})
	a.await(t, "problem", func() bool { return strings.Contains(a.stat().Problem, "cluster") })
	for range 20 {
		a.transport.Send([]*pb.Message{heartbeat(1, 2)})
	}
	assert.Equal(t, 0, b.steps, "messages get through")
}

// raw calls a node with the generated client and the stock codec, like any gRPC tool.
func raw(t *testing.T, s *testServer) transportv1.RaftTransportClient {
	t.Helper()
	conn, err := grpc.NewClient(s.address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, conn.Close())
	})
	return transportv1.NewRaftTransportClient(conn)
}

func hello(t *testing.T, c transportv1.RaftTransportClient, epoch uint64) {
	t.Helper()
	answer, err := c.Hello(t.Context(), &transportv1.HelloRequest{
		Protocol: ProtocolVersion, ClusterId: 77, From: 1, FromIncarnation: 1001, To: 2, ToIncarnation: 1002, ReceiveLimitBytes: 4096, Epoch: epoch,
	})
	require.NoError(t, err)
	testutil.Equal(t, &transportv1.HelloResponse{Protocol: ProtocolVersion, ClusterId: 77, Node: 2, Incarnation: 1002, ReceiveLimitBytes: 4 << 20}, answer)
}

// A caller that is refused over and over can't fill the log.
func TestRefusalsAreLoggedOnce(t *testing.T) {
	b := startServer(t, 2, Config{})
	c := raw(t, b)
	hello(t, c, 5)
	for range 10 {
		if _, err := c.Hello(t.Context(), &transportv1.HelloRequest{Protocol: 1}); err == nil {
			t.Error("a Hello of protocol 1 was accepted")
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
	n := b.logs.count("refused")
	assert.Equal(t, 1, n, "%d lines in the log, want 1", n)
}

func TestHostileFrames(t *testing.T) {
	testutil.SkipIfShort(t)
	b := startServer(t, 2, Config{})
	c := raw(t, b)
	vote := encodeHeader(&pb.Message{Type: pb.MsgVote.Enum(), To: new(uint64(2)), From: new(uint64(1)), Term: new(uint64(1))}, 0)
	appended := encodeHeader(appendMessage(5), 0)
	tests := []struct {
		name  string
		frame *transportv1.Frame
		code  codes.Code
	}{
		{"before Hello", &transportv1.Frame{From: 1, To: 2, Epoch: 4, Header: vote}, codes.PermissionDenied},
		{"empty", &transportv1.Frame{}, codes.PermissionDenied},
		{"of another node", &transportv1.Frame{From: 3, To: 2, Epoch: 5, Header: vote}, codes.PermissionDenied},
		{"for another node", &transportv1.Frame{From: 1, To: 3, Epoch: 5, Header: vote}, codes.PermissionDenied},
		{"without a message", &transportv1.Frame{From: 1, To: 2, Epoch: 5}, codes.InvalidArgument},
		{"junk", &transportv1.Frame{From: 1, To: 2, Epoch: 5, Header: []byte{0xff}}, codes.InvalidArgument},
		{"MsgHup", &transportv1.Frame{From: 1, To: 2, Epoch: 5, Header: encodeHeader(&pb.Message{Type: pb.MsgHup.Enum(), To: new(uint64(2)), From: new(uint64(1))}, 0)}, codes.PermissionDenied},
		{"from 2^64-1", &transportv1.Frame{From: 1, To: 2, Epoch: 5, Header: encodeHeader(&pb.Message{Type: pb.MsgStorageAppendResp.Enum(), To: new(uint64(2)), From: new(uint64(1<<64 - 1))}, 0)}, codes.PermissionDenied},
		{"absurd total", &transportv1.Frame{From: 1, To: 2, Epoch: 5, Header: appended, Fragment: &transportv1.Fragment{Total: 1<<31 - 1, Data: []byte("x")}}, codes.ResourceExhausted},
	}
	hello(t, c, 5)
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
	// A stream can't carry frames of another sender.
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
	hello(t, c, 9)
	data := []byte("x")
	_, err = c.Send(t.Context(), &transportv1.Frame{From: 1, To: 2, Epoch: 9, Header: appended, Fragment: &transportv1.Fragment{Total: 9, Data: data}})
	assert.NoError(t, err)
	open, bytes := b.transport.reassembler.Held()
	require.Equal(t, 1, open, "the new epoch left %d messages of %d bytes", open, bytes)
	require.Equal(t, 9, bytes, "the new epoch left %d messages of %d bytes", open, bytes)
	_, err = c.Send(t.Context(), &transportv1.Frame{From: 1, To: 2, Epoch: 5, Header: appended, Fragment: &transportv1.Fragment{Total: 9, Data: data}})
	assert.Equal(t, codes.InvalidArgument, status.Code(err), "old epoch: %v", err)
}

// A lane that keeps sending stays known while the node's other connections, one per
// snapshot, say Hello repeatedly, until the node restarts or joins another cluster.
func TestEpochsOfOneLife(t *testing.T) {
	s := handshakeTable{byNode: map[uint64]handshake{}}
	for _, epoch := range []uint64{1, 30, 10, 20, 40, 60, 50, 90, 80, 70, 100} { // lanes connect in any order
		require.False(t, s.add(Peer{ClusterID: 7, ID: 5, Incarnation: 1}, epoch), "another life")
	}
	for epoch, cluster := range map[uint64]uint64{0: 0, 1: 7, 20: 7, 100: 7, 101: 0} {
		assert.Equal(t, cluster, s.clusterID(5, epoch), "epoch %d", epoch)
	}
	for i, other := range []Peer{{ClusterID: 7, ID: 5, Incarnation: 2}, {ClusterID: 8, ID: 5, Incarnation: 2}} {
		require.True(t, s.add(other, 101+uint64(i)), "another life of the caller was not noticed")
		require.Zero(t, s.clusterID(5, 100+uint64(i)))
		require.Equal(t, other.ClusterID, s.clusterID(5, 101+uint64(i)))
	}
}

// A connection belongs to one cluster: it ends when its node joins another, and carries nothing more.
func TestConnectionsEndWhenTheNodeJoinsAnotherCluster(t *testing.T) {
	for _, kind := range []string{PeerTransportStream, PeerTransportUnary} {
		a, b := startServer(t, 1, Config{PeerTransport: kind}), startServer(t, 2, Config{PeerTransport: kind})
		a.change(func() { a.identity.PeerAddress = a.address })
		b.change(func() { b.identity.ClusterID = 0 })
		a.transport.SetPeers([]Peer{b.peer()})
		a.transport.Send([]*pb.Message{heartbeat(1, 2)})
		b.await(t, "a call before it has a cluster", func() bool { return b.steps == 1 })
		b.change(func() { b.identity.ClusterID = 78 })
		b.transport.SetPeers([]Peer{{ClusterID: 78, ID: 3, Address: "127.0.0.1:1"}})
		assert.Zero(t, b.statOf(1).ID, "it still answers the other cluster")
		assert.Eventually(t, func() bool {
			a.transport.Send([]*pb.Message{heartbeat(1, 2)})
			return strings.Contains(a.stat().Problem, "node 2 is in cluster 000000000000004e, not 000000000000004d")
		}, time.Minute, time.Millisecond)
		b.await(t, "the rest", func() bool { return b.steps == 1 })
	}
}

// A node that joined a cluster after the Hello of another one takes no frame and no rest of a snapshot from that.
func TestHelloBeforeTheNodeJoined(t *testing.T) {
	s := startServer(t, 1, Config{})
	s.transport.handshakes.add(Peer{ClusterID: 78, ID: 2}, 5)
	_, err := s.transport.checkFrame(t.Context(), &Frame{From: 2, To: 1, Epoch: 5})
	assert.ErrorContains(t, err, "node 1 is in cluster 000000000000004d, not 000000000000004e")
}

// A node without a cluster answers its callers, until a member has their address.
func TestCallerIsAnswered(t *testing.T) {
	a, b := startServer(t, 1, Config{}), startServer(t, 2, Config{})
	a.change(func() { a.identity.PeerAddress = a.address })
	b.change(func() { b.identity.ClusterID = 0 })
	a.transport.SetPeers([]Peer{b.peer()})
	a.transport.Send([]*pb.Message{appendMessage(0)})
	b.await(t, "the call", func() bool { return len(b.stepped) == 1 && len(b.transport.PeerStats()) == 1 })
	b.transport.Send([]*pb.Message{{Type: pb.MsgAppResp.Enum(), To: new(uint64(1)), From: new(uint64(2)), Term: new(uint64(3))}})
	a.await(t, "the answer", func() bool { return len(a.stepped) == 1 })
	b.change(func() { b.identity.ClusterID = a.peer().ClusterID })
	b.transport.SetPeers([]Peer{{ClusterID: a.peer().ClusterID, ID: 3, Address: a.address}})
	assert.Len(t, b.transport.PeerStats(), 1)
}

// However a stream ends, an unfinished entry leaves the memory.
func TestRefusedWithinAnEntry(t *testing.T) {
	b := startServer(t, 2, Config{})
	c := raw(t, b)
	hello(t, c, 100)
	frames, err := Split(ChunkingFragment, nil, appendMessage(5, 5000), 1024)
	require.NoError(t, err)
	stream, err := c.Channel(t.Context())
	require.NoError(t, err)
	stamp(frames)
	for i := range frames[:2] {
		frames[i].Epoch = 100 + uint64(i) // the second is another stream's
		require.NoError(t, stream.Send(toProtoFrame(&frames[i])))
	}
	for err == nil {
		_, err = stream.Recv()
	}
	assert.Equal(t, codes.PermissionDenied, status.Code(err))
	_, held := b.transport.reassembler.Held()
	assert.Zero(t, held)
}

// A lost fragment loses the message, which raft sends again, but no memory.
func TestLostFragment(t *testing.T) {
	b := startServer(t, 2, Config{})
	c := raw(t, b)
	m := appendMessage(5, 5000)
	frames, err := Split(ChunkingFragment, nil, m, 1024)
	require.NoError(t, err)
	for lost := range len(frames) + 1 {
		epoch := uint64(100 + lost)
		hello(t, c, epoch)
		stream, err := c.Channel(t.Context())
		require.NoError(t, err)
		stamp(frames)
		for i := range frames {
			frames[i].Epoch = epoch
			if i != lost {
				if err := stream.Send(toProtoFrame(&frames[i])); err != nil {
					break // it was refused before
				}
			}
		}
		require.NoError(t, stream.CloseSend())
		for err == nil {
			_, err = stream.Recv()
		}
		wantCode := codes.InvalidArgument
		if lost >= len(frames)-1 {
			wantCode = codes.Unknown // io.EOF means that the stream was complete or lacks only its end
		}
		assert.Equal(t, wantCode, status.Code(err), "piece %d lost: %v", lost, err)
		b.await(t, "memory", func() bool {
			open, bytes := b.transport.reassembler.Held()
			return open == 0 && bytes == 0
		})
	}
	assert.EqualValues(t, 1, b.steps)
}
