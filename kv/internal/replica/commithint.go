package replica

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// In Raft, followers learn of a commit only from the leader. If the leader fails just after a
// change of voters, the new voters may not know of the change and keep requesting votes from the
// former voters. A former voter with a longer log rejects them, but does not campaign itself,
// because it knows that it is no longer a voter. No node could ever be elected (pitfall "A crash
// after a change can prevent all elections").
//
// To break this deadlock, a vote rejection carries a commit hint: an index that the sender knows to
// be committed, and the term of that entry.

// attachCommitHint adds a commit hint to m if it is a vote rejection. The hint is the applied
// index, because beyond it the log may still hold an entry that an append in flight will overwrite.
func (c *core) attachCommitHint(m *raftpb.Message) {
	if !m.GetReject() || !isVoteResponse(m) || c.isLogStale() {
		return
	}
	if term, err := c.log.Term(c.applied); err == nil {
		m.Commit = new(c.applied)
		m.LogTerm = new(term)
	}
}

func isVoteResponse(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgVoteResp || m.GetType() == raftpb.MsgPreVoteResp
}

// applyCommitHint adopts the commit index from the last vote rejection, unless a leader has emerged
// since. This is safe by the Log Matching Property: if the local entry has the same index and term,
// the logs are identical up to that entry.
//
// Raft only accepts a commit index from a leader, so the hint is presented as an append, and Raft is
// then told to forget that leader. That would abort a campaign, so a candidate first waits for the
// result of its election. The append comes from this node, so that Raft acknowledges it to no peer.
func (c *core) applyCommitHint() {
	hint := c.commitHint
	status := c.rn.BasicStatus()
	if hint == nil || status.RaftState == raft.StateCandidate {
		return
	}
	c.commitHint = nil

	term, err := c.log.Term(hint.GetCommit())
	matchesLog := err == nil && term == hint.GetLogTerm()
	if hint.GetCommit() <= c.committed || status.Lead != raft.None || !matchesLog {
		return
	}

	// Unlike a heartbeat, an append makes Raft compare the terms again, including those of unstable
	// entries that have not reached c.log yet. Step never fails for an append of the current term.
	_ = c.rn.Step(&raftpb.Message{
		Type:    raftpb.MsgApp.Enum(),
		From:    new(c.cfg.ID),
		To:      new(c.cfg.ID),
		Term:    new(status.GetTerm()),
		Index:   hint.Commit,
		LogTerm: hint.LogTerm,
		Commit:  hint.Commit,
	})
	_ = c.rn.ForgetLeader() // can only fail with raft.ReadOnlyLeaseBased
}
