package transport

import pb "go.etcd.io/raft/v3/raftpb"

// hasLogEntries reports whether m is an append that is not empty. The messages of a follower's read
// have an entry too, but it only holds the ID of the request.
func hasLogEntries(m *pb.Message) bool { return m.GetType() == pb.MsgApp && len(m.Entries) > 0 }

// sentRange is the latest run of consecutive entries that a lane has sent, from which it recognizes
// retransmissions. The highest index alone would not do, because Raft first probes a new follower
// with the end of the log and then goes back to entries that it has never sent.
type sentRange struct {
	term        uint64 // of the leader; in another term, the same indexes may hold other entries
	first, last uint64
}

// contains reports whether the range includes the entry that the leader of a term has at an index.
func (r *sentRange) contains(term, index uint64) bool {
	return term == r.term && r.first <= index && index <= r.last
}

// add records a message that has log entries, and returns the size of the data of those that were in
// the range already. It takes constant time unless there are any.
func (r *sentRange) add(m *pb.Message) (resentBytes uint64) {
	first := m.Entries[0].GetIndex()
	last := m.Entries[len(m.Entries)-1].GetIndex()
	if m.GetTerm() != r.term || first > r.last+1 || last+1 < r.first {
		*r = sentRange{term: m.GetTerm(), first: first, last: last}
		return 0
	}

	for _, e := range m.Entries {
		if e.GetIndex() > r.last {
			break
		}
		if e.GetIndex() >= r.first {
			resentBytes += uint64(len(e.Data))
		}
	}
	r.first = min(r.first, first)
	r.last = max(r.last, last)
	return resentBytes
}
