package transport

import pb "go.etcd.io/raft/v3/raftpb"

// mergeLimit names a limit that has kept an append from being merged.
type mergeLimit int

const (
	noMergeLimit mergeLimit = iota
	mergeSizeLimit
	mergeCountLimit
)

// maxMergedOnStream bounds a merged append on a stream, in bytes. Beyond it, the cost of a gRPC message is small
// beside that of its bytes, and the follower would only get the first entry later. Beside rafthttp, appends of
// 16 KiB are slower with a bound of 32 KiB, and no faster with one of 256 KiB.
const maxMergedOnStream = 128 << 10

// takeMerged returns the first of the waiting messages, and the rest. If it is an append, the appends that
// continue it are merged into it, within the lane's limits.
func (l *lane) takeMerged(waiting []queuedMessage) (next queuedMessage, rest []queuedMessage) {
	// Merging must not cause a rejection, so it respects the announced limit with every strategy.
	limit := min(l.maxFrameSize(), l.announcedLimit)
	if l.cfg.PeerTransport == PeerTransportStream {
		limit = min(limit, maxMergedOnStream)
	}
	if l.cfg.MaxAppendSize > 0 {
		limit = min(limit, l.cfg.MaxAppendSize)
	}
	next, rest, reached := mergeFirst(waiting, limit, l.cfg.MaxAppendCount, l.sent)
	if reached == mergeCountLimit {
		l.counters.MergeCountReached.Add(1)
	}
	if reached == mergeSizeLimit {
		l.countFrameLimit(limit)
		if limit == l.cfg.MaxAppendSize {
			l.counters.MergeSizeReached.Add(1)
		}
	}
	return next, rest
}

// mergeFirst removes the first message from waiting, which it modifies. If that is an append, the appends that
// continue it are merged into it as long as the result fits into a frame of maxSize bytes, and has at most
// maxCount entries unless that is 0. They pass messages of other types, but never another append.
//
// No entry is merged into an append that starts with an entry in sent. A follower ignores the whole
// of an append that starts below its commit index, so it would lose the new entries too.
func mergeFirst(
	waiting []queuedMessage, maxSize, maxCount int, sent sentRange,
) (first queuedMessage, rest []queuedMessage, reached mergeLimit) {
	first, rest = takeFirst(waiting)
	if first.message.GetType() != pb.MsgApp {
		return first, rest, noMergeLimit
	}

	isResent := sent.contains(first.message.GetTerm(), first.message.GetIndex()+1)
	last := first.message
	frameSize := first.size
	count := len(first.message.Entries)
	end := 0 // all appends in rest[:end] are merged
	for i, next := range rest {
		if next.message.GetType() != pb.MsgApp {
			continue
		}
		frameSize += next.size - appendOverhead
		if !continues(next.message, last) || isResent && hasLogEntries(next.message) {
			break
		}
		if frameSize > maxSize {
			if hasLogEntries(next.message) {
				reached = mergeSizeLimit
			}
			break
		}
		if maxCount > 0 && count+len(next.message.Entries) > maxCount {
			reached = mergeCountLimit
			break
		}
		count += len(next.message.Entries)
		last, end = next.message, i+1
	}
	if end == 0 {
		return first, rest, reached
	}

	first, passed := mergeAppends(first, rest[:end], count)
	start := end - len(passed)
	copy(rest[start:], passed)
	clear(rest[:start])
	return first, rest[start:], reached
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

// mergeAppends returns the append of count entries that Raft would have built instead of first and the appends
// in later, each of which continues the one before. It shares their entries, modifies none of them, and occupies
// the queue as all of them did. The follower acknowledges only its last index, which frees all of them from
// Raft's flow control. The other messages move to the start of later, and are returned as passed.
func mergeAppends(
	first queuedMessage, later []queuedMessage, count int,
) (merged queuedMessage, passed []queuedMessage) {
	m := first.message
	merged = first
	merged.message = &pb.Message{
		Type: m.Type, To: m.To, From: m.From, Term: m.Term, LogTerm: m.LogTerm, Index: m.Index,
		Entries: append(make([]*pb.Entry, 0, count), m.Entries...),
	}
	passed = later[:0]
	for _, next := range later {
		if next.message.GetType() != pb.MsgApp {
			passed = append(passed, next)
			continue
		}
		merged.message.Entries = append(merged.message.Entries, next.message.Entries...)
		merged.message.Commit = next.message.Commit
		merged.size += next.size
		merged.memory += next.memory
	}
	return merged, passed
}
