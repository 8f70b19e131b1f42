package kvcodec

import (
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Field numbers from kv.proto that the decoder needs.
const (
	putRequestKeyField     protowire.Number = 1
	putRequestValueField   protowire.Number = 2
	putRequestSessionField protowire.Number = 3

	streamRequestOperationsField protowire.Number = 1

	operationIDField           protowire.Number = 1
	operationKindField         protowire.Number = 2
	operationKeyField          protowire.Number = 3
	operationValueField        protowire.Number = 4
	operationExpectField       protowire.Number = 5
	operationExpectAbsentField protowire.Number = 6
	operationConsistencyField  protowire.Number = 7
	operationSessionField      protowire.Number = 8
)

// decodeRequest decodes src into req, which may alias src afterward. The hand-written decoders
// handle only the common cases; anything else, including malformed input, falls back to the stock
// decoder.
func decodeRequest(src []byte, req proto.Message) error {
	if m, ok := req.(*kvv1.StreamRequest); ok && decodeStreamRequest(src, m) {
		return nil
	}
	if m, ok := req.(*kvv1.PutRequest); ok && decodePutRequest(src, m) {
		return nil
	}
	return proto.Unmarshal(src, req)
}

// consumeField parses the first field in src. It returns a varint field in varint, with a nil data,
// and a length-delimited field in data. ok is false for other wire types and for malformed input.
func consumeField(src []byte) (number protowire.Number, varint uint64, data, rest []byte, ok bool) {
	number, wireType, n := protowire.ConsumeTag(src)
	if n < 0 {
		return 0, 0, nil, nil, false
	}
	src = src[n:]
	switch wireType {
	case protowire.VarintType:
		varint, n = protowire.ConsumeVarint(src)
	case protowire.BytesType:
		data, n = protowire.ConsumeBytes(src)
	default:
		return 0, 0, nil, nil, false
	}
	if n < 0 {
		return 0, 0, nil, nil, false
	}
	// Clip data so that appending to a key can't overwrite the value that follows it.
	return number, varint, slices.Clip(data), src[n:], true
}

// decodePutRequest decodes src into m, which aliases src afterward. It returns false if the request
// needs the stock decoder.
func decodePutRequest(src []byte, m *kvv1.PutRequest) bool {
	m.Reset()
	for len(src) > 0 {
		number, _, data, rest, ok := consumeField(src)
		if !ok || data == nil {
			return false
		}
		switch number {
		case putRequestKeyField:
			m.Key = data
		case putRequestValueField:
			m.Value = data
		case putRequestSessionField:
			if !decodeSession(data, &m.Session) {
				return false
			}
		default:
			return false
		}
		src = rest
	}
	return true
}

// decodeStreamRequest is like decodePutRequest for a StreamRequest.
func decodeStreamRequest(src []byte, m *kvv1.StreamRequest) bool {
	m.Reset()

	// Count the operations first, so that they can share one allocation.
	count := 0
	for remaining := src; len(remaining) > 0; count++ {
		number, _, data, rest, ok := consumeField(remaining)
		if !ok || number != streamRequestOperationsField || data == nil {
			return false
		}
		remaining = rest
	}

	operations := make([]kvv1.Operation, count)
	m.Operations = make([]*kvv1.Operation, count)
	for i := range operations {
		_, _, data, rest, _ := consumeField(src)
		if !decodeOperation(data, &operations[i]) {
			m.Reset()
			return false
		}
		m.Operations[i] = &operations[i]
		src = rest
	}
	return true
}

// decodeOperation is like decodePutRequest for an Operation, which must be empty.
func decodeOperation(src []byte, op *kvv1.Operation) bool {
	for len(src) > 0 {
		number, varint, data, rest, ok := consumeField(src)
		hasWrongWireType := (data == nil) != isOperationVarintField(number)
		overflowsInt32 := varint > math.MaxInt32 && number != operationIDField
		if !ok || hasWrongWireType || overflowsInt32 {
			return false
		}
		switch number {
		case operationIDField:
			op.Id = varint
		case operationKindField:
			op.Kind = kvv1.OperationKind(varint)
		case operationKeyField:
			op.Key = data
		case operationValueField:
			op.Value = data
		case operationExpectField:
			op.Expect = data
		case operationExpectAbsentField:
			op.ExpectAbsent = protowire.DecodeBool(varint)
		case operationConsistencyField:
			op.Consistency = kvv1.Consistency(varint)
		case operationSessionField:
			if !decodeSession(data, &op.Session) {
				return false
			}
		default:
			return false
		}
		src = rest
	}
	return true
}

// decodeSession decodes src into a request's session field. It returns false if the request needs
// the stock decoder.
func decodeSession(src []byte, field **kvv1.SessionCommand) bool {
	if *field != nil {
		return false // repeated occurrences of a message field have to be merged
	}
	*field = &kvv1.SessionCommand{}
	return proto.Unmarshal(src, *field) == nil
}

func isOperationVarintField(number protowire.Number) bool {
	switch number {
	case operationIDField, operationKindField, operationExpectAbsentField, operationConsistencyField:
		return true
	default:
		return false
	}
}
