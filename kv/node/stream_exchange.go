package node

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// exchange computes the StreamResponse for a StreamRequest without a goroutine of its own. The
// stream's receiving goroutine starts it, the replica's goroutines complete its jobs, and the last
// job to complete passes it to the stream's sending goroutine.
type exchange struct {
	batch

	stream    operationStream
	swaps     *swapValueCache
	errors    errorTranslator
	completed chan<- *exchange // buffered for all exchanges in flight, so sending never blocks

	arrived  time.Time
	response kvv1.StreamResponse // points into results
	results  []kvv1.Result       // one for each operation
	jobs     []job               // at least as many as results
	pending  atomic.Int32        // number of incomplete jobs, plus 1 during start
}

// exchangePool lets exchanges reuse their slices.
var exchangePool = sync.Pool{New: func() any { return new(exchange) }}

// start submits all operations of a request, in order.
func (x *exchange) start(r consensus, req *kvv1.StreamRequest) {
	n := len(req.GetOperations())
	x.arrived = time.Now()
	x.results = slices.Grow(x.results[:0], n)[:n]
	x.response.Results = slices.Grow(x.response.Results[:0], n)[:n]
	x.pending.Store(int32(n) + 1)
	for i := len(x.jobs); i < n; i++ {
		x.jobs = append(x.jobs, job{done: func(result kv.Result, err error) { x.onJobDone(i, &result, err) }})
	}

	for i, op := range req.GetOperations() {
		x.results[i].Id = op.GetId()
		x.results[i].Kind = op.GetKind()
		x.response.Results[i] = &x.results[i]
		x.addOperation(&x.jobs[i], op)
	}
	x.submit(r)
	x.decrementPending()
}

// onJobDone records the result of job i. The result of a get is filled in later, by readValues.
func (x *exchange) onJobDone(i int, result *kv.Result, err error) {
	x.jobs[i].holdValue(x.swaps, result, x.stream)
	if err != nil {
		x.results[i].Error = x.errors.toOperationError(err)
	} else if x.jobs[i].readKey == nil {
		fillResult(&x.results[i], result)
	}
	x.decrementPending()
}

// decrementPending passes the exchange to the sending goroutine once nothing is pending.
func (x *exchange) decrementPending() {
	if x.pending.Add(-1) == 0 {
		x.completed <- x
	}
}

// send waits for the response budget, completes the response and sends it.
func (x *exchange) send(s *kvService) error {
	ctx := x.stream.Context()
	estimate := maxCopiedBytes(x.response.Results, 0)
	if s.budget.mayBlock() {
		for i := range x.results {
			estimate += x.jobs[i].pendingValueSize(s.store)
		}
	}
	reserved, err := s.budget.acquire(ctx, estimate)
	if err != nil {
		return err
	}

	x.readValues(s)
	s.limitValues(x.response.Results)
	var size int64
	for i := range x.results {
		size += resultOverhead + int64(len(x.results[i].Value))
	}
	return x.stream.SendMsg(s.budget.acquireNow(ctx, reserved, size).attach(&x.response, size))
}

// readValues adds the values of gets and of failed compare-and-swaps to the results.
func (x *exchange) readValues(s *kvService) {
	var gets uint64
	for i := range x.results {
		j := &x.jobs[i]
		result := &x.results[i]
		if j.readKey != nil && result.Error == nil {
			read, err := s.get(j.readKey)
			fillResult(result, &read)
			if err != nil {
				result.Error = s.errors.toOperationError(err)
			}
			result.Leader = s.leaderHintFor(j.isLeaseRead)
			gets++
		}
		if j.heldValue != nil {
			result.Value, result.ValueOmitted = j.heldValue.reclaim(s.store)
		}
	}
	if gets > 0 {
		s.getLatency.RecordN(int64(time.Since(x.arrived)), gets)
	}
}

// release returns the exchange to the pool after its response has been encoded. It clears all
// references to values, which the pool would otherwise keep alive.
func (x *exchange) release() {
	for i := range x.results {
		x.results[i].Reset()
		x.jobs[i].readKey = nil
		x.jobs[i].heldValue = nil
	}
	x.stream = nil
	x.completed = nil
	exchangePool.Put(x)
}
