package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/testutil"
	"raftlab/kv"
	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

var testTranslator = errorTranslator{leader: func() *kvv1.NotLeader {
	return &kvv1.NotLeader{LeaderId: 2, LeaderAddress: "127.0.0.1:2"}
}}

// errorDetails returns the details of an error. Missing details are zero.
func errorDetails(err error) (code codes.Code, applied kvv1.Applied, leader *kvv1.NotLeader) {
	st := status.Convert(err)
	for _, d := range st.Details() {
		switch d := d.(type) {
		case *kvv1.Outcome:
			applied = d.GetApplied()
		case *kvv1.NotLeader:
			leader = d
		}
	}
	return st.Code(), applied, leader
}

const (
	notApplied         = kvv1.Applied_APPLIED_NO
	outcomeUnknown     = kvv1.Applied_APPLIED_UNKNOWN
	outcomeUnspecified = kvv1.Applied_APPLIED_UNSPECIFIED

	linearizable = kvv1.Consistency_CONSISTENCY_LINEARIZABLE
	stale        = kvv1.Consistency_CONSISTENCY_STALE
	lease        = kvv1.Consistency_CONSISTENCY_LEASE
)

// requireStatus requires an error of a call with this code and outcome. Its message has the text.
func requireStatus(t *testing.T, err error, code codes.Code, applied kvv1.Applied, text string) {
	t.Helper()
	require.ErrorContains(t, err, text)
	got, outcome, _ := errorDetails(err)
	require.Equal(t, []any{code, applied}, []any{got, outcome}, "%v", err)
}

func TestErrorTranslation(t *testing.T) {
	for _, test := range []struct {
		err     error
		code    codes.Code
		applied kvv1.Applied
		http    int // whether a client should try again: 429, 503 or 504
		text    string
	}{
		{replica.ErrNotLeader, codes.FailedPrecondition, notApplied, 503, "not the leader"},
		{replica.ErrOverloaded, codes.ResourceExhausted, notApplied, 429, "overloaded"},
		{replica.ErrTooLarge, codes.InvalidArgument, notApplied, 400, "entry too large"},
		{replica.ErrUnknownOutcome, codes.Unavailable, outcomeUnknown, 503, "this node lost leadership or stopped before it learned whether the write was committed"},
		{replica.ErrStopped, codes.Unavailable, notApplied, 503, "node is stopping"},
		{replica.ErrNoLeader, codes.Unavailable, notApplied, 503, "no leader"},
		{replica.ErrBehind, codes.Unavailable, notApplied, 503, "this node is too far behind the leader"},
		{fmt.Errorf("%w: node 9 is not a member", replica.ErrRejected), codes.FailedPrecondition, notApplied, 400, "rejected: node 9 is not a member"},
		{fmt.Errorf("%w: may still finish: %w", replica.ErrUnknownOutcome, context.DeadlineExceeded), codes.DeadlineExceeded, outcomeUnknown, 504, "outcome unknown: may still finish: context deadline exceeded"},
		{context.DeadlineExceeded, codes.DeadlineExceeded, notApplied, 504, "context deadline exceeded"},
		{context.Canceled, codes.Canceled, notApplied, 499, "context canceled"},
		{interruptedError(context.DeadlineExceeded, writeMayApply), codes.DeadlineExceeded, outcomeUnknown, 504, "context deadline exceeded: the write was proposed and may still be applied"},
		{interruptedError(context.Canceled, writeMayApply), codes.Canceled, outcomeUnknown, 499, "context canceled: the write was proposed and may still be applied"},
		{errPageTokenExpired, codes.FailedPrecondition, notApplied, 400, "page token expired, or belongs to another node"},
		{errPageTokenInvalid, codes.InvalidArgument, notApplied, 400, "page_token is not one that Scan gave out"},
		{errPageTokenMismatch, codes.InvalidArgument, notApplied, 400, "page_token was given out for another range"},
		{invalidf("key is empty"), codes.InvalidArgument, notApplied, 400, "key is empty"},
		{replica.ErrFull, codes.ResourceExhausted, notApplied, 429, "full"},
		{sessionErrors[kv.RejectedSessionFull], codes.ResourceExhausted, notApplied, 429, "too many or too large answers that are not acknowledged"},
		{sessionErrors[kv.RejectedSessionExpired], codes.FailedPrecondition, outcomeUnknown, 400, "the session has ended: it was unused for too long, was closed, or made room for newer ones"},
		{errNoSession, codes.InvalidArgument, notApplied, 400, "session.session_id is 0, which is no session"},
		// After an unexpected error, the write may have been applied.
		{errors.New("surprise"), codes.Internal, outcomeUnknown, 500, "surprise"},
	} {
		t.Run(test.text, func(t *testing.T) {
			want := &kvv1.OperationError{Code: uint32(test.code), Message: test.text, Applied: test.applied}
			if errors.Is(test.err, replica.ErrNotLeader) {
				want.NotLeader = testTranslator.leader()
			}
			if e, ok := errors.AsType[*clientError](test.err); ok {
				want.SessionRejected = e.session
			}
			testutil.Equal(t, want, testTranslator.toOperationError(test.err))
			err := testTranslator.toStatus(test.err)
			requireStatus(t, err, test.code, test.applied, test.text)
			_, _, leader := errorDetails(err)
			testutil.Equal(t, want.GetNotLeader(), leader)
			w := httptest.NewRecorder()
			writeError(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil), err)
			assert.Equal(t, test.http, w.Code)
			assert.Contains(t, w.Body.String(), test.applied.String())
		})
	}
	assert.NoError(t, testTranslator.toStatus(nil), "nil does not stay nil")
	leaderless := errorTranslator{leader: func() *kvv1.NotLeader { return &kvv1.NotLeader{} }}
	for _, err := range []error{replica.ErrNotLeader, replica.ErrNoLeader} {
		assert.Equal(t, "no leader: a majority of the nodes must run and reach each other, see raftkv cluster status", status.Convert(leaderless.toStatus(err)).Message())
	}
}
