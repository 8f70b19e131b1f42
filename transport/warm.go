package transport

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// This file keeps a leader's log lane warm (pitfall "An idle connection returns to slow start").
// TCP shrinks the congestion window of a connection that has sent nothing for a retransmission
// timeout (RFC 5681, section 4.1), which costs the next large entry several round trips.
//
// The filler must not reach Raft, where it could keep a stuck leader in office. It also has to be valid in
// protocol version 3, which rejects an empty frame.

// maxIdleTime is below Linux's retransmission timeout, which is at least a round trip plus 200 ms. It is
// above the default tick, so that a shared lane normally needs nothing but its heartbeats.
const maxIdleTime = 150 * time.Millisecond

// fillerEntrySize is the size of the entry that a filler claims to begin. No real entry is that small.
const fillerEntrySize = 2

// startIdleTimer returns a channel that receives after maxIdleTime, or nil if the lane may go cold.
func (l *lane) startIdleTimer() <-chan time.Time {
	switch {
	case l.name == controlLane || l.cfg.IsLeader == nil:
		return nil
	case l.idleTimer == nil:
		l.idleTimer = time.NewTimer(maxIdleTime)
	default:
		l.idleTimer.Reset(maxIdleTime)
	}
	return l.idleTimer.C
}

// keepWarm sends a filler if this node leads. It returns an error only if the sender fails.
func (l *lane) keepWarm(sender frameSender) error {
	if !l.cfg.IsLeader() {
		return nil
	}
	// The lane must not wait for the response to a filler, so the next unary RPC may overtake it. A fragment
	// would then displace the entry that the peer is reassembling.
	if unary, ok := sender.(*unarySender); ok {
		return unary.repeatHello()
	}
	// A stream gets the first half of an entry whose second half never follows. The peer acknowledges it, and
	// discards it when the next fragmented entry begins. Unlike a separate RPC, this also keeps a proxy from
	// closing the stream as idle.
	filler := &frame{
		Header:   encodeHeader(&pb.Message{Type: pb.MsgApp.Enum()}, 0),
		Fragment: fragment{Total: fillerEntrySize, Data: [][]byte{{0}}},
	}
	l.prepareFrame(filler)
	return sender.send(filler)
}

func (f *frame) isFiller() bool { return f.Fragment.Total == fillerEntrySize }

// repeatHello repeats the handshake, which is idempotent, in the background. If that fails, so does the sender.
func (u *unarySender) repeatHello() error {
	conn, err := u.conn.clientConn()
	if err != nil {
		return err
	}
	// The lane's own epoch can be so old that the peer would infer a restart; see epochSlack.
	req := u.conn.helloRequest(u.conn.lastEpoch.Load())
	return u.cause(u.startCall(func() error {
		return u.invoke(conn, transportv1.RaftTransport_Hello_FullMethodName, req, new(transportv1.HelloResponse))
	}))
}
