package clienttest

import (
	"google.golang.org/grpc/codes"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Rejection returns the error with which a node reports that it did not apply a request.
func Rejection(code codes.Code, message string) error {
	return statusError(code, message, kvv1.Applied_APPLIED_NO, nil)
}

// UnknownOutcome returns the error with which a node reports that it may have applied a request.
func UnknownOutcome(code codes.Code, message string) error {
	return statusError(code, message, kvv1.Applied_APPLIED_UNKNOWN, nil)
}

// notLeaderError returns the error with which a follower rejects a request for the leader.
func notLeaderError(hint *kvv1.NotLeader) error {
	return statusError(codes.FailedPrecondition, "not the leader", kvv1.Applied_APPLIED_NO, hint)
}

func statusError(code codes.Code, message string, applied kvv1.Applied, hint *kvv1.NotLeader) error {
	return (&kvv1.OperationError{Code: uint32(code), Message: message, Applied: applied, NotLeader: hint}).Err()
}
