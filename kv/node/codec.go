package node

import (
	"bytes"
	"math"
	"slices"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// maxCopiedValueSize is the size in bytes up to which answers have copies of values. The store copies no larger ones.
const maxCopiedValueSize = 1 << 10

// clientCodec is gRPC's protobuf codec with faster decoding of Put and Stream requests. It
// copies the bytes of a request once, and keys and values refer to the copy. The stock
// decoder allocates three times per operation and copies a large value twice.
type clientCodec struct{ encoding.CodecV2 }

func newClientCodec() encoding.CodecV2 { return clientCodec{encoding.GetCodecV2(protocodec.Name)} }

// Unmarshal implements encoding.CodecV2. It doesn't keep data.
func (c clientCodec) Unmarshal(data mem.BufferSlice, v any) error {
	switch v.(type) {
	case *kvv1.StreamRequest, *kvv1.PutRequest:
		return decode(joined(data), v.(proto.Message))
	}
	return c.CodecV2.Unmarshal(data, v)
}

// decode decodes a request, which may then refer to src.
func decode(src []byte, req proto.Message) error {
	if m, ok := req.(*kvv1.StreamRequest); ok && decodeStreamRequest(src, m) {
		return nil
	}
	if m, ok := req.(*kvv1.PutRequest); ok && decodePutRequest(src, m) {
		return nil
	}
	return proto.Unmarshal(src, req)
}

// Marshal implements encoding.CodecV2. It doesn't copy large values that were read: clients that
// don't take their answers would fill the memory with copies.
func (c clientCodec) Marshal(v any) (mem.BufferSlice, error) {
	switch m := v.(type) {
	case *reservation:
		whole, err := c.Marshal(m.message)
		return m.cut(whole), err
	case *kvv1.GetResponse:
		if len(m.GetValue()) > maxCopiedValueSize {
			var e valueEncoder
			err := e.add(m, 7, &m.Value)
			return e.done, err
		}
	case *kvv1.CompareAndSwapResponse:
		if len(m.GetValue()) > maxCopiedValueSize {
			var e valueEncoder
			err := e.add(m, 8, &m.Value)
			return e.done, err
		}
	case *kvv1.StreamResponse:
		return referEach(c.CodecV2, m, 1, &m.Results, 10, resultValue)
	case *kvv1.BatchResponse:
		return referEach(c.CodecV2, m, 4, &m.Results, 10, resultValue)
	case *kvv1.ScanResponse:
		return referEach(c.CodecV2, m, 3, &m.Items, 2, func(item *kvv1.KeyValue) *[]byte { return &item.Value })
	}
	return c.CodecV2.Marshal(v)
}

func resultValue(r *kvv1.Result) *[]byte { return &r.Value }

// referEach encodes a message with references to the large values of its items.
func referEach[M proto.Message](codec encoding.CodecV2, m proto.Message, field protowire.Number, in *[]M,
	valueField protowire.Number, value func(M) *[]byte,
) (mem.BufferSlice, error) {
	items := *in
	if !slices.ContainsFunc(items, func(item M) bool { return len(*value(item)) > maxCopiedValueSize }) {
		return codec.Marshal(m)
	}
	*in = nil
	rest, err := proto.Marshal(m)
	*in = items
	e := valueEncoder{copied: rest}
	for _, item := range items {
		if err != nil {
			return nil, err
		}
		e.head(field, proto.Size(item))
		err = e.add(item, valueField, value(item))
	}
	return append(e.done, mem.SliceBuffer(e.copied)), err
}

// valueEncoder encodes messages one after another, with references to their large values.
type valueEncoder struct {
	done   mem.BufferSlice
	copied []byte // what comes after done
}

// add encodes a message with a value in one of its fields.
func (e *valueEncoder) add(m proto.Message, field protowire.Number, in *[]byte) (err error) {
	value := *in
	if len(value) > maxCopiedValueSize {
		*in = nil
	}
	e.copied, err = proto.MarshalOptions{}.MarshalAppend(e.copied, m)
	if len(value) > maxCopiedValueSize {
		*in = value
		e.head(field, len(value))
		e.done, e.copied = append(e.done, mem.SliceBuffer(e.copied), mem.SliceBuffer(value)), nil
	}
	return err
}

// head encodes the beginning of a field of n bytes.
func (e *valueEncoder) head(field protowire.Number, n int) {
	e.copied = protowire.AppendVarint(protowire.AppendTag(e.copied, field, protowire.BytesType), uint64(n))
}

// joined copies the bytes into one slice. Unlike make, bytes.Join doesn't clear the memory
// first.
func joined(data mem.BufferSlice) []byte {
	parts := make([][]byte, len(data))
	for i, b := range data {
		parts[i] = b.ReadOnlyData()
	}
	return bytes.Join(parts, nil)
}

// field reads one field with a known number and type. It returns false for any other field.
func field(b []byte) (number protowire.Number, value uint64, data, rest []byte, ok bool) {
	number, kind, n := protowire.ConsumeTag(b)
	if n < 0 {
		return 0, 0, nil, nil, false
	}
	b = b[n:]
	switch kind {
	case protowire.VarintType:
		value, n = protowire.ConsumeVarint(b)
	case protowire.BytesType:
		data, n = protowire.ConsumeBytes(b)
	default:
		return 0, 0, nil, nil, false
	}
	if n < 0 {
		return 0, 0, nil, nil, false
	}
	// Clip the data: an append to a key must not overwrite the following value.
	return number, value, slices.Clip(data), b[n:], true
}

// decodePutRequest decodes src into m, which then refers to src. It returns false if the
// request needs the stock decoder.
func decodePutRequest(src []byte, m *kvv1.PutRequest) bool {
	m.Reset()
	for len(src) > 0 {
		number, _, data, rest, ok := field(src)
		if !ok || data == nil {
			return false
		}
		switch number {
		case 1:
			m.Key = data
		case 2:
			m.Value = data
		default:
			return false
		}
		src = rest
	}
	return true
}

// decodeStreamRequest decodes a StreamRequest like decodePutRequest.
func decodeStreamRequest(src []byte, m *kvv1.StreamRequest) bool {
	m.Reset()
	count := 0
	for rest := src; len(rest) > 0; count++ {
		number, _, data, after, ok := field(rest)
		if !ok || number != 1 || data == nil {
			return false
		}
		rest = after
	}
	slab := make([]kvv1.Operation, count)
	m.Operations = make([]*kvv1.Operation, count)
	for i := range slab {
		_, _, data, rest, _ := field(src)
		if !decodeOperation(data, &slab[i]) {
			m.Reset()
			return false
		}
		m.Operations[i] = &slab[i]
		src = rest
	}
	return true
}

func decodeOperation(src []byte, op *kvv1.Operation) bool {
	for len(src) > 0 {
		number, value, data, rest, ok := field(src)
		if !ok || (data == nil) != (number < 3 || number > 5 && number < 8) || value > math.MaxInt32 && number > 1 {
			return false
		}
		switch number {
		case 1:
			op.Id = value
		case 2:
			op.Kind = kvv1.OperationKind(value)
		case 3:
			op.Key = data
		case 4:
			op.Value = data
		case 5:
			op.Expect = data
		case 6:
			op.ExpectAbsent = protowire.DecodeBool(value)
		case 7:
			op.Consistency = kvv1.Consistency(value)
		case 8:
			if op.Session != nil {
				return false // needs merging
			}
			op.Session = &kvv1.SessionCommand{}
			if proto.Unmarshal(data, op.Session) != nil {
				return false
			}
		default:
			return false
		}
		src = rest
	}
	return true
}
