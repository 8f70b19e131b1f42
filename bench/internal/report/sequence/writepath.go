package sequence

import (
	"cmp"
	"slices"
	"time"

	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/recording"
	"raftlab/internal/xslices"
)

// replication is how the log entry of a write reached a quorum.
type replication struct {
	rec     *recording.Recording
	request recording.Request
	during  []recording.Message // see messagesDuring
	entries recording.IndexRange
	leader  uint64
	voters  uint64 // nodes with higher IDs have joined as learners
	// acks has the acknowledgments that the leader waited for, in the order of their arrival.
	acks []recording.Message
	// skipsLeader reports that the write did not wait for its entry to reach the leader's WAL.
	skipsLeader bool
	// heldUntil is the result of findHold, if the leader applies early.
	heldUntil time.Duration
}

// writePath follows the entry of a write to the nodes that formed the quorum, and back.
func writePath(v Variant, request recording.Request) path {
	rec := v.Recording
	r := &replication{rec: rec, request: request, during: messagesDuring(rec, request)}
	r.entries = r.findEntries()
	r.voters = cmp.Or(uint64(max(0, param.Nodes.Of(v.Settings))), uint64(len(rec.Nodes)))
	if !r.findQuorum(v.Settings) {
		return path{}
	}
	p := path{messages: map[recording.Message]chart.Kind{}, writes: map[recording.Write]bool{}}
	var nodes []uint64
	if !r.skipsLeader {
		nodes = append(nodes, r.leader)
	}
	largeSize := largeValueSize(rec)
	for _, ack := range r.acks {
		appends := r.appendsTo(ack.From)
		for _, m := range slices.Concat(appends, r.responsesBetween(appends)) {
			p.messages[m] = messageKind(m, largeSize)
		}
		p.messages[ack] = acknowledgment
		nodes = append(nodes, ack.From)
	}
	for _, node := range nodes {
		for _, w := range r.writesOn(node) {
			p.writes[w] = true
		}
	}
	if r.lacksIndexes() {
		p.caveat = "These nodes do not say which entries an fsync stores, so the marked ones are inferred from the messages."
	}
	t := newTimeline(v, request)
	r.divide(t)
	p.steps, p.waits = t.steps, t.waits
	return p
}

// findEntries returns the entries of the write. The response to a paced one names only its last chunk, and the
// chunks of concurrent writes take turns, so the range then has all chunks that were sent since the request began.
func (r *replication) findEntries() recording.IndexRange {
	entries := recording.IndexRange{First: r.request.Index, Last: r.request.Index}
	paced := xslices.Filter(r.during, func(m recording.Message) bool { return m.Paced })
	hasEntry := func(m recording.Message) bool { return m.Indexes.Contains(r.request.Index) }
	if r.request.Class != "small-put" && slices.ContainsFunc(paced, hasEntry) { // a small put only shares an append
		entries.First = min(entries.First, paced[0].Indexes.First)
	}
	return entries
}

// findQuorum sets the leader and its acknowledgments. It reports whether the recording has them.
func (r *replication) findQuorum(settings map[string]string) bool {
	if r.voters == 1 {
		r.leader = slices.Min(r.rec.Nodes)
		return true
	}
	acks := xslices.Filter(r.during, func(m recording.Message) bool {
		return hasArrived(m) && m.From <= r.voters && m.Acknowledged >= r.request.Index
	})
	if len(acks) == 0 {
		return false
	}
	sortByArrival(acks)
	r.leader = acks[len(acks)-1].To // an earlier leader may have had another entry at the same index

	majority := int(r.voters/2) + 1
	seen := map[uint64]bool{}
	for _, ack := range acks {
		if ack.To == r.leader && !seen[ack.From] && len(r.acks) < majority {
			seen[ack.From] = true
			r.acks = append(r.acks, ack)
		}
	}
	if len(r.acks) == majority && appliesEarly(settings, r.leader) {
		r.heldUntil = r.findHold()
		own, hasOwn := r.writeOf(r.leader)
		r.skipsLeader = !hasOwn || own.End > max(r.lastAck().Received, r.heldUntil)
	}
	if !r.skipsLeader { // the leader takes the place of the last follower
		r.acks = r.acks[:min(len(r.acks), majority-1)]
	}
	return slices.ContainsFunc(r.appendsTo(r.lastAck().From), hasArrived)
}

// appliesEarly reports whether a leader can apply an entry before its own WAL has it.
func appliesEarly(settings map[string]string, leader uint64) bool {
	return param.RaftLoop.OfNode(settings, leader) == param.LoopEarlyApply.Value &&
		param.Storage.OfNode(settings, leader) == param.StorageWAL.Value
}

// findHold returns the end of the leader's write for which an entry waited although the followers had committed
// it, or 0. That happens if the leader is too far ahead of its WAL. No node records it, and a write can also end by
// chance while the response is on its way. So the wait must have been longer than both trips of the client's RPC.
func (r *replication) findHold() time.Duration {
	var end time.Duration
	for _, w := range r.rec.Writes {
		if w.Node == r.leader && w.Indexes.First <= r.request.Index && w.End <= r.request.End && !w.Unfinished {
			end = max(end, w.End)
		}
	}
	appends := r.appendsTo(r.acks[0].From)
	if len(appends) == 0 || end-r.lastAck().Received <= max(appends[0].Sent-r.request.Start, r.request.End-end) {
		return 0
	}
	return end
}

