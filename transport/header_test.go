package transport

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The message has every field that a header can carry, so this also fails if Raft adds one.
func TestHeaderAgreesWithGeneratedCode(t *testing.T) {
	full := &pb.Message{Type: pb.MsgAppResp.Enum(), Reject: new(true), Context: []byte("context")}
	fields := full.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		switch field := fields.Get(i); {
		case field.Kind() == protoreflect.Uint64Kind:
			full.ProtoReflect().Set(field, protoreflect.ValueOfUint64(1<<(4*i)))
		case field.Kind() != protoreflect.MessageKind:
			require.True(t, full.ProtoReflect().Has(field), field.Name())
		}
	}

	for _, m := range []*pb.Message{full, {Type: pb.MsgApp.Enum(), Index: new(uint64(0)), Reject: new(false)}} {
		var got pb.Message
		require.NoError(t, proto.Unmarshal(encodeHeader(m, 0), &got))
		assert.True(t, proto.Equal(m, &got), "%v", &got)

		header, err := proto.Marshal(m)
		require.NoError(t, err)
		decoded, err := decodeHeader(&frame{Header: header})
		require.NoError(t, err)
		clear(header) // as the buffer's next user would
		assert.True(t, proto.Equal(m, decoded), "%v", decoded)
	}
}
