package etcdraft

import (
	"context"
	"errors"
	"io"
	"math"
	"sync"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"raftlab/bench/target"
)

// queueLength is the number of messages that may wait for a stream, as in etcd. Further ones are dropped.
const queueLength = 4096

// The service has one method, which needs no generated code:
//
//	rpc Send(stream google.protobuf.BytesValue) returns (google.protobuf.Empty);
//
// Each value is a marshaled raftpb.Message.
const sendMethod = "/Raft/Send"

// transport carries the messages of a node over gRPC, with the defaults of grpc-go except for the size
// of a message. A peer that returns from an outage therefore waits for grpc-go's backoff, which grows to
// two minutes. grpc.WithConnectParams would shorten that.
type transport struct {
	raft   raft.Node
	server *grpc.Server
	peers  map[uint64]*peer

	ctx     context.Context // canceled by stop
	cancel  context.CancelFunc
	workers sync.WaitGroup
}

// peer has three connections, as in etcd, so that heartbeats and responses wait behind no large message.
type peer struct {
	appends, others chan []byte // each is drained into a stream
	snapshots       *grpc.ClientConn
}

// startTransport starts to pass the messages that the host receives to node.
func startTransport(h *target.Host, node raft.Node) (*transport, error) {
	t := &transport{raft: node, peers: map[uint64]*peer{}}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.server = grpc.NewServer(
		grpc.UnknownServiceHandler(t.receive),
		grpc.MaxRecvMsgSize(math.MaxInt32), // a MsgSnap holds the whole snapshot
		grpc.WaitForHandlers(true),
	)
	t.workers.Go(func() { _ = t.server.Serve(h.Listener) }) // it fails only when the host is killed

	for i, addr := range h.Peers {
		if i+1 == h.ID {
			continue
		}
		if err := t.addPeer(h, uint64(i)+1, addr); err != nil {
			t.stop()
			return nil, err
		}
	}
	return t, nil
}

func (t *transport) addPeer(h *target.Host, id uint64, addr string) error {
	var conns [3]*grpc.ClientConn
	for i := range conns {
		conn, err := grpc.NewClient("passthrough:///"+addr, //nolint:forbidigo // its dialer uses no proxy
			grpc.WithContextDialer(h.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		t.workers.Go(func() {
			<-t.ctx.Done()
			_ = conn.Close() // only a second call fails
		})
		conns[i] = conn
	}
	p := &peer{appends: make(chan []byte, queueLength), others: make(chan []byte, queueLength), snapshots: conns[0]}
	t.workers.Go(func() { t.drain(p.appends, conns[1], id) })
	t.workers.Go(func() { t.drain(p.others, conns[2], id) })
	t.peers[id] = p
	return nil
}

// send queues messages without waiting for the network. The loop calls it, because the README has them
// marshaled there.
func (t *transport) send(messages []*raftpb.Message) error {
	for _, m := range messages {
		data, err := proto.Marshal(m)
		if err != nil {
			return err
		}
		to := m.GetTo()
		switch p := t.peers[to]; m.GetType() {
		case raftpb.MsgSnap:
			t.workers.Go(func() { t.raft.ReportSnapshot(to, t.sendSnapshot(p.snapshots, data)) })
		case raftpb.MsgApp:
			t.enqueue(p.appends, data, to)
		default:
			t.enqueue(p.others, data, to)
		}
	}
	return nil
}

func (t *transport) enqueue(queue chan<- []byte, message []byte, to uint64) {
	select {
	case queue <- message:
	default:
		t.raft.ReportUnreachable(to)
	}
}

// drain sends the messages of a queue until the transport stops. It drops those that it cannot send.
func (t *transport) drain(queue <-chan []byte, conn *grpc.ClientConn, to uint64) {
	var stream grpc.ClientStream // nil while there is none
	for {
		select {
		case message := <-queue:
			var err error
			if stream == nil {
				stream, err = openStream(t.ctx, conn)
			}
			if err != nil || stream.SendMsg(wrapperspb.Bytes(message)) != nil {
				stream = nil
				t.raft.ReportUnreachable(to)
			}
		case <-t.ctx.Done():
			return
		}
	}
}

// sendSnapshot sends a MsgSnap on a stream of its own, and waits until the peer has received it.
func (t *transport) sendSnapshot(conn *grpc.ClientConn, message []byte) raft.SnapshotStatus {
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	stream, err := openStream(ctx, conn)
	if err != nil {
		return raft.SnapshotFailure
	}
	err = errors.Join(stream.SendMsg(wrapperspb.Bytes(message)), stream.CloseSend(), stream.RecvMsg(new(emptypb.Empty)))
	if err != nil {
		return raft.SnapshotFailure
	}
	return raft.SnapshotFinish
}

func openStream(ctx context.Context, conn *grpc.ClientConn) (grpc.ClientStream, error) {
	return conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, sendMethod)
}

// receive serves sendMethod.
func (t *transport) receive(_ any, stream grpc.ServerStream) error {
	for {
		data, m := new(wrapperspb.BytesValue), new(raftpb.Message)
		if err := stream.RecvMsg(data); errors.Is(err, io.EOF) {
			return stream.SendMsg(new(emptypb.Empty))
		} else if err != nil {
			return err
		}
		if err := proto.Unmarshal(data.GetValue(), m); err != nil {
			return err
		}
		if err := t.raft.Step(stream.Context(), m); err != nil {
			return err
		}
	}
}

// stop closes all connections, and waits for the transport's goroutines. No call of send may follow.
func (t *transport) stop() {
	t.cancel()
	t.server.Stop()
	t.workers.Wait()
}
