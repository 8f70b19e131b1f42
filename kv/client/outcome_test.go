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

// Whatever servers do, an answered write was applied once, a write reported as not applied
// was not applied, and a write with an unknown outcome was applied at most once.
func TestOutcomesHold(t *testing.T) {
	testutil.SkipIfShort(t)
	rapid.Check(t, func(rt *rapid.T) {
		mischief := rapid.SliceOfN(rapid.SampledFrom([]fault{
			serveIt, serveIt, serveIt, serveIt, shuffle, breakBefore, breakAfter, dropOne, moveLeader, refuseAll, refuseOne, loseLeader,
		}), 1, 40).Draw(rt, "mischief")
		seed := rapid.Uint64().Draw(rt, "seed")
		limit := rapid.SampledFrom([]time.Duration{0, 20 * time.Millisecond}).Draw(rt, "attempt timeout")
		cluster := clienttest.New(3)
		defer cluster.Close()
		var messages atomic.Int64
		for id := range uint64(3) {
			cluster.Node(id + 1).OnMessage = func(req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
				i := messages.Add(1) - 1
				f := serveIt
				if int(i) < len(mischief) {
					f = mischief[i]
				}
				return f.befall(cluster, rand.New(rand.NewPCG(seed, uint64(i))), req, answer, send)
			}
		}
		c, err := client.New(client.Config{Endpoints: cluster.Addresses(), RefreshInterval: -1, AttemptTimeout: limit})
		require.NoError(rt, err)
		defer func() { _ = c.Close() }()
		var callers sync.WaitGroup
		var mu sync.Mutex
		outcomes := map[string]kvv1.Applied{} // unspecified for answered writes
		for caller := range 4 {
			callers.Go(func() {
				for round := range 6 {
					ctx, cancel := context.WithTimeout(t.Context(), 60*time.Millisecond)
					var together sync.WaitGroup
					together.Go(func() { _, _ = c.Get(ctx, []byte("x"), lin) })
					for i := range 1 + (caller+round)%4 {
						together.Go(func() {
							key := fmt.Sprintf("%d/%d/%d", caller, round, i)
							_, err := c.Put(ctx, []byte(key), nil)
							mu.Lock()
							defer mu.Unlock()
							outcomes[key] = client.Applied(err)
						})
					}
					together.Wait()
					cancel()
				}
			})
		}
		callers.Wait()
		for key, told := range outcomes {
			n := cluster.WriteCount(key)
			right := map[kvv1.Applied][]int{kvv1.Applied_APPLIED_UNSPECIFIED: {1}, no: {0}, unknown: {0, 1}}[told]
			assert.Contains(rt, right, n, "how often the write of %s was applied, which is said to be %v", key, told)
		}
	})
}

type fault int

const (
	serveIt     fault = iota
	shuffle           // answers out of order and in two messages
	breakBefore       // the stream breaks before the writes are applied
	breakAfter        // the stream breaks after the writes were applied
	dropOne           // one answer is missing
	moveLeader        // another node becomes the leader
	loseLeader        // there is no leader for the next message
	refuseAll         // admission refuses all writes
	refuseOne         // admission refuses the first write
)

func (f fault) befall(cluster *clienttest.Cluster, r *rand.Rand, req *kvv1.StreamRequest, answer answerFunc, send sendFunc) error {
	refuse := func(op *kvv1.Operation) *kvv1.Result {
		return &kvv1.Result{Id: op.GetId(), Kind: op.GetKind(), Error: &kvv1.OperationError{
			Code: uint32(codes.ResourceExhausted), Message: "overloaded", Applied: no,
		}}
	}
	switch f {
	case serveIt:
	case shuffle:
		results := answer(req).GetResults()
		r.Shuffle(len(results), func(i, j int) { results[i], results[j] = results[j], results[i] })
		cut := r.IntN(len(results))
		if err := send(&kvv1.StreamResponse{Results: results[:cut]}); err != nil {
			return err
		}
		return send(&kvv1.StreamResponse{Results: results[cut:]})
	case breakBefore:
		return status.Error(codes.Unavailable, "stopping")
	case breakAfter:
		answer(req)
		return status.Error(codes.Unavailable, "stopping")
	case dropOne:
		resp := answer(req)
		resp.Results = resp.GetResults()[1:]
		return send(resp)
	case moveLeader:
		cluster.SetLeader(r.Uint64N(3) + 1)
	case loseLeader:
		cluster.SetLeader(0)
		err := send(answer(req))
		cluster.SetLeader(r.Uint64N(3) + 1)
		return err
	case refuseAll:
		resp := &kvv1.StreamResponse{}
		for _, op := range req.GetOperations() {
			resp.Results = append(resp.Results, refuse(op))
		}
		return send(resp)
	case refuseOne:
		first := refuse(req.GetOperations()[0])
		resp := answer(&kvv1.StreamRequest{Operations: req.GetOperations()[1:]})
		resp.Results = append(resp.Results, first)
		return send(resp)
	}
	return send(answer(req))
}
