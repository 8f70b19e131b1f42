package kvv1

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
)

// FromRequest makes op, which must be empty, the operation that a unary request asks for. It refers to
// the request's bytes. It returns false for requests that are no single operation.
func (op *Operation) FromRequest(req proto.Message) bool {
	switch req := req.(type) {
	case *PutRequest:
		op.Kind, op.Key, op.Value, op.Session = OperationKind_OPERATION_KIND_PUT, req.GetKey(), req.GetValue(), req.GetSession()
	case *GetRequest:
		op.Kind, op.Key, op.Consistency = OperationKind_OPERATION_KIND_GET, req.GetKey(), req.GetConsistency()
	case *DeleteRequest:
		op.Kind, op.Key, op.Session = OperationKind_OPERATION_KIND_DELETE, req.GetKey(), req.GetSession()
	case *CompareAndSwapRequest:
		op.Kind, op.Key, op.Value, op.Session = OperationKind_OPERATION_KIND_COMPARE_AND_SWAP, req.GetKey(), req.GetValue(), req.GetSession()
		op.Expect, op.ExpectAbsent = req.GetExpect(), req.GetExpectAbsent()
	default:
		return false
	}
	return true
}

// Respond copies the result of a successful operation to the response of its unary method.
func (r *Result) Respond(resp proto.Message) {
	switch resp := resp.(type) {
	case *WriteResponse:
		resp.Leader = r.GetLeader()
		resp.Revision, resp.AppliedIndex = r.GetRevision(), r.GetAppliedIndex()
		resp.Version, resp.CreateRevision, resp.ModRevision = r.GetVersion(), r.GetCreateRevision(), r.GetModRevision()
	case *GetResponse:
		resp.Leader = r.GetLeader()
		resp.Revision, resp.AppliedIndex, resp.Found, resp.Value = r.GetRevision(), r.GetAppliedIndex(), r.GetFound(), r.GetValue()
		resp.Version, resp.CreateRevision, resp.ModRevision = r.GetVersion(), r.GetCreateRevision(), r.GetModRevision()
	case *DeleteResponse:
		resp.Leader = r.GetLeader()
		resp.Revision, resp.AppliedIndex, resp.Deleted = r.GetRevision(), r.GetAppliedIndex(), r.GetFound()
	case *CompareAndSwapResponse:
		resp.Leader = r.GetLeader()
		resp.Revision, resp.AppliedIndex, resp.Succeeded = r.GetRevision(), r.GetAppliedIndex(), r.GetSucceeded()
		resp.Version, resp.CreateRevision, resp.ModRevision = r.GetVersion(), r.GetCreateRevision(), r.GetModRevision()
		if !r.GetSucceeded() {
			resp.Found, resp.Value, resp.ValueOmitted = r.GetFound(), r.GetValue(), r.GetValueOmitted()
		}
	}
}

// Err returns the gRPC status with which a unary call fails for the same reason, and nil for nil.
func (e *OperationError) Err() error {
	if e == nil {
		return nil
	}
	var details []protoadapt.MessageV1
	if e.GetApplied() != Applied_APPLIED_UNSPECIFIED {
		details = append(details, &Outcome{Applied: e.GetApplied()})
	}
	if e.GetNotLeader() != nil {
		details = append(details, e.GetNotLeader())
	}
	if e.GetSessionRefused() != nil {
		details = append(details, e.GetSessionRefused())
	}
	st := status.New(codes.Code(e.GetCode()), e.GetMessage())
	if detailed, err := st.WithDetails(details...); err == nil { // these details always marshal
		st = detailed
	}
	return st.Err()
}
