package kvv1

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
)

// FromRequest fills op, which must be empty, with the operation of a unary request. op then shares
// the request's byte slices. FromRequest returns false, and leaves op unchanged, if req is not a
// put, get, delete or compare-and-swap request.
func (op *Operation) FromRequest(req proto.Message) bool {
	switch req := req.(type) {
	case *PutRequest:
		op.Kind = OperationKind_OPERATION_KIND_PUT
		op.Key = req.GetKey()
		op.Value = req.GetValue()
		op.Session = req.GetSession()
	case *GetRequest:
		op.Kind = OperationKind_OPERATION_KIND_GET
		op.Key = req.GetKey()
		op.Consistency = req.GetConsistency()
	case *DeleteRequest:
		op.Kind = OperationKind_OPERATION_KIND_DELETE
		op.Key = req.GetKey()
		op.Session = req.GetSession()
	case *CompareAndSwapRequest:
		op.Kind = OperationKind_OPERATION_KIND_COMPARE_AND_SWAP
		op.Key = req.GetKey()
		op.Value = req.GetValue()
		op.Session = req.GetSession()
		op.Expect = req.GetExpect()
		op.ExpectAbsent = req.GetExpectAbsent()
	default:
		return false
	}
	return true
}

// CopyToResponse copies the result of a successful operation into resp, the response of the
// corresponding unary RPC. resp then shares r's value. Other message types are left unchanged.
func (r *Result) CopyToResponse(resp proto.Message) {
	switch resp := resp.(type) {
	case *WriteResponse:
		resp.Leader = r.GetLeader()
		resp.Revision = r.GetRevision()
		resp.AppliedIndex = r.GetAppliedIndex()
		resp.Version = r.GetVersion()
		resp.CreateRevision = r.GetCreateRevision()
		resp.ModRevision = r.GetModRevision()
	case *GetResponse:
		resp.Leader = r.GetLeader()
		resp.Revision = r.GetRevision()
		resp.AppliedIndex = r.GetAppliedIndex()
		resp.Found = r.GetFound()
		resp.Value = r.GetValue()
		resp.Version = r.GetVersion()
		resp.CreateRevision = r.GetCreateRevision()
		resp.ModRevision = r.GetModRevision()
	case *DeleteResponse:
		resp.Leader = r.GetLeader()
		resp.Revision = r.GetRevision()
		resp.AppliedIndex = r.GetAppliedIndex()
		resp.Deleted = r.GetFound()
	case *CompareAndSwapResponse:
		resp.Leader = r.GetLeader()
		resp.Revision = r.GetRevision()
		resp.AppliedIndex = r.GetAppliedIndex()
		resp.Succeeded = r.GetSucceeded()
		resp.Version = r.GetVersion()
		resp.CreateRevision = r.GetCreateRevision()
		resp.ModRevision = r.GetModRevision()
		if !r.GetSucceeded() {
			resp.Found = r.GetFound()
			resp.Value = r.GetValue()
			resp.ValueOmitted = r.GetValueOmitted()
		}
	}
}

// Err returns the gRPC status error that a unary RPC would return for the same failure, with the
// same details. It returns nil if e is nil.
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
	if e.GetSessionRejected() != nil {
		details = append(details, e.GetSessionRejected())
	}
	st := status.New(codes.Code(e.GetCode()), e.GetMessage())
	if detailed, err := st.WithDetails(details...); err == nil { // these details always marshal
		st = detailed
	}
	return st.Err()
}

// OperationErrorOf is the inverse of [OperationError.Err]. The fields for which st has no detail are zero.
func OperationErrorOf(st *status.Status) *OperationError {
	e := &OperationError{Code: uint32(st.Code()), Message: st.Message()}
	for _, detail := range st.Details() {
		switch detail := detail.(type) {
		case *Outcome:
			e.Applied = detail.GetApplied()
		case *NotLeader:
			e.NotLeader = detail
		case *SessionRejected:
			e.SessionRejected = detail
		}
	}
	return e
}
