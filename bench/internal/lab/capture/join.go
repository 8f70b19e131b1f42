package capture

import (
	"cmp"
	"math"
	"slices"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/recording"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// sources holds everything that was recorded during a stretch.
type sources struct {
	windowStart    time.Time
	start, end     time.Time // unless a source began later or ran out sooner
	parts          []part
	requests       []load.Request
	requestsFullAt time.Time
	events         []results.Event
}

func (p part) hasBegun() bool { return p.GetStartUnixNanos() != 0 }

// offset converts the time of a node to that of a recording.
func (s *sources) offset(unixNanos int64) time.Duration {
	return time.Duration(unixNanos - s.windowStart.UnixNano())
}

func eventOffset(e results.Event) time.Duration { return time.Duration(math.Round(e.OffsetS * 1e9)) }

// join returns the recording, or nil if it would be empty.
func (s *sources) join() *recording.Recording {
	r := &recording.Recording{}
	if r.Start, r.End = s.bounds(); r.End <= r.Start || !slices.ContainsFunc(s.parts, part.hasBegun) {
		return nil
	}
	r.Messages = s.messages()
	for _, p := range s.parts {
		s.addNode(r, p)
	}
	for _, e := range s.events {
		fault := recording.Fault{
			Node: e.Node, Peer: e.Peer, At: eventOffset(e), Action: e.Action, Description: e.Description,
		}
		r.Faults = append(r.Faults, fault)
	}
	for _, q := range s.requests {
		r.Requests = append(r.Requests, recording.Request{
			Client: q.Client, Class: q.Class, Bytes: q.Bytes, Index: q.LogIndex, Error: q.Error,
			Start: q.Start.Sub(s.windowStart), End: q.End.Sub(s.windowStart),
		})
	}
	r.Trim()
	return r
}

// bounds returns the time in which all sources were recording. Outside it, a node would seem idle although it
// was not. Only the first event takes priority over a node that began late.
func (s *sources) bounds() (start, end time.Duration) {
	start, end = s.start.Sub(s.windowStart), s.end.Sub(s.windowStart)
	if !s.requestsFullAt.IsZero() {
		end = min(end, s.requestsFullAt.Sub(s.windowStart))
	}
	for _, p := range s.parts {
		if p.hasBegun() && !p.isLate {
			start = max(start, s.offset(p.GetStartUnixNanos()))
		}
		if p.GetFull() {
			end = min(end, s.offset(p.GetEndUnixNanos()))
		}
	}
	if len(s.events) > 0 {
		start = min(start, eventOffset(s.events[0]))
	}
	return start, end
}

// addNode adds what a node did on its own.
func (s *sources) addNode(r *recording.Recording, p part) {
	id := p.node.ID
	missedStart := !p.isLate && s.offset(p.GetStartUnixNanos()) > r.Start
	if !p.hasBegun() || missedStart {
		r.Lost = append(r.Lost, id)
	}
	for _, role := range p.GetRoles() {
		at := s.offset(role.GetUnixNanos())
		r.Roles = append(r.Roles, recording.Role{Node: id, At: at, Name: role.GetRole(), Term: role.GetTerm()})
	}
	for _, w := range p.GetWalWrites() {
		write := recording.Write{
			Node:       id,
			Start:      s.offset(w.GetStartUnixNanos()),
			End:        s.offset(w.GetEndUnixNanos()),
			Bytes:      int(w.GetBytes()),
			Entries:    int(w.GetEntries().GetCount()),
			Indexes:    indexesOf(w.GetEntries()),
			Writes:     int(w.GetEntries().GetWrites()),
			Synced:     w.GetSynced(),
			Unfinished: w.GetEndUnixNanos() == 0,
		}
		if write.Unfinished {
			write.End = r.End
		}
		write.End = max(write.End, write.Start) // the wall clock may have been set back
		r.Writes = append(r.Writes, write)
	}
}

// messageID is a labv1.MessageId that can be the key of a map.
type messageID struct {
	from, to, epoch, sequence uint64
	isResponse                bool
}

func idOf(id *labv1.MessageId) messageID {
	return messageID{id.GetFrom(), id.GetTo(), id.GetEpoch(), id.GetSequence(), id.GetResponse()}
}

// messages pairs the ends of all messages.
func (s *sources) messages() []recording.Message {
	var messages []recording.Message
	indexes := map[messageID]int{}
	for _, p := range s.parts {
		for _, sent := range p.GetSent() {
			indexes[idOf(sent.GetId())] = len(messages)
			messages = append(messages, s.sentMessage(sent))
		}
	}
	for _, p := range s.parts {
		for _, sent := range p.GetSent() {
			id := idOf(sent.GetId())
			request, ok := indexes[messageID{from: id.to, to: id.from, epoch: id.epoch, sequence: id.sequence}]
			if ok && sent.GetType() == "FrameAck" && !sent.GetDropped() {
				messages[indexes[id]].RespondsTo = messages[request].Type
			}
		}
		for _, received := range p.GetReceived() {
			id, at := idOf(received.GetId()), s.offset(received.GetUnixNanos())
			if i, ok := indexes[id]; ok {
				m := &messages[i]
				m.Received, m.Seen = max(at, m.Sent), recording.BothEnds
				continue
			}
			messages = append(messages, recording.Message{
				From: id.from, To: id.to, Sent: at, Received: at, Seen: recording.OnlyReceived, Type: recording.TypeUnknown,
			})
		}
	}
	return messages
}

// sentMessage returns a message as far as its sender knows it.
func (s *sources) sentMessage(sent *labv1.SentMessage) recording.Message {
	at, entries := s.offset(sent.GetUnixNanos()), sent.GetEntries()
	m := recording.Message{
		From:          sent.GetId().GetFrom(),
		To:            sent.GetId().GetTo(),
		Sent:          at,
		Received:      at,
		Seen:          recording.OnlySent,
		Type:          cmp.Or(typeNames[sent.GetType()], sent.GetType()),
		Bytes:         int(sent.GetBytes()),
		Entries:       int(entries.GetCount()),
		Indexes:       indexesOf(entries),
		Writes:        int(entries.GetWrites()),
		Chunk:         int(sent.GetChunk()),
		Chunks:        int(sent.GetChunks()),
		Paced:         entries.GetPacedCount() > 0,
		Rejected:      sent.GetRejected(),
		Dropped:       sent.GetDropped(),
		ExceededLimit: int(sent.GetExceededLimit()),
	}
	if m.Type == recording.TypeAppendResponse && !m.Rejected {
		m.Acknowledged = sent.GetIndex()
	}
	if m.Paced {
		m.Chunk, m.Chunks = int(entries.GetPacedChunk()), int(entries.GetPacedChunks())
	}
	return m
}

func indexesOf(entries *labv1.Entries) recording.IndexRange {
	return recording.IndexRange{First: entries.GetFirstIndex(), Last: entries.GetLastIndex()}
}

// typeNames translates the types of messages that are not Raft's.
var typeNames = map[string]string{
	"FrameAck":      recording.TypeResponse,
	"SnapshotAck":   recording.TypeResponse,
	"SnapshotChunk": recording.TypeSnapshot,
}
