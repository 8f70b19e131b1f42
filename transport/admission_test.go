package transport

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
)

func proposal(from, to uint64) *pb.Message {
	return &pb.Message{Type: pb.MsgProp.Enum(), From: &from, To: &to, Entries: []*pb.Entry{{Data: []byte("put")}}}
}

// isDelivered sends m for several seconds, so that a lane that has been cut off has time to reconnect.
func isDelivered(from, to *testServer, m *pb.Message) bool {
	var before, after int
	to.withLock(func() { before = to.steps })
	for range 30 {
		from.transport.Send([]*pb.Message{m})
		time.Sleep(100 * time.Millisecond)
	}
	to.withLock(func() { after = to.steps })
	return after > before
}

// acknowledge makes node 2 accept the entries up to index.
func acknowledge(s *testServer, index uint64) {
	s.transport.Send([]*pb.Message{
		{Type: pb.MsgAppResp.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(uint64(3)), Index: &index},
	})
}

func TestDroppedNodeIsShutOutUntilItIsNamedAgain(t *testing.T) {
	forEachPeerTransport(t, func(t *testing.T, peerTransport string) {
		testutil.InVirtualTime(t, func(t *testing.T) {
			a, b := startPairInMemory(t, Config{PeerTransport: peerTransport})
			a.withLock(func() { a.identity.PeerAddress = a.address })
			messages := []*pb.Message{proposal(1, 2), appendMessage(5, 10), heartbeat(1, 2)}
			for _, m := range messages {
				assert.True(t, isDelivered(a, b, m), "%v of a member", m.GetType())
			}
			acknowledge(b, messages[1].GetCommit())

			b.transport.SetPeers(nil)
			for _, m := range messages {
				assert.False(t, isDelivered(a, b, m), "%v of a dropped node", m.GetType())
			}
			assert.Contains(t, a.peerStats().Problem, "node 1 has been removed from the peers of node 2")
			assert.Empty(t, b.transport.PeerStats())

			b.transport.SetPeers([]Peer{a.peer()})
			assert.True(t, isDelivered(a, b, proposal(1, 2)), "after it was named again")
		})
	})
}

// Node 2 was given the present members, and then replays a membership from before node 1 joined. Node 1
// announces no address.
func TestNodeThatReplaysItsLogKeepsItsLeader(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{})
		m := appendMessage(5, 10)
		assert.True(t, isDelivered(a, b, m))
		acknowledge(b, 6)
		b.transport.SetPeers(nil)

		assert.True(t, isDelivered(a, b, heartbeat(1, 2)))
		assert.True(t, isDelivered(a, b, m))
		assert.True(t, isDelivered(b, a, heartbeat(2, 1)), "it can respond")
		assert.False(t, isDelivered(a, b, proposal(1, 2)))

		acknowledge(b, m.GetCommit())
		assert.False(t, isDelivered(a, b, m), "once it has caught up")
		assert.Empty(t, b.transport.PeerStats())

		vote := &pb.Message{
			Type: pb.MsgPreVote.Enum(), From: m.From, To: m.To, Term: m.Term, LogTerm: m.Term, Index: m.Commit,
		}
		assert.False(t, isDelivered(a, b, vote), "a candidate with the same log")
		vote = proto.CloneOf(vote)
		*vote.Index++
		assert.True(t, isDelivered(a, b, vote), "a candidate with a longer log")
	})
}

// After a restart, a transport does not know which nodes have been removed.
func TestOnlyMembersCanPropose(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{})
		assert.False(t, isDelivered(a, b, proposal(3, 2)), "relayed for a node that is no member")
		b.stop()
		b = b.restart()
		assert.True(t, isDelivered(a, b, heartbeat(1, 2)))
		assert.False(t, isDelivered(a, b, proposal(1, 2)))
		assert.Equal(t, 1, b.logs.Count("MsgProp involves a node that SetPeers has not named"))
	})
}

func TestNonMemberIsForgottenWhenItIsGone(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		a, b := startPairInMemory(t, Config{})
		a.withLock(func() { a.identity.PeerAddress = a.address })
		b.stop()
		b = b.restart()
		assert.True(t, isDelivered(b, a, heartbeat(2, 1)))

		a.stop()
		time.Sleep(time.Second)
		assert.Empty(t, b.transport.PeerStats())
	})
}
