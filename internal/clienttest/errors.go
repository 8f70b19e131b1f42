package clienttest

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Rejection returns the error with which a node reports that it did not apply a request.
func Rejection(code codes.Code, message string) error {
	return statusError(code, message, &kvv1.Outcome{Applied: kvv1.Applied_APPLIED_NO})
}

// UnknownOutcome returns the error with which a node reports that it may have applied a request.
func UnknownOutcome(code codes.Code, message string) error {
	return statusError(code, message, &kvv1.Outcome{Applied: kvv1.Applied_APPLIED_UNKNOWN})
}

// notLeaderError returns the error with which a follower rejects a request for the leader.
func notLeaderError(hint *kvv1.NotLeader) error {
	return statusError(codes.FailedPrecondition, "not the leader", &kvv1.Outcome{Applied: kvv1.Applied_APPLIED_NO}, hint)
}

func statusError(code codes.Code, message string, details ...protoadapt.MessageV1) error {
	st, err := status.New(code, message).WithDetails(details...)
	if err != nil {
		panic(err) // generated messages always marshal
	}
	return st.Err()
}
