package recorder

import (
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// The types in this file mirror messages of lab.proto, which describes their fields. Unlike those, they
// are plain values, so recording them allocates nothing.

// MessageID identifies a message in the recordings of both its sender and its receiver.
type MessageID struct {
	From, To        uint64
	Epoch, Sequence uint64
	Response        bool
}

// ResponseID returns the ID of the response to a message.
func (id MessageID) ResponseID() MessageID {
	return MessageID{From: id.To, To: id.From, Epoch: id.Epoch, Sequence: id.Sequence, Response: true}
}

// Message describes a gRPC message to another node.
type Message struct {
	ID                MessageID
	Type              string
	Bytes             int
	Term, Index       uint64
	Entries           Entries
	Chunk, Chunks     uint32
	ExceededLimit     uint32
	Rejected, Dropped bool
}

// Entries summarizes log entries.
type Entries struct {
	FirstIndex, LastIndex               uint64
	Count, Writes                       uint32
	PacedCount, PacedChunk, PacedChunks uint32
}

// Add extends the summary by that of later entries.
func (e *Entries) Add(later Entries) {
	if later.Count == 0 {
		return
	}
	if e.Count == 0 || later.FirstIndex < e.FirstIndex { // a new leader may overwrite entries
		e.FirstIndex = later.FirstIndex
	}
	if e.PacedCount == 0 {
		e.PacedChunk, e.PacedChunks = later.PacedChunk, later.PacedChunks
	}
	e.LastIndex = later.LastIndex
	e.Count += later.Count
	e.Writes += later.Writes
	e.PacedCount += later.PacedCount
}

type eventKind uint8

const (
	sent     eventKind = iota // uses all of Message
	received                  // uses ID
	walWrite                  // uses Bytes, Entries, end and synced
	newRole                   // uses Term, and Type for the role
)

// event has room for an event of any kind, so that all kinds can share one buffer.
type event struct {
	Message

	at, end int64 // in Unix nanoseconds
	kind    eventKind
	synced  bool
}

func (e *event) addTo(r *labv1.Recording) {
	switch e.kind {
	case sent:
		r.Sent = append(r.Sent, &labv1.SentMessage{
			UnixNanos:     e.at,
			Id:            e.ID.toProto(),
			Type:          e.Type,
			Bytes:         uint64(e.Bytes),
			Term:          e.Term,
			Index:         e.Index,
			Rejected:      e.Rejected,
			Entries:       e.Entries.toProto(),
			Chunk:         e.Chunk,
			Chunks:        e.Chunks,
			Dropped:       e.Dropped,
			ExceededLimit: uint64(e.ExceededLimit),
		})
	case received:
		r.Received = append(r.Received, &labv1.ReceivedMessage{UnixNanos: e.at, Id: e.ID.toProto()})
	case walWrite:
		r.WalWrites = append(r.WalWrites, &labv1.WalWrite{
			StartUnixNanos: e.at,
			EndUnixNanos:   e.end,
			Synced:         e.synced,
			Bytes:          uint64(e.Bytes),
			Entries:        e.Entries.toProto(),
		})
	case newRole:
		r.Roles = append(r.Roles, &labv1.RoleChange{UnixNanos: e.at, Role: e.Type, Term: e.Term})
	}
}

func (id MessageID) toProto() *labv1.MessageId {
	return &labv1.MessageId{From: id.From, To: id.To, Epoch: id.Epoch, Sequence: id.Sequence, Response: id.Response}
}

func (e *Entries) toProto() *labv1.Entries {
	if e.Count == 0 {
		return nil
	}
	return &labv1.Entries{
		Count:       e.Count,
		FirstIndex:  e.FirstIndex,
		LastIndex:   e.LastIndex,
		Writes:      e.Writes,
		PacedCount:  e.PacedCount,
		PacedChunk:  e.PacedChunk,
		PacedChunks: e.PacedChunks,
	}
}
