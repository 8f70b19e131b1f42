// Package kvtest holds helpers for the tests that call the KV service.
package kvtest

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// ErrorDetails returns the code and details of a gRPC status. Missing details are zero.
func ErrorDetails(err error) (code codes.Code, applied kvv1.Applied, leader *kvv1.NotLeader) {
	st := status.Convert(err)
	reported := kvv1.OperationErrorOf(st)
	return st.Code(), reported.GetApplied(), reported.GetNotLeader()
}

// RequireStatus requires err to be a gRPC status with the given code and outcome, whose message
// contains text.
func RequireStatus(t *testing.T, err error, code codes.Code, applied kvv1.Applied, text string) {
	t.Helper()
	require.ErrorContains(t, err, text)
	got, outcome, _ := ErrorDetails(err)
	require.Equal(t, []any{code, applied}, []any{got, outcome}, "%v", err)
}

// Exchange sends ops in one message and returns the results in the next response.
func Exchange(t *testing.T, stream kvv1.KV_StreamClient, ops ...*kvv1.Operation) []*kvv1.Result {
	t.Helper()
	require.NoError(t, stream.Send(&kvv1.StreamRequest{Operations: ops}))
	resp, err := stream.Recv()
	require.NoError(t, err)
	return resp.GetResults()
}
