package kvv1

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Converting between unary messages and the operations and results of a stream copies every field
// to the field of the same name.
func TestConversionsCopyEveryField(t *testing.T) {
	session := &SessionCommand{SessionId: 1}
	for _, req := range []proto.Message{
		&PutRequest{Key: []byte("k"), Value: []byte("v"), Session: session},
		&GetRequest{Key: []byte("k"), Consistency: Consistency_CONSISTENCY_STALE},
		&DeleteRequest{Key: []byte("k"), Session: session},
		&CompareAndSwapRequest{
			Key:          []byte("k"),
			Value:        []byte("v"),
			Expect:       []byte("e"),
			ExpectAbsent: true,
			Session:      session,
		},
	} {
		op := &Operation{}
		assert.True(t, op.FromRequest(req))
		compareFields(t, req, op)
	}
	result := &Result{
		Revision:       1,
		AppliedIndex:   2,
		Version:        3,
		CreateRevision: 4,
		ModRevision:    5,
		Found:          true,
		Value:          []byte("v"),
		ValueOmitted:   true,
		Leader:         &NotLeader{LeaderId: 6},
	}
	for _, resp := range []proto.Message{&WriteResponse{}, &GetResponse{}, &DeleteResponse{}, &CompareAndSwapResponse{}} {
		result.CopyToResponse(resp)
		compareFields(t, resp, result)
	}
}

// compareFields checks that all fields of m are set and equal their counterparts in other.
func compareFields(t *testing.T, m, other proto.Message) {
	t.Helper()
	a := m.ProtoReflect()
	b := other.ProtoReflect()
	for i := range a.Descriptor().Fields().Len() {
		f := a.Descriptor().Fields().Get(i)
		name := f.Name()
		if name == "deleted" {
			name = "found"
		}
		g := b.Descriptor().Fields().ByName(name)
		assert.True(t, name == "succeeded" || a.Has(f), "%s is missing", f.FullName())
		assert.True(t, a.Get(f).Equal(b.Get(g)), "%s is %v, want %v", f.FullName(), a.Get(f), b.Get(g))
	}
}

func TestOperationErrorSurvivesAStatus(t *testing.T) {
	want := &OperationError{
		Code:            9,
		Message:         "rejected",
		Applied:         Applied_APPLIED_NO,
		NotLeader:       &NotLeader{LeaderId: 2},
		SessionRejected: &SessionRejected{Reason: SessionRejected_REASON_ENDED},
	}
	compareFields(t, OperationErrorOf(status.Convert(want.Err())), want)
}
