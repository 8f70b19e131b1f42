package kvservice

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"raftlab/internal/testutil"
	"raftlab/kv"
	"raftlab/kv/internal/kvtest"
	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func openStream(t *testing.T, s *Service) kvv1.KV_StreamClient {
	t.Helper()
	stream, err := kvv1.NewKVClient(dialPort(t, serve(t, s))).Stream(t.Context())
	require.NoError(t, err)
	return stream
}

// The replica keeps the order of writes only within a stream, so that one does not hold up another.
func TestWritesNameTheirStream(t *testing.T) {
	s, f := newTestService(t)
	ids := make(chan uint64, 1)
	f.admit = func(writes []replica.Write) error {
		ids <- writes[0].Stream
		return nil
	}
	idOf := func(stream kvv1.KV_StreamClient) uint64 {
		kvtest.Exchange(t, stream, op(1, opPut, "k", "v"))
		return <-ids
	}
	stream := openStream(t, s)
	id := idOf(stream)
	assert.NotZero(t, id)
	assert.NotEqual(t, id, idOf(openStream(t, s)))
	assert.Equal(t, id, idOf(stream))
}

// The reads in a message share one barrier per consistency level, and the failure of one barrier
// doesn't affect the others.
func TestStreamConsistencies(t *testing.T) {
	s, f := newTestService(t)
	put(t, s, "a", "1")
	stream := openStream(t, s)
	get := func(id uint64, c kvv1.Consistency) *kvv1.Operation {
		o := op(id, opGet, "a", "")
		o.Consistency = c
		return o
	}
	for _, test := range []struct {
		read, lease error
		want        []codes.Code // linearizable, stale, lease
	}{
		{nil, nil, []codes.Code{codes.OK, codes.OK, codes.OK}},
		{nil, replica.ErrNotLeader, []codes.Code{codes.OK, codes.OK, codes.OK}},
		{replica.ErrNoLeader, replica.ErrNotLeader, []codes.Code{codes.Unavailable, codes.OK, codes.Unavailable}},
		{replica.ErrNoLeader, nil, []codes.Code{codes.Unavailable, codes.OK, codes.OK}},
	} {
		f.read = func(w replica.ReadWaiter) error { w.Ready(test.read); return nil }
		f.lease = func(replica.ReadWaiter) (bool, error) { return test.lease == nil, test.lease }
		var got []codes.Code
		for _, r := range kvtest.Exchange(t, stream, get(1, linearizable), get(2, stale), get(3, lease)) {
			got = append(got, codes.Code(r.GetError().GetCode()))
			assert.Equal(t, r.GetError() == nil, string(r.GetValue()) == "1", "%v", r)
		}
		assert.Equal(t, test.want, got)
	}
}

// A message can contain all kinds of operations. A rejected operation affects neither the others
// nor the stream.
func TestStreamOperations(t *testing.T) {
	s, f := newTestService(t)
	f.failCommand = func(c *kv.Command) error {
		if string(c.Key) == "lost" {
			return replica.ErrUnknownOutcome
		}
		return nil
	}
	stream := openStream(t, s)
	swap := op(16, opSwap, "a", "3")
	swap.Expect = []byte("nothing")
	staleGet := op(17, opGet, "a", "")
	staleGet.Consistency = stale
	results := kvtest.Exchange(t, stream,
		op(10, opPut, "a", "1"), op(11, opPut, "a", "2"), op(12, opGet, "a", ""), op(13, opPut, "", "x"),
		op(14, opPut, "lost", "x"), op(15, 9, "a", ""), swap, staleGet, op(18, opDel, "none", ""))
	assert.Equal(t, 1, f.calls, "proposals for the writes of one message")
	absent := op(19, opGet, "missing", "")
	for range 3 { // a reused exchange must not return an earlier error
		results = append(results, kvtest.Exchange(t, stream, absent, absent, absent, absent)[3])
	}
	read := func(id, index uint64) *kvv1.Result {
		return &kvv1.Result{
			Id:             id,
			Kind:           opGet,
			Found:          true,
			Succeeded:      true,
			Value:          []byte("2"),
			Version:        2,
			CreateRevision: 2,
			ModRevision:    3,
			Revision:       3,
			AppliedIndex:   index,
		}
	}
	swapped := read(16, 3)
	swapped.Kind = opSwap
	swapped.Succeeded = false
	failure := func(id uint64, kind kvv1.OperationKind, code codes.Code, applied kvv1.Applied, text string) *kvv1.Result {
		return &kvv1.Result{
			Id: id, Kind: kind, Error: &kvv1.OperationError{Code: uint32(code), Applied: applied, Message: text},
		}
	}
	missing := &kvv1.Result{Id: 19, Kind: opGet, Succeeded: true, Revision: 3, AppliedIndex: 4}
	testutil.Equal(t, []*kvv1.Result{
		{Id: 10, Kind: opPut, Succeeded: true, Version: 1, CreateRevision: 2, ModRevision: 2, Revision: 2, AppliedIndex: 1},
		{Id: 11, Kind: opPut, Succeeded: true, Version: 2, CreateRevision: 2, ModRevision: 3, Revision: 3, AppliedIndex: 2},
		read(12, 4),
		failure(13, opPut, codes.InvalidArgument, notApplied, "key is empty; it must have at least 1 byte"),
		failure(14, opPut, codes.Unavailable, outcomeUnknown,
			"this node lost leadership or stopped before it learned whether the write was committed"),
		failure(15, 9, codes.InvalidArgument, notApplied,
			"kind 9 is not one of put (1), get (2), delete (3), compare-and-swap (4)"),
		swapped,
		read(17, 4),
		{Id: 18, Kind: opDel, Succeeded: true, Revision: 3, AppliedIndex: 4},
		missing, missing, missing,
	}, results)
	require.NoError(t, stream.CloseSend())
	_, err := stream.Recv()
	assert.ErrorIs(t, err, io.EOF, "the stream ended with %v", err)
}

