package kvservice

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/h2"
	"raftlab/internal/testutil"
	"raftlab/kv"
	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func allowAll(credentials.AuthInfo, string) bool { return true }

// countingService counts the calls that are served inline.
type countingService struct {
	*InlineServer

	calls atomic.Int64
}

func (c *countingService) Begin(calls []*h2.Call) {
	c.calls.Add(int64(len(calls)))
	c.InlineServer.Begin(calls)
}

// The inline server returns the same responses as grpc-go, to both the grpc-go client and the h2
// client.
func TestInlineServerMatchesGRPCGo(t *testing.T) {
	key := []byte("k")
	large := make([]byte, 192<<10)
	for name, test := range map[string]struct {
		req       proto.Message
		set       func(*fakeReplica)
		viaGRPCGo bool // the call is delegated to grpc-go
	}{
		"put":                   {req: &kvv1.PutRequest{Key: key, Value: []byte("v")}},
		"large put":             {req: &kvv1.PutRequest{Key: key, Value: large}, viaGRPCGo: true},
		"put without key":       {req: &kvv1.PutRequest{}},
		"put with session ID 0": {req: &kvv1.PutRequest{Key: key, Session: &kvv1.SessionCommand{}}},
		"put in an unknown session": {
			req: &kvv1.PutRequest{Key: key, Session: &kvv1.SessionCommand{SessionId: 9, Sequence: 1}},
		},
		"get":                  {req: &kvv1.GetRequest{Key: key}},
		"get of a missing key": {req: &kvv1.GetRequest{Key: []byte("none")}},
		"large get":            {req: &kvv1.GetRequest{Key: []byte("large")}},
		"stale get":            {req: &kvv1.GetRequest{Key: key, Consistency: stale}},
		"lease get":            {req: &kvv1.GetRequest{Key: key, Consistency: lease}},
		"delete":               {req: &kvv1.DeleteRequest{Key: key}},
		"swap":                 {req: &kvv1.CompareAndSwapRequest{Key: key, Expect: []byte("old"), Value: []byte("v")}},
		"mismatch":             {req: &kvv1.CompareAndSwapRequest{Key: []byte("large"), Value: []byte("v")}},
		"not the leader": {
			req: &kvv1.PutRequest{Key: key},
			set: func(f *fakeReplica) {
				f.failCommand = func(*kv.Command) error { return replica.ErrNotLeader }
			},
		},
		"overloaded": {
			req: &kvv1.DeleteRequest{Key: key},
			set: func(f *fakeReplica) {
				f.admit = func([]replica.Write) error { return fmt.Errorf("%w: 100%%\nfull", replica.ErrOverloaded) }
			},
		},
		"no leader": {
			req: &kvv1.GetRequest{Key: key},
			set: func(f *fakeReplica) {
				f.read = func(replica.ReadWaiter) error { return replica.ErrNoLeader }
			},
		},
		"scan": {req: &kvv1.ScanRequest{}, viaGRPCGo: true},
	} {
		t.Run(name, func(t *testing.T) {
			var responses []string
			for _, inline := range []bool{false, true} {
				for _, raw := range []bool{false, true} {
					s, f := newTestService(t)
					put(t, s, "k", "old")
					put(t, s, "large", string(large))
					if test.set != nil {
						test.set(f)
					}
					service := &countingService{InlineServer: NewInlineServer(s, allowAll)}
					var inlineServer h2.Service
					if inline {
						inlineServer = service
					}
					address := serve(t, s, inlineServer)
					var client grpc.ClientConnInterface = dialPort(t, address)
					if raw {
						c := h2.NewClient(address, nil)
						defer c.Close() //nolint:errcheck // always nil
						client = c
					}
					method, resp := methodOf(test.req)
					err := client.Invoke(testutil.Context(t), method, test.req, resp)
					responses = append(responses, fmt.Sprint(prototext.Format(resp), prototext.Format(status.Convert(err).Proto())))
					assert.Equal(t, inline && !test.viaGRPCGo, service.calls.Load() == 1, "inline: %v", inline)
				}
			}
			for _, response := range responses[1:] {
				assert.Equal(t, strings.ReplaceAll(responses[0], "  ", " "), strings.ReplaceAll(response, "  ", " "))
			}
		})
	}
}

// Calls that the client isn't authorized to make are left to grpc-go, whose interceptors reject
// them.
func TestInlineServerServesOnlyAuthorizedMethods(t *testing.T) {
	onlyGets := func(_ credentials.AuthInfo, method string) bool { return method == kvv1.KV_Get_FullMethodName }
	assert.Equal(t, []string{kvv1.KV_Get_FullMethodName}, NewInlineServer(nil, onlyGets).Methods(nil))
}

// methodOf returns the method that takes req, and an empty response of that method.
func methodOf(req proto.Message) (method string, resp proto.Message) {
	for method, m := range inlineMethods {
		if m.request.ProtoReflect().Descriptor() == req.ProtoReflect().Descriptor() {
			return method, m.response.ProtoReflect().New().Interface()
		}
	}
	return kvv1.KV_Scan_FullMethodName, &kvv1.ScanResponse{}
}

// Calls that arrive together are submitted together, but the rejection of one doesn't fail the
// others.
func TestRejectedWriteDoesNotFailItsBatch(t *testing.T) {
	s, f := newTestService(t)
	var together atomic.Bool
	f.admit = func(writes []replica.Write) error {
		if !slices.ContainsFunc(writes, func(w replica.Write) bool { return string(w.Command.Key) == "bad" }) {
			return nil
		}
		together.Store(together.Load() || len(writes) > 1)
		return replica.ErrFull
	}
	client := h2.NewClient(serve(t, s, NewInlineServer(s, allowAll)), nil)
	defer client.Close() //nolint:errcheck // always nil
	var clients sync.WaitGroup
	for i := range 32 {
		key := []string{"bad", "good"}[min(i, 1)]
		clients.Go(func() {
			for last := false; !last; {
				last = together.Load()
				_, err := kvv1.NewKVClient(client).Put(t.Context(), &kvv1.PutRequest{Key: []byte(key)})
				assert.Equal(t, key == "good", err == nil, "%s: %v", key, err)
			}
		})
	}
	clients.Wait()
}

// The state of a get whose client has disconnected can be reused for a put.
func TestAbandonedGet(t *testing.T) {
	s, f := newTestService(t)
	var b batch
	c := newCall(func() {})
	for _, kind := range []kv.Kind{kv.KindGet, kv.KindPut} {
		b.add(&c.job, kv.Command{Kind: kind, Key: []byte("k")}, 0)
		b.submit(f)
	}
	assert.NoError(t, c.err)
	assert.False(t, c.readResult(s).Found, "the key existed before the put")
}
