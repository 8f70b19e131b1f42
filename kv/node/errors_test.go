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

var testTranslator = translator{leader: func() *kvv1.NotLeader {
	return &kvv1.NotLeader{LeaderId: 2, LeaderAddress: "127.0.0.1:2"}
}}

// outcome returns the details of an error. Missing details are zero.
func outcome(err error) (code codes.Code, applied kvv1.Applied, leader *kvv1.NotLeader) {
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
	no          = kvv1.Applied_APPLIED_NO
	unknown     = kvv1.Applied_APPLIED_UNKNOWN
	unspecified = kvv1.Applied_APPLIED_UNSPECIFIED

	linearizable = kvv1.Consistency_CONSISTENCY_LINEARIZABLE
	stale        = kvv1.Consistency_CONSISTENCY_STALE
	lease        = kvv1.Consistency_CONSISTENCY_LEASE
)

// failed requires an error of a call with this code and outcome. Its message has the text.
func failed(t *testing.T, err error, code codes.Code, applied kvv1.Applied, text string) {
	t.Helper()
	require.ErrorContains(t, err, text)
	got, outcome, _ := outcome(err)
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
		{replica.ErrNotLeader, codes.FailedPrecondition, no, 503, "not the leader"},
		{replica.ErrOverloaded, codes.ResourceExhausted, no, 429, "overloaded"},
		{replica.ErrTooLarge, codes.InvalidArgument, no, 400, "entry too large"},
		{replica.ErrUnknownOutcome, codes.Unavailable, unknown, 503, "this node lost leadership or stopped before it learned whether the write was committed"},
		{replica.ErrStopped, codes.Unavailable, no, 503, "node is stopping"},
		{replica.ErrNoLeader, codes.Unavailable, no, 503, "no leader"},
		{replica.ErrBehind, codes.Unavailable, no, 503, "this node does not keep up"},
		{fmt.Errorf("%w: node 9 is not a member", replica.ErrRejected), codes.FailedPrecondition, no, 400, "refused: node 9 is not a member"},
		{fmt.Errorf("%w: may still finish: %w", replica.ErrUnknownOutcome, context.DeadlineExceeded), codes.DeadlineExceeded, unknown, 504, "outcome unknown: may still finish: context deadline exceeded"},
		{context.DeadlineExceeded, codes.DeadlineExceeded, no, 504, "context deadline exceeded"},
		{context.Canceled, codes.Canceled, no, 499, "context canceled"},
		{interrupted(context.DeadlineExceeded, noteWrite), codes.DeadlineExceeded, unknown, 504, "context deadline exceeded: the write was proposed and may still be applied"},
		{interrupted(context.Canceled, noteWrite), codes.Canceled, unknown, 499, "context canceled: the write was proposed and may still be applied"},
		{errPageExpired, codes.FailedPrecondition, no, 400, "page token expired, or belongs to another node"},
		{errPageDamaged, codes.InvalidArgument, no, 400, "page_token is not one that Scan gave out"},
		{errPageMismatch, codes.InvalidArgument, no, 400, "page_token was given out for another range"},
		{invalidf("key is empty"), codes.InvalidArgument, no, 400, "key is empty"},
		{replica.ErrFull, codes.ResourceExhausted, no, 429, "full"},
		{refusals[kv.RefusedTooMany], codes.ResourceExhausted, no, 429, "too many or too large answers that are not acknowledged"},
		{refusals[kv.RefusedExpired], codes.FailedPrecondition, unknown, 400, "the session has ended: it was unused for too long, was closed, or made room for newer ones"},
		{errNoSession, codes.InvalidArgument, no, 400, "session.session_id is 0, which is no session"},
		// After an unexpected error, the write may have been applied.
		{errors.New("surprise"), codes.Internal, unknown, 500, "surprise"},
	} {
		t.Run(test.text, func(t *testing.T) {
			want := &kvv1.OperationError{Code: uint32(test.code), Message: test.text, Applied: test.applied}
			if errors.Is(test.err, replica.ErrNotLeader) {
				want.NotLeader = testTranslator.leader()
			}
			if e, ok := errors.AsType[*clientError](test.err); ok {
				want.SessionRejected = e.session
			}
			testutil.Equal(t, want, testTranslator.operation(test.err))
			err := testTranslator.status(test.err)
			failed(t, err, test.code, test.applied, test.text)
			_, _, leader := outcome(err)
			testutil.Equal(t, want.GetNotLeader(), leader)
			w := httptest.NewRecorder()
			writeError(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil), err)
			assert.Equal(t, test.http, w.Code)
			assert.Contains(t, w.Body.String(), test.applied.String())
		})
	}
	assert.NoError(t, testTranslator.status(nil), "nil does not stay nil")
	leaderless := translator{leader: func() *kvv1.NotLeader { return &kvv1.NotLeader{} }}
	for _, err := range []error{replica.ErrNotLeader, replica.ErrNoLeader} {
		assert.Equal(t, "no leader: a majority of the nodes must run and reach each other, see raftkv cluster status", status.Convert(leaderless.status(err)).Message())
	}
}
