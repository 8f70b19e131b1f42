package transport

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// protoCodec implements codec=proto, which is what a user of grpc-go gets: the generated messages,
// grpc-go's protobuf codec and its buffer pool. It must be neither faster nor slower than that, so the
// conversions to and from the generated messages share the data of entries instead of copying it.
type protoCodec struct{ encoding.CodecV2 }

func (protoCodec) pool() mem.BufferPool { return mem.DefaultBufferPool() }

func (protoCodec) frameMessage(f *frame) any { return toProtoFrame(f) }

func (protoCodec) receiveFrame(recv func(any) error, in *incomingFrame) error {
	m := new(transportv1.Frame)
	if err := recv(m); err != nil {
		return err
	}
	in.frame = fromProtoFrame(m)
	if err := checkLayout(&in.frame, len(m.GetEntries()), m.GetFragment() != nil); err != nil {
		return invalidArgument(err)
	}
	return nil
}

func (protoCodec) sendChunk(send func(any) error, c *outgoingChunk) error {
	defer bufferPool.Put(c.data) // gRPC has marshaled a copy
	return send(&transportv1.SnapshotFrame{Offset: c.offset, Data: *c.data, Crc32C: checksum(*c.data), Last: c.isLast})
}

func (protoCodec) receiveChunk(recv func(any) error, c *incomingChunk) error {
	c.release()
	if err := recv(&c.fields); err != nil {
		return err
	}
	c.takeDataFromFields()
	return nil
}

// toProtoFrame converts f to the generated message type.
func toProtoFrame(f *frame) *transportv1.Frame {
	m := &transportv1.Frame{Sequence: f.Sequence, Epoch: f.Epoch, From: f.From, To: f.To, Header: f.Header}
	entries := make([]transportv1.Entry, len(f.Entries))
	m.Entries = make([]*transportv1.Entry, len(f.Entries))
	for i, e := range f.Entries {
		entries[i] = transportv1.Entry{Type: (*int32)(e.Type), Term: e.Term, Index: e.Index, Data: e.Data}
		m.Entries[i] = &entries[i]
	}
	if frag := &f.Fragment; frag.Total > 0 {
		m.Fragment = &transportv1.Fragment{Offset: frag.Offset, Total: frag.Total, Data: joinParts(frag.Data)}
	}
	return m
}

// fromProtoFrame is the inverse of toProtoFrame.
func fromProtoFrame(m *transportv1.Frame) frame {
	f := frame{Sequence: m.GetSequence(), Epoch: m.GetEpoch(), From: m.GetFrom(), To: m.GetTo(), Header: m.GetHeader()}
	if count := len(m.GetEntries()); count > 0 {
		entries := make([]pb.Entry, count)
		f.Entries = make([]*pb.Entry, count)
		for i, e := range m.GetEntries() {
			entries[i] = pb.Entry{Type: (*pb.EntryType)(e.Type), Term: e.Term, Index: e.Index, Data: slices.Clip(e.Data)}
			f.Entries[i] = &entries[i]
		}
	}
	if frag := m.GetFragment(); frag != nil {
		f.Fragment = fragment{Offset: frag.GetOffset(), Total: frag.GetTotal(), Data: [][]byte{frag.GetData()}}
	}
	return f
}

// joinParts returns the data of a fragment as the one slice that generated code needs. Only the first
// fragment of an entry has several parts, and appendFragments keeps it as short as it can.
func joinParts(parts [][]byte) []byte {
	if len(parts) == 1 {
		return parts[0]
	}
	return slices.Concat(parts...)
}
