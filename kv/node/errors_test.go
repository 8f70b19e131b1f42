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
	"raftlab/kv/internal/httpapi"
	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

var testTranslator = errorTranslator{leader: func() *kvv1.NotLeader {
	return &kvv1.NotLeader{LeaderId: 2, LeaderAddress: "127.0.0.1:2"}
}}

// errorDetails returns the code and details of a gRPC status. Missing details are zero.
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

// requireStatus requires err to be a gRPC status with the given code and outcome, whose message
// contains text.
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
		http    int // 429, 503 and 504 tell the client to retry
		text    string
	}{
		{
			err:     replica.ErrNotLeader,
			code:    codes.FailedPrecondition,
			applied: notApplied,
			http:    503,
			text:    "not the leader",
		},
		{err: replica.ErrOverloaded, code: codes.ResourceExhausted, applied: notApplied, http: 429, text: "overloaded"},
		{err: replica.ErrTooLarge, code: codes.InvalidArgument, applied: notApplied, http: 400, text: "entry too large"},
		{
			err:     replica.ErrUnknownOutcome,
			code:    codes.Unavailable,
			applied: outcomeUnknown,
			http:    503,
			text:    "this node lost leadership or stopped before it learned whether the write was committed",
		},
		{err: replica.ErrStopped, code: codes.Unavailable, applied: notApplied, http: 503, text: "node is stopping"},
		{err: replica.ErrNoLeader, code: codes.Unavailable, applied: notApplied, http: 503, text: "no leader"},
		{
			err:     replica.ErrBehind,
			code:    codes.Unavailable,
			applied: notApplied,
			http:    503,
			text:    "this node is too far behind the leader",
		},
		{
			err:     fmt.Errorf("%w: node 9 is not a member", replica.ErrRejected),
			code:    codes.FailedPrecondition,
			applied: notApplied,
			http:    400,
			text:    "rejected: node 9 is not a member",
		},
		{
			err:     fmt.Errorf("%w: may still finish: %w", replica.ErrUnknownOutcome, context.DeadlineExceeded),
			code:    codes.DeadlineExceeded,
			applied: outcomeUnknown,
			http:    504,
			text:    "outcome unknown: may still finish: context deadline exceeded",
		},
		{
			err:     context.DeadlineExceeded,
			code:    codes.DeadlineExceeded,
			applied: notApplied,
			http:    504,
			text:    "context deadline exceeded",
		},
		{err: context.Canceled, code: codes.Canceled, applied: notApplied, http: 499, text: "context canceled"},
		{
			err:     interruptedError(context.DeadlineExceeded, writeMayApply),
			code:    codes.DeadlineExceeded,
			applied: outcomeUnknown,
			http:    504,
			text:    "context deadline exceeded: the write was proposed and may still be applied",
		},
		{
			err:     interruptedError(context.Canceled, writeMayApply),
			code:    codes.Canceled,
			applied: outcomeUnknown,
			http:    499,
			text:    "context canceled: the write was proposed and may still be applied",
		},
		{
			err:     errPageTokenExpired,
			code:    codes.FailedPrecondition,
			applied: notApplied,
			http:    400,
			text:    "page token expired, or belongs to another node",
		},
		{
			err:     errPageTokenInvalid,
			code:    codes.InvalidArgument,
			applied: notApplied,
			http:    400,
			text:    "page_token was not issued by Scan",
		},
		{
			err:     errPageTokenMismatch,
			code:    codes.InvalidArgument,
			applied: notApplied,
			http:    400,
			text:    "page_token was issued for a different range",
		},
		{
			err:     invalidf("key is empty"),
			code:    codes.InvalidArgument,
			applied: notApplied,
			http:    400,
			text:    "key is empty",
		},
		{err: replica.ErrFull, code: codes.ResourceExhausted, applied: notApplied, http: 429, text: "full"},
		{
			err:     sessionErrors[kv.RejectedSessionFull],
			code:    codes.ResourceExhausted,
			applied: notApplied,
			http:    429,
			text:    "the session's unacknowledged responses are too many or too large",
		},
		{
			err:     sessionErrors[kv.RejectedSessionExpired],
			code:    codes.FailedPrecondition,
			applied: outcomeUnknown,
			http:    400,
			text:    "the session has ended: it expired, was closed, or was evicted by newer sessions",
		},
		{
			err:     errNoSession,
			code:    codes.InvalidArgument,
			applied: notApplied,
			http:    400,
			text:    "session.session_id is 0, which is not a valid session",
		},
		// After an unexpected error, the write may have been applied.
		{err: errors.New("surprise"), code: codes.Internal, applied: outcomeUnknown, http: 500, text: "surprise"},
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
			httpapi.WriteError(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil), err)
			assert.Equal(t, test.http, w.Code)
			assert.Contains(t, w.Body.String(), test.applied.String())
		})
	}
	assert.NoError(t, testTranslator.toStatus(nil), "the status for a nil error")
	leaderless := errorTranslator{leader: func() *kvv1.NotLeader { return &kvv1.NotLeader{} }}
	for _, err := range []error{replica.ErrNotLeader, replica.ErrNoLeader} {
		assert.Equal(t,
			"no leader: a quorum of nodes must be running and able to reach each other; see raftkv cluster status",
			status.Convert(leaderless.toStatus(err)).Message())
	}
}