// If many reads of one value exceed the maximum size of a response, the first ones succeed and the
// others are rejected individually.
func TestResponseSizeIsBounded(t *testing.T) {
	s, _ := newTestService(t) // limits the values in a response to 100 bytes
	put(t, s, "k", strings.Repeat("v", 40))
	put(t, s, "large", strings.Repeat("v", 140))
	get := op(1, opGet, "k", "")
	swap := op(2, opSwap, "k", "x")
	check := func(want string, results []*kvv1.Result) {
		t.Helper()
		var got strings.Builder
		for _, r := range results {
			switch e := r.GetError(); {
			case e == nil && r.GetValueOmitted():
				got.WriteString("omitted ")
			case e == nil:
				fmt.Fprint(&got, len(r.GetValue()), " ")
			default:
				assert.Contains(t, e.GetMessage(), "exceed max-request-size (100 bytes)")
				got.WriteString(codes.Code(e.GetCode()).String() + " ")
			}
		}
		assert.Equal(t, want, got.String())
	}
	stream := openStream(t, s)
	check("40 40 ResourceExhausted omitted ", kvtest.Exchange(t, stream, get, get, get, swap))
	check("140 ResourceExhausted ", kvtest.Exchange(t, stream, op(1, opGet, "large", ""), get))
	check("40 ", kvtest.Exchange(t, stream, get))
	resp, err := s.Batch(t.Context(),
		&kvv1.BatchRequest{Operations: []*kvv1.Operation{get, get, get, op(4, opPut, "other", "v")}})
	require.NoError(t, err)
	check("40 40 ResourceExhausted 0 ", resp.GetResults())
	assert.EqualValues(t, 4, s.Counters().ResponseSizeReached.Load())
}

func TestStreamRejections(t *testing.T) {
	s, f := newTestService(t)
	f.admit = func(ps []replica.Write) error {
		for _, p := range ps {
			if len(p.Command.Value) > 10 {
				return replica.ErrTooLarge
			}
			if string(p.Command.Key) == "full" {
				return replica.ErrFull
			}
		}
		return nil
	}
	f.read = func(replica.ReadWaiter) error { return replica.ErrNoLeader }
	stream := openStream(t, s)
	codesOf := func(operations ...*kvv1.Operation) (all []codes.Code) {
		for _, r := range kvtest.Exchange(t, stream, operations...) {
			assert.True(t, r.GetError() == nil || r.GetError().GetApplied() == notApplied, "%v", r)
			all = append(all, codes.Code(r.GetError().GetCode()))
		}
		return all
	}
	put := op(1, opPut, "a", "1")
	large := op(2, opPut, "b", string(make([]byte, 11)))
	get := op(3, opGet, "a", "")
	assert.Equal(t, []codes.Code{codes.OK, codes.InvalidArgument, codes.OK, codes.Unavailable},
		codesOf(put, large, put, get))
	assert.Equal(t, []codes.Code{codes.ResourceExhausted, codes.OK},
		codesOf(op(4, opPut, "full", ""), op(5, opDel, "a", "")), "a full node still accepts deletes")
	f.mu.Lock()
	f.admit = func([]replica.Write) error { return replica.ErrOverloaded }
	f.mu.Unlock()
	assert.Equal(t, []codes.Code{codes.ResourceExhausted, codes.ResourceExhausted}, codesOf(put, put))
	assert.Empty(t, codesOf(), "an empty request")
}

