package transport

import (
	"context"
	"crypto/rand"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"raftlab/internal/timer"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// This file tells a healed path from an MTU black hole, which drops only large packets. A handshake
// gets through both. The next append would tell them apart, but an idle or former leader sends none.

const (
	// pathCheckSize is the payload of a jumbo frame, so that a check fills at least one packet.
	pathCheckSize = 9000
	// pathCheckTimeout bounds one check, because a peer can hang while its connection stays healthy.
	pathCheckTimeout = 30 * time.Second
)

// checkPath clears problem from l.pathProblem once a large message has reached the peer. It uses a
// connection of its own, because a lost packet would hold up the small messages that still arrive.
func (l *lane) checkPath(ctx context.Context, problem *string) {
	conn := &connection{remoteNode: l.remoteNode}
	defer conn.close()
	for !conn.deliversLargeMessage(ctx) {
		conn.reset()
		if timer.Sleep(ctx, maxBackoff) != nil {
			return
		}
	}
	l.pathProblem.CompareAndSwap(problem, nil)
}

// deliversLargeMessage repeats the handshake with padding, and reports whether the peer responded.
// A rejection counts too, since the padding may exceed the peer's receive limit.
func (c *connection) deliversLargeMessage(ctx context.Context) bool {
	conn, err := c.clientConn()
	if err != nil {
		return false
	}
	// The padding is an unknown field, which every release ignores. It is random to defeat compression.
	padding := make([]byte, pathCheckSize)
	_, _ = rand.Read(padding) // never fails
	tag := protowire.AppendTag(nil, protowire.MaxValidNumber, protowire.BytesType)
	req := c.helloRequest(c.lastEpoch.Load())
	req.ProtoReflect().SetUnknown(protowire.AppendBytes(tag, padding))

	ctx, cancel := context.WithTimeout(ctx, pathCheckTimeout)
	defer cancel()
	_, err = transportv1.NewRaftTransportClient(conn).Hello(ctx, req)
	return ctx.Err() == nil && !isNetworkFailure(err)
}

// isNetworkFailure reports whether an RPC failed for lack of a response, and not by a rejection.
func isNetworkFailure(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded
}