// lastAck returns the acknowledgment that arrived last of those that the leader waited for.
func (r *replication) lastAck() recording.Message { return r.acks[len(r.acks)-1] }

// appendsTo returns the messages that carried the entries to a follower before it acknowledged them.
func (r *replication) appendsTo(follower uint64) []recording.Message {
	ack := r.acks[slices.IndexFunc(r.acks, func(m recording.Message) bool { return m.From == follower })]
	return xslices.Filter(r.during, func(m recording.Message) bool {
		hasEntry := m.Indexes.Contains(r.request.Index) || m.Paced && m.Indexes.Overlaps(r.entries)
		return hasEntry && m.From == r.leader && m.To == follower && m.Received <= ack.Sent
	})
}

// responsesBetween returns the responses for which the chunks to one follower waited, if each is a unary RPC.
func (r *replication) responsesBetween(appends []recording.Message) []recording.Message {
	if len(appends) < 2 {
		return nil
	}
	first, last := appends[0], appends[len(appends)-1]
	return xslices.Filter(r.during, func(m recording.Message) bool {
		return m.RespondsTo == recording.TypeAppend && m.From == first.To &&
			m.Sent >= first.Received && m.Received <= last.Sent
	})
}

// writesOn returns the writes of the entries to a node's WAL during the request.
func (r *replication) writesOn(node uint64) []recording.Write {
	if r.lacksIndexes() {
		return r.inferWrite(node)
	}
	return xslices.Filter(r.rec.Writes, func(w recording.Write) bool {
		return w.Node == node && w.Indexes.Overlaps(r.entries) && w.Start >= r.request.Start && w.End <= r.request.End
	})
}

// lacksIndexes reports whether the nodes have recorded their fsyncs without the entries, as hosted ones do.
func (r *replication) lacksIndexes() bool {
	hasEntries := func(w recording.Write) bool { return w.Indexes.Last > 0 }
	return len(r.rec.Writes) > 0 && !slices.ContainsFunc(r.rec.Writes, hasEntries)
}

// inferWrite is writesOn for such a recording. A follower acknowledges an entry right after its fsync, and a leader
// sends it when its own begins.
func (r *replication) inferWrite(node uint64) []recording.Write {
	writes := xslices.Filter(r.rec.Writes, func(w recording.Write) bool {
		return w.Node == node && w.Start >= r.request.Start && w.End <= r.request.End
	})
	if i := slices.IndexFunc(r.acks, func(m recording.Message) bool { return m.From == node }); i >= 0 {
		writes = xslices.Filter(writes, func(w recording.Write) bool { return w.End <= r.acks[i].Sent })
	} else if len(r.acks) > 0 {
		sent := r.appendsTo(r.lastAck().From)[0].Sent
		writes = xslices.Filter(writes, func(w recording.Write) bool { return w.Start <= sent })
	}
	return writes[max(0, len(writes)-1):]
}

// writeOf returns the last of those writes, if it has the request's own entry.
func (r *replication) writeOf(node uint64) (w recording.Write, ok bool) {
	writes := r.writesOn(node)
	if len(writes) == 0 || !r.lacksIndexes() && !writes[len(writes)-1].Indexes.Contains(r.request.Index) {
		return recording.Write{}, false
	}
	return writes[len(writes)-1], true
}

// divide adds the steps along the follower that completed the quorum. The leader's own fsync is a step only as far
// as the write waited for nothing else: before the append with raft-loop=serial, or after the acknowledgment.
func (r *replication) divide(t *timeline) {
	for _, role := range r.rec.Roles {
		if role.Node == r.leader && role.Name == "leader" && role.At > r.rec.Start && role.At < r.request.End {
			t.advance(role.At, during(stage.WriteClient, "until "+nodeName(r.leader)+" is elected"))
		}
	}
	atLeader, onLeader := r.arrival(t), queuedOn("the leader")
	own, hasOwn := r.writeOf(r.leader)
	hasOwn = hasOwn && !r.skipsLeader

	if len(r.acks) > 0 {
		ack := r.lastAck()
		appends, follower := r.appendsTo(ack.From), nodeName(ack.From)
		if hasOwn && own.End <= appends[0].Sent && t.loopOf(r.leader) == param.LoopSerial {
			t.write(own, "the leader", atLeader)
			atLeader = onLeader
		}
		t.wait(r.leader, appends[0].Sent, atLeader)
		t.send(appends)
		if w, ok := r.writeOf(ack.From); ok && w.End <= ack.Sent {
			t.write(w, follower, queuedOn(follower))
		}
		t.wait(ack.From, ack.Sent, queuedOn(follower))
		t.advance(ack.Received, during(stage.Replication, acknowledgment.Name))
		atLeader = onLeader
	}
	if hasOwn {
		t.write(own, "the leader", atLeader)
	}
	t.stay(r.leader, r.heldUntil, atLeader, true)
	t.wait(r.leader, r.request.End, waitKinds{responding, onLeader.behindWAL})
}

// arrival describes the time until the entry of a write first appears in the recording.
func (r *replication) arrival(t *timeline) waitKinds {
	if r.request.Class == "rmw" {
		withGet := clientOr("the get before the put")
		return waitKinds{withGet, withGet}
	}
	kinds := queuedOn("the leader")
	kinds.plain = arriving
	if t.blocksOnFsyncs(r.leader) { // it has not been proposed yet
		kinds.behindWAL = during(stage.Queue, "behind other fsyncs")
	}
	return kinds
}
