package transport

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// mergeLimit names a limit that has kept an append from being merged.
type mergeLimit int

const (
	noMergeLimit mergeLimit = iota
	mergeSizeLimit
	mergeCountLimit
)

// dequeueMerged removes the first message and returns it as a batch of one, or nil if the queue is
// empty. If it is an append, the appends that continue it are merged into it as long as the result
// fits into a frame of maxSize bytes, and has at most maxCount entries unless that is 0. They pass
// messages of other types, but never another append. The size of the result is what the caller must
// release for all of them.
//
// No entry is merged into an append that starts with an entry in sent. A follower ignores the whole
// of an append that starts below its commit index, so it would lose the new entries too.
func (q *sendQueue) dequeueMerged(maxSize, maxCount int, sent sentRange) (batch []queuedMessage, reached mergeLimit) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.overflowed = false
	if len(q.pending) == 0 {
		return nil, noMergeLimit
	}
	first := q.pending[0]
	q.pending[0] = queuedMessage{}
	q.pending = q.pending[1:]
	if first.message.GetType() != pb.MsgApp {
		return []queuedMessage{first}, noMergeLimit
	}

	isResent := sent.contains(first.message.GetTerm(), first.message.GetIndex()+1)
	run := []*pb.Message{first.message}
	frameSize := first.size
	count := len(first.message.Entries)
	end := 0 // all appends in q.pending[:end] are in run
	for i, next := range q.pending {
		if next.message.GetType() != pb.MsgApp {
			continue
		}
		frameSize += next.size - appendOverhead
		if !continues(next.message, run[len(run)-1]) || isResent && hasLogEntries(next.message) {
			break
		}
		if frameSize > maxSize {
			if hasLogEntries(next.message) {
				reached = mergeSizeLimit
			}
			break
		}
		if count += len(next.message.Entries); maxCount > 0 && count > maxCount {
			reached = mergeCountLimit
			break
		}
		run = append(run, next.message)
		first.size += next.size
		end = i + 1
	}
	passed := slices.DeleteFunc(q.pending[:end], func(m queuedMessage) bool { return m.message.GetType() == pb.MsgApp })
	q.pending = slices.Delete(q.pending, len(passed), end)
	first.message = mergeAppends(run)
	return []queuedMessage{first}, reached
}

// continues reports whether the append next starts where the append previous ends, in the same term.
// Either may be empty.
func continues(next, previous *pb.Message) bool {
	index, logTerm := previous.GetIndex(), previous.GetLogTerm()
	if n := len(previous.Entries); n > 0 {
		index, logTerm = previous.Entries[n-1].GetIndex(), previous.Entries[n-1].GetTerm()
	}
	return next.GetTerm() == previous.GetTerm() && next.GetIndex() == index && next.GetLogTerm() == logTerm
}

// mergeAppends returns the append that Raft would have built instead of run, in which each append
// continues the one before. It shares their entries, and modifies none of them. The follower
// acknowledges only its last index, which frees all of run from Raft's flow control.
func mergeAppends(run []*pb.Message) *pb.Message {
	first, last := run[0], run[len(run)-1]
	if len(run) == 1 {
		return first
	}
	merged := &pb.Message{
		Type: first.Type, To: first.To, From: first.From, Term: first.Term,
		LogTerm: first.LogTerm, Index: first.Index, Commit: last.Commit,
	}
	for _, m := range run {
		merged.Entries = append(merged.Entries, m.Entries...)
	}
	return merged
}
