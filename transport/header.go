package transport

import (
	"bytes"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// A frame's header is an encoded raftpb.Message without entries. The generated code would allocate each of its
// fields separately, for every message.

// Field numbers of raftpb.Message, apart from those of [integerFields].
const (
	messageFieldType      protowire.Number = 1
	messageFieldEntries   protowire.Number = 7
	messageFieldSnapshot  protowire.Number = 9
	messageFieldReject    protowire.Number = 10
	messageFieldContext   protowire.Number = 12
	messageFieldVote      protowire.Number = 13 // the last of the integer fields
	messageFieldResponses protowire.Number = 14
)

// integerFields returns the addresses of the uint64 fields of m, by their field numbers. The other elements are nil.
func integerFields(m *pb.Message) [messageFieldVote + 1]**uint64 {
	return [...]**uint64{
		2: &m.To, 3: &m.From, 4: &m.Term, 5: &m.LogTerm, 6: &m.Index, 8: &m.Commit, 11: &m.RejectHint, 13: &m.Vote,
	}
}

// headerOf returns a shallow copy of m without its entries and its snapshot.
func headerOf(m *pb.Message) *pb.Message {
	return &pb.Message{
		Type:       m.Type,
		To:         m.To,
		From:       m.From,
		Term:       m.Term,
		LogTerm:    m.LogTerm,
		Index:      m.Index,
		Commit:     m.Commit,
		Vote:       m.Vote,
		Reject:     m.Reject,
		RejectHint: m.RejectHint,
		Context:    m.Context,
	}
}

// encodeHeader encodes m without its entries, as if it started at m.Entries[first]. For an append,
// the result is a valid MsgApp that follows the preceding entry. Its commit index may lie beyond its
// last entry, in which case Raft uses the lower of the two.
func encodeHeader(m *pb.Message, first int) []byte {
	const usualSize = 32
	header := headerOf(m)
	if first > 0 {
		previous := m.Entries[first-1]
		header.LogTerm = previous.Term
		header.Index = previous.Index
	}

	encoded := appendVarint(make([]byte, 0, usualSize), messageFieldType, uint64(header.GetType()))
	for number, field := range integerFields(header) {
		if field != nil && *field != nil {
			encoded = appendVarint(encoded, protowire.Number(number), **field)
		}
	}
	if header.Reject != nil {
		encoded = appendVarint(encoded, messageFieldReject, protowire.EncodeBool(*header.Reject))
	}
	if header.Context != nil {
		encoded = append(appendLength(encoded, messageFieldContext, len(header.Context)), header.Context...)
	}
	return encoded
}

// messageStorage holds a message together with the values that its pointer fields refer to.
type messageStorage struct {
	message     pb.Message
	messageType pb.MessageType
	reject      bool
	integers    [messageFieldVote + 1]uint64
}

// decodeHeader returns a frame's Raft message without its entries, or nil if the frame has no
// header. The message does not refer to the frame.
func decodeHeader(f *frame) (*pb.Message, error) {
	if f.Header == nil {
		return nil, nil //nolint:nilnil // as documented
	}
	s := new(messageStorage)
	m := &s.message
	integers := integerFields(m)
	r := fieldReader{buf: f.Header}
	for r.next() {
		switch number := r.field; {
		case number == messageFieldEntries, number == messageFieldSnapshot, number == messageFieldResponses:
			return nil, fmt.Errorf("%w: header contains entries, a snapshot or responses", errMalformed)
		case number == messageFieldType && r.expect(protowire.VarintType):
			s.messageType = pb.MessageType(r.value) // validateMessage rejects unknown types
			m.Type = &s.messageType
		case number == messageFieldReject && r.expect(protowire.VarintType):
			s.reject = protowire.DecodeBool(r.value)
			m.Reject = &s.reject
		case number == messageFieldContext && r.expect(protowire.BytesType):
			m.Context = bytes.Clone(r.bytes)
		case number <= messageFieldVote && integers[number] != nil && r.expect(protowire.VarintType):
			s.integers[number] = r.value
			*integers[number] = &s.integers[number]
		}
	}
	if r.err != nil {
		return nil, fmt.Errorf("header: %w", r.err)
	}
	return m, nil
}
