package rpcerror_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/httpapi"
	"raftlab/kv/internal/kvtest"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

var testTranslator = rpcerror.Translator{Leader: func() *kvv1.NotLeader {
	return &kvv1.NotLeader{LeaderId: 2, LeaderAddress: "127.0.0.1:2"}
}}

const (
	notApplied     = kvv1.Applied_APPLIED_NO
	outcomeUnknown = kvv1.Applied_APPLIED_UNKNOWN
)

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
			text:    "this node is too far behind the leader: read from another node",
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
			err:     rpcerror.Interrupted(context.DeadlineExceeded, "the write may still be applied"),
			code:    codes.DeadlineExceeded,
			applied: outcomeUnknown,
			http:    504,
			text:    "context deadline exceeded: the write may still be applied",
		},
		{
			err:     rpcerror.Interrupted(context.Canceled, "the write may still be applied"),
			code:    codes.Canceled,
			applied: outcomeUnknown,
			http:    499,
			text:    "context canceled: the write may still be applied",
		},
		{
			err:     rpcerror.Invalidf("key is empty"),
			code:    codes.InvalidArgument,
			applied: notApplied,
			http:    400,
			text:    "key is empty",
		},
		{err: replica.ErrFull, code: codes.ResourceExhausted, applied: notApplied, http: 429, text: "full"},
		{
			err: &rpcerror.Error{
				Code:    codes.FailedPrecondition,
				Applied: outcomeUnknown,
				Message: "the session has ended",
				Session: &kvv1.SessionRejected{Reason: kvv1.SessionRejected_REASON_ENDED},
			},
			code:    codes.FailedPrecondition,
			applied: outcomeUnknown,
			http:    400,
			text:    "the session has ended",
		},
		// After an unexpected error, the write may have been applied.
		{err: errors.New("surprise"), code: codes.Internal, applied: outcomeUnknown, http: 500, text: "surprise"},
	} {
		t.Run(test.text, func(t *testing.T) {
			want := &kvv1.OperationError{Code: uint32(test.code), Message: test.text, Applied: test.applied}
			if errors.Is(test.err, replica.ErrNotLeader) {
				want.NotLeader = testTranslator.Leader()
			}
			if e, ok := errors.AsType[*rpcerror.Error](test.err); ok {
				want.SessionRejected = e.Session
			}
			testutil.Equal(t, want, testTranslator.OperationError(test.err))
			err := testTranslator.Status(test.err)
			kvtest.RequireStatus(t, err, test.code, test.applied, test.text)
			_, _, leader := kvtest.ErrorDetails(err)
			testutil.Equal(t, want.GetNotLeader(), leader)
			w := httptest.NewRecorder()
			httpapi.WriteError(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil), err)
			assert.Equal(t, test.http, w.Code)
			assert.Contains(t, w.Body.String(), test.applied.String())
		})
	}
	assert.NoError(t, testTranslator.Status(nil), "the status for a nil error")
	leaderless := rpcerror.Translator{Leader: func() *kvv1.NotLeader { return &kvv1.NotLeader{} }}
	for _, err := range []error{replica.ErrNotLeader, replica.ErrNoLeader} {
		assert.Equal(t,
			"no leader: a quorum of nodes must be running and able to reach each other; see raftkv cluster status",
			status.Convert(leaderless.Status(err)).Message())
	}
}
