package replica

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// A leader sends an entry and a ReadIndex round, and gets the responses only when it no longer leads. A
// restart also loses the entry, because it was not in the leader's WAL yet.
func TestLateAcknowledgmentsAreNotRejected(t *testing.T) {
	for name, depose := range map[string]func(*testNode){
		"step-down": func(n *testNode) { n.core.stepDown() },
		"restart":   (*testNode).restart,
		"two restarts and a new term": func(n *testNode) {
			n.restart()
			n.core.Step(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(2)), Term: new(n.core.term + 1)})
			n.runUntilIdle()
			n.restart()
		},
	} {
		for _, loop := range []string{"async", "early-apply"} {
			t.Run(name+"/"+loop, func(t *testing.T) {
				env := formedCluster(t, 3)
				former := env.nodes[0]
				former.core.cfg.Loop = LookupLoop(loop)
				former.propose(1)
				former.core.Read(former.newRead(0), 0)
				former.advance()
				for range len(env.inFlight) {
					env.deliver(0)
				}
				env.nodes[1].runUntilIdle()
				env.nodes[2].runUntilIdle()
				late := env.inFlight
				env.inFlight = nil
				require.Subset(t, typesOf(late), []raftpb.MessageType{raftpb.MsgAppResp, raftpb.MsgHeartbeatResp})

				depose(former)
				former.advance()
				committed := former.core.committed
				for _, m := range late {
					former.core.Step(m)
				}
				assert.Zero(t, former.core.counters.MessagesRejected)
				former.advance()
				assert.Equal(t, committed, former.core.committed)
				assert.Equal(t, raft.StateFollower, former.core.role)
				env.healAndVerify()
			})
		}
	}
}

func typesOf(messages []*raftpb.Message) (types []raftpb.MessageType) {
	for _, m := range messages {
		types = append(types, m.GetType())
	}
	return types
}

// A restarted node still knows in which terms it cannot have been the leader.
func TestRestartedNodeRejectsImpossibleAcknowledgments(t *testing.T) {
	for name, tt := range map[string]struct {
		node       int
		termsAhead uint64
	}{
		"a later term":               {node: 1, termsAhead: 1},
		"the term of another leader": {node: 2},
	} {
		t.Run(name, func(t *testing.T) {
			n := formedCluster(t, 3).nodes[tt.node-1]
			n.restart()
			var logged bytes.Buffer
			n.core.cfg.Logger = slog.New(slog.NewTextHandler(&logged, nil))
			from, term := new(uint64(3)), new(n.core.term+tt.termsAhead)
			round := binary.LittleEndian.AppendUint64(nil, 1)
			n.core.Step(&raftpb.Message{Type: raftpb.MsgAppResp.Enum(), From: from, Term: term, Index: new(uint64(1))})
			n.core.Step(&raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: from, Term: term, Context: round})
			assert.EqualValues(t, 2, n.core.counters.MessagesRejected)
			assert.Contains(t, logged.String(), "never sent")
		})
	}
}
