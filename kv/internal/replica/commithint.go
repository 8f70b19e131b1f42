package replica

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Followers learn of a commit only from the leader. If it dies just after a change of voters, the
// new voters may not know of the change and still ask the former voters. A former voter with a
// longer log refuses, but does not campaign itself because it knows that it has no vote. So no node
// could ever lead. Therefore a refusal tells the candidate the commit index.

// attachCommitHint adds a committed index and the term of its entry to a refused vote. The index is
// the applied one: beyond it, the log may still have an entry that an append under way replaces.
func (c *core) attachCommitHint(m *raftpb.Message) {
	if !m.GetReject() || !isVoteResponse(m) || c.isLogStale() {
		return
	}
	if term, err := c.log.Term(c.applied); err == nil {
		m.Commit, m.LogTerm = new(c.applied), new(term)
	}
}

func isVoteResponse(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgVoteResp || m.GetType() == raftpb.MsgPreVoteResp
}

// applyCommitHint takes over the commit index of the last refused vote, unless a node leads by the
// next tick. An entry of the same index and term is the same on all nodes, and so is the log
// before it. Raft takes a commit index only from a leader, so the refusing node passes for one
// until the end of the call. That would end a candidacy, so a candidate first waits for its votes.
func (c *core) applyCommitHint() {
	m, own := c.commitHint, c.rn.BasicStatus()
	if m == nil || own.RaftState == raft.StateCandidate {
		return
	}
	c.commitHint = nil
	term, err := c.log.Term(m.GetCommit())
	if m.GetCommit() <= c.committed || own.Lead != raft.None || err != nil || term != m.GetLogTerm() {
		return
	}
	// An append, unlike a heartbeat, has raft compare the terms again. It also knows the entries
	// that are not in the log yet.
	_ = c.rn.Step(&raftpb.Message{ // never fails for an append of the own term
		Type: raftpb.MsgApp.Enum(), From: m.From, To: new(c.cfg.ID), Term: new(own.GetTerm()),
		Index: m.Commit, LogTerm: m.LogTerm, Commit: m.Commit,
	})
	_ = c.rn.ForgetLeader() // fails only with raft's own leases
}