// An overloaded node accepts only a prefix of the writes in a message, because a later write must
// not overtake a rejected one.
func TestStreamOnOverloadedNode(t *testing.T) {
	s, f := newTestService(t)
	asked := 0
	f.admit = func(ps []replica.Write) error {
		if asked++; len(ps) > 1 || string(ps[0].Command.Key) == "b" {
			return replica.ErrOverloaded
		}
		return nil
	}
	var rejected []bool
	for _, r := range kvtest.Exchange(t, openStream(t, s), op(1, opPut, "a", ""), op(2, opPut, "b", ""),
		op(3, opPut, "c", "")) {
		rejected = append(rejected, r.GetError() != nil)
	}
	assert.Equal(t, []bool{false, true, true}, rejected)
	assert.Equal(t, 3, asked, "calls to Submit: the whole batch, then a, then b")
}

// Writes reach the replica in the order in which they were sent, across messages.
func TestStreamKeepsOrder(t *testing.T) {
	s, f := newTestService(t)
	stream := openStream(t, s)
	var want [][]byte
	go func() {
		for i := range 200 {
			ops := make([]*kvv1.Operation, 5)
			for j := range ops {
				ops[j] = op(uint64(i*5+j), opPut, fmt.Sprintf("%04d", i*5+j), "v")
			}
			_ = stream.Send(&kvv1.StreamRequest{Operations: ops})
		}
		_ = stream.CloseSend()
	}()
	for i := range 1000 {
		want = append(want, fmt.Appendf(nil, "%04d", i))
	}
	responded := 0
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		responded += len(resp.GetResults())
	}
	assert.Equal(t, 1000, responded, "number of results")
	assert.Equal(t, want, f.proposed)
}

// A stream has a limited number of requests in flight, no matter how many the client sends.
func TestStreamBackpressure(t *testing.T) {
	s, f := newTestService(t)
	f.hold = true
	t.Cleanup(f.releaseHeld)
	stream := openStream(t, s)
	for i := range 2 * maxInFlightPerStream {
		require.NoError(t, stream.Send(&kvv1.StreamRequest{Operations: []*kvv1.Operation{op(uint64(i), opPut, "k", "v")}}))
	}
	testutil.Eventually(t, "the first requests are in flight", func() bool {
		return f.submitted() == maxInFlightPerStream
	})
	for range 20 { // gives an excess request time to appear
		time.Sleep(time.Millisecond)
		require.Equal(t, maxInFlightPerStream, f.submitted(), "requests in flight")
	}
}

// When the node stops, a stream sends the outstanding responses and then its final status.
func TestStreamDrainsOnShutdown(t *testing.T) {
	s, f := newTestService(t)
	stream := openStream(t, s)
	kvtest.Exchange(t, stream, op(1, opPut, "k", "v"))
	release := make(chan replica.ReadWaiter, 1)
	f.read = func(w replica.ReadWaiter) error { release <- w; return nil }
	require.NoError(t, stream.Send(&kvv1.StreamRequest{Operations: []*kvv1.Operation{op(2, opGet, "k", "")}}))
	w := <-release
	s.Stop()
	w.Ready(nil)
	resp, err := stream.Recv()
	require.NoError(t, err, "the outstanding response")
	require.Equal(t, "v", string(resp.GetResults()[0].GetValue()), "the outstanding response: %v", resp)
	_, err = stream.Recv()
	kvtest.RequireStatus(t, err, codes.Unavailable, notApplied, "")
}

// A session's write on a stream is validated and applied exactly once, like a unary one.
func TestStreamSessions(t *testing.T) {
	s, _ := newTestService(t)
	session, err := s.OpenSession(t.Context(), &kvv1.OpenSessionRequest{})
	require.NoError(t, err)
	stream := openStream(t, s)
	put := func(command *kvv1.SessionCommand) *kvv1.Result {
		o := op(1, opPut, "k", "v")
		o.Session = command
		return kvtest.Exchange(t, stream, o)[0]
	}
	for range 2 {
		r := put(&kvv1.SessionCommand{SessionId: session.GetSessionId(), Sequence: 1})
		require.Nil(t, r.GetError(), "a duplicate write: %v", r)
		require.EqualValues(t, 1, r.GetVersion(), "a duplicate write: %v", r)
	}
	e := put(&kvv1.SessionCommand{SessionId: session.GetSessionId()}).GetError()
	assert.Equal(t, codes.InvalidArgument, codes.Code(e.GetCode()), "without a sequence: %v", e)
	e = put(&kvv1.SessionCommand{SessionId: 999, Sequence: 1}).GetError()
	require.Equal(t, kvv1.SessionRejected_REASON_ENDED, e.GetSessionRejected().GetReason(), "with an unknown session: %v",
		e)
	require.Equal(t, outcomeUnknown, e.GetApplied(), "with an unknown session: %v", e)
}
