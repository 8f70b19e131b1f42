package client_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"pgregory.net/rapid"

	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Whatever the servers do, a successful write was applied exactly once, a write reported as not
// applied was not applied, and a write with an unknown outcome was applied at most once.
func TestReportedOutcomesAreAccurate(t *testing.T) {
	testutil.SkipIfShort(t)
	rapid.Check(t, func(rt *rapid.T) {
		faults := rapid.SliceOfN(rapid.SampledFrom([]fault{
			noFault, noFault, noFault, noFault, shuffle,
			breakBefore, breakAfter, dropOne, moveLeader, rejectAll, rejectOne, loseLeader,
		}), 1, 40).Draw(rt, "faults")
		seed := rapid.Uint64().Draw(rt, "seed")
		attemptTimeout := rapid.SampledFrom([]time.Duration{0, 20 * time.Millisecond}).Draw(rt, "attempt timeout")
		cluster := clienttest.New(3)
		defer cluster.Close()
		var messages atomic.Int64
		for id := range uint64(3) {
			cluster.Node(id + 1).OnMessage = func(req *kvv1.StreamRequest, execute executeFunc, send sendFunc) error {
				i := messages.Add(1) - 1
				f := noFault
				if int(i) < len(faults) {
					f = faults[i]
				}
				return f.inject(cluster, rand.New(rand.NewPCG(seed, uint64(i))), req, execute, send)
			}
		}
		c, err := client.New(client.Config{
			Endpoints:       cluster.Addresses(),
			RefreshInterval: -1,
			AttemptTimeout:  attemptTimeout,
		})
		require.NoError(rt, err)
		defer func() { _ = c.Close() }()
		var callers sync.WaitGroup
		var mu sync.Mutex
		outcomes := map[string]kvv1.Applied{} // unspecified for successful writes
		for caller := range 4 {
			callers.Go(func() {
				for round := range 6 {
					ctx, cancel := context.WithTimeout(t.Context(), 60*time.Millisecond)
					var calls sync.WaitGroup
					calls.Go(func() { _, _ = c.Get(ctx, []byte("x"), linearizable) })
					for i := range 1 + (caller+round)%4 {
						calls.Go(func() {
							key := fmt.Sprintf("%d/%d/%d", caller, round, i)
							_, err := c.Put(ctx, []byte(key), nil)
							mu.Lock()
							defer mu.Unlock()
							outcomes[key] = client.Applied(err)
						})
					}
					calls.Wait()
					cancel()
				}
			})
		}
		callers.Wait()
		for key, reported := range outcomes {
			n := cluster.WriteCount(key)
			allowed := map[kvv1.Applied][]int{
				kvv1.Applied_APPLIED_UNSPECIFIED: {1},
				appliedNo:                        {0},
				appliedUnknown:                   {0, 1},
			}[reported]
			assert.Contains(rt, allowed, n, "number of writes to %s, whose reported outcome is %v", key, reported)
		}
	})
}

type fault int

const (
	noFault     fault = iota
	shuffle           // results arrive out of order and in two messages
	breakBefore       // the stream breaks before the writes are applied
	breakAfter        // the stream breaks after the writes were applied
	dropOne           // one result is missing
	moveLeader        // another node becomes the leader
	loseLeader        // there is no leader for the next message
	rejectAll         // admission control rejects all writes
	rejectOne         // admission control rejects the first write
)

func (f fault) inject(
	cluster *clienttest.Cluster, r *rand.Rand, req *kvv1.StreamRequest, execute executeFunc, send sendFunc,
) error {
	reject := func(op *kvv1.Operation) *kvv1.Result {
		return &kvv1.Result{Id: op.GetId(), Kind: op.GetKind(), Error: &kvv1.OperationError{
			Code: uint32(codes.ResourceExhausted), Message: "overloaded", Applied: appliedNo,
		}}
	}
	switch f {
	case noFault:
	case shuffle:
		results := execute(req).GetResults()
		r.Shuffle(len(results), func(i, j int) { results[i], results[j] = results[j], results[i] })
		cut := r.IntN(len(results))
		if err := send(&kvv1.StreamResponse{Results: results[:cut]}); err != nil {
			return err
		}
		return send(&kvv1.StreamResponse{Results: results[cut:]})
	case breakBefore:
		return status.Error(codes.Unavailable, "stopping")
	case breakAfter:
		execute(req)
		return status.Error(codes.Unavailable, "stopping")
	case dropOne:
		resp := execute(req)
		resp.Results = resp.GetResults()[1:]
		return send(resp)
	case moveLeader:
		cluster.SetLeader(r.Uint64N(3) + 1)
	case loseLeader:
		cluster.SetLeader(0)
		err := send(execute(req))
		cluster.SetLeader(r.Uint64N(3) + 1)
		return err
	case rejectAll:
		resp := &kvv1.StreamResponse{}
		for _, op := range req.GetOperations() {
			resp.Results = append(resp.Results, reject(op))
		}
		return send(resp)
	case rejectOne:
		first := reject(req.GetOperations()[0])
		resp := execute(&kvv1.StreamRequest{Operations: req.GetOperations()[1:]})
		resp.Results = append(resp.Results, first)
		return send(resp)
	}
	return send(execute(req))
}
