package transport

import (
	"encoding/binary"
	"math"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// toProtoFrame converts a frame to the generated message, for codec proto. This codec is the
// baseline: a program without its own codec.
func toProtoFrame(f *Frame) *transportv1.Frame {
	g := &transportv1.Frame{Sequence: f.Sequence, Epoch: f.Epoch, From: f.From, To: f.To, Header: f.Header}
	for _, e := range f.Entries {
		b, _ := proto.Marshal(e) // fails for invalid strings only
		g.Entries = append(g.Entries, b)
	}
	if p := &f.Fragment; p.Total > 0 {
		g.Fragment = &transportv1.Fragment{Offset: p.Offset, Total: p.Total, Data: slices.Concat(p.Data...)}
	}
	return g
}

// minZeroCopySize is the smallest data that a node passes to gRPC without a copy. Each piece
// costs gRPC one buffer, plus one for the bytes that follow. In BenchmarkScatter this costs
// as much as copying 2 KiB, and less than copying 4 KiB.
const minZeroCopySize = 4 << 10

// encodeZeroCopy encodes a frame but copies only data of less than least bytes. Larger data
// stays in the log's memory, which the frames of all followers share.
func encodeZeroCopy(f *Frame, least int) mem.BufferSlice {
	large, bytes := 0, 0
	count := func(data []byte) {
		if len(data) >= least {
			large++
			bytes += len(data)
		}
	}
	for _, e := range f.Entries {
		count(e.Data)
	}
	for _, data := range f.Fragment.Data {
		count(data)
	}
	if large == 0 {
		if mem.IsBelowBufferPoolingThreshold(f.Size()) {
			return mem.BufferSlice{mem.SliceBuffer(appendFrame(make([]byte, 0, f.Size()), f))}
		}
		buf := bufferPool.Get(f.Size())
		*buf = appendFrame((*buf)[:0], f)
		return mem.BufferSlice{mem.NewBuffer(buf, bufferPool)}
	}
	w := writer{buf: make([]byte, 0, f.Size()-bytes), pieces: make([]piece, 0, 2*large+1), least: least}
	w.frame(f)
	w.cut()
	out := make(mem.BufferSlice, len(w.pieces))
	for i := range w.pieces {
		out[i] = &w.pieces[i]
	}
	return out
}

// piece is an unpooled buffer. As a pointer it becomes a mem.Buffer without an allocation.
type piece struct{ mem.SliceBuffer }

func appendFrame(dst []byte, f *Frame) []byte {
	w := writer{buf: dst, least: math.MaxInt}
	w.frame(f)
	return w.buf
}

// writer encodes a frame into pieces. Data of at least least bytes becomes a piece without
// a copy. buf must have room for everything else, because the other pieces refer to it.
type writer struct {
	buf    []byte
	from   int // start of the current piece in buf
	pieces []piece
	least  int
}

// data appends bytes, without a copy if they are large.
func (w *writer) data(p []byte) {
	if len(p) < w.least {
		w.buf = append(w.buf, p...)
		return
	}
	w.cut()
	w.pieces = append(w.pieces, piece{p})
}

// cut ends the current piece of buf.
func (w *writer) cut() {
	if n := len(w.buf); n > w.from {
		w.pieces = append(w.pieces, piece{w.buf[w.from:n:n]})
		w.from = n
	}
}

func (w *writer) frame(f *Frame) {
	for i, v := range []uint64{f.Sequence, f.Epoch, f.From, f.To} {
		w.buf = appendFixed64(w.buf, protowire.Number(i+1), v)
	}
	if f.Header != nil {
		w.buf = append(appendVarint(w.buf, 5, protowire.BytesType, uint64(len(f.Header))), f.Header...)
	}
	for _, e := range f.Entries {
		w.buf = appendVarint(w.buf, 6, protowire.BytesType, uint64(entrySize(e)))
		w.buf = appendEntryHead(w.buf, e)
		w.data(e.Data)
	}
	p := &f.Fragment
	if p.Total == 0 {
		return
	}
	w.buf = appendVarint(w.buf, 7, protowire.BytesType, uint64(fragmentSize(p)))
	if p.Offset > 0 {
		w.buf = appendFixed64(w.buf, 1, p.Offset)
	}
	w.buf = appendFixed64(w.buf, 2, p.Total)
	w.buf = appendVarint(w.buf, 3, protowire.BytesType, uint64(p.Len()))
	for _, b := range p.Data {
		w.data(b)
	}
}

func appendFixed64(dst []byte, number protowire.Number, v uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(dst, byte(number)<<3|byte(protowire.Fixed64Type)), v)
}

// appendVarint appends a field with a number, or the tag and length of a bytes field.
func appendVarint(dst []byte, number protowire.Number, t protowire.Type, v uint64) []byte {
	return binary.AppendUvarint(append(dst, byte(number)<<3|byte(t)), v)
}

// appendEntryHead appends the encoding of an entry up to its data.
func appendEntryHead(dst []byte, e *pb.Entry) []byte {
	if e.Type != nil {
		dst = appendVarint(dst, 1, protowire.VarintType, uint64(*e.Type))
	}
	if e.Term != nil {
		dst = appendVarint(dst, 2, protowire.VarintType, *e.Term)
	}
	if e.Index != nil {
		dst = appendVarint(dst, 3, protowire.VarintType, *e.Index)
	}
	if e.Data != nil {
		dst = appendVarint(dst, 4, protowire.BytesType, uint64(len(e.Data)))
	}
	return dst
}
