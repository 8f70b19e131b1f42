package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Node 3 has an entry that it does not know to be committed, has lost its leader and requests pre-votes. Adopting
// a hint aborts that campaign, so it must do so only to raise its commit index.
func TestWhichCommitHintsAreAdopted(t *testing.T) {
	type hinter struct {
		*testNode
		hint *raftpb.Message // a rejection that covers the entry
	}
	campaign := func(n hinter) { n.suspectCrash(1) }
	for name, tt := range map[string]struct {
		run         func(n hinter)
		wantCommits bool
		wantRole    raft.StateType
	}{
		"the rejection of a pre-vote": {wantCommits: true, run: func(n hinter) {
			campaign(n)
			n.core.Step(n.hint)
		}},
		"the rejection of a vote": {wantCommits: true, run: func(n hinter) {
			campaign(n)
			n.hint.Type = raftpb.MsgVoteResp.Enum()
			n.core.Step(n.hint)
		}},
		"a hint before a rejection without one": {wantCommits: true, run: func(n hinter) {
			campaign(n)
			n.core.Step(n.hint)
			n.core.Step(&raftpb.Message{Type: raftpb.MsgVoteResp.Enum(), From: n.hint.From, Term: n.hint.Term})
		}},
		"not the append of an earlier leader, whose term belongs to another index": {
			wantRole: raft.StatePreCandidate,
			run: func(n hinter) {
				campaign(n)
				n.hint.Type = raftpb.MsgApp.Enum()
				n.hint.Term = new(n.core.term - 1)
				n.core.Step(n.hint)
			},
		},
		"not one for another entry": {wantRole: raft.StatePreCandidate, run: func(n hinter) {
			campaign(n)
			n.hint.LogTerm = new(n.core.term - 1)
			n.core.Step(n.hint)
		}},
		"not while there is a leader": {run: func(n hinter) { n.core.Step(n.hint) }},
		"not one that the leader has confirmed since": {
			wantCommits: true,
			wantRole:    raft.StatePreCandidate,
			run: func(n hinter) {
				n.core.Step(n.hint)
				heartbeat := heartbeatTo(n.testNode, 1, n.core.term)
				heartbeat.Commit = n.hint.Commit
				heartbeat.RejectHint = new(uint64(promiseWaived))
				n.core.Step(heartbeat)
				n.runUntilIdle()
				campaign(n)
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			env := formedCluster(t, 3)
			n := env.nodes[2]
			env.nodes[0].propose(1)
			env.nodes[0].advance()
			env.deliverOnly(raftpb.MsgApp)
			index, _ := n.log.LastIndex()
			tt.run(hinter{testNode: n, hint: &raftpb.Message{
				Type: raftpb.MsgPreVoteResp.Enum(), From: new(uint64(2)), Term: new(n.core.term), Reject: new(true),
				Commit: &index, LogTerm: new(n.core.term),
			}})
			n.core.Tick()
			n.runUntilIdle()
			assert.Equal(t, tt.wantCommits, n.core.committed == index, "whether the entry is committed")
			assert.Equal(t, tt.wantRole, n.core.role)
		})
	}
}
