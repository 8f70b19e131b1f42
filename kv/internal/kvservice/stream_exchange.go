package kvservice

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/kv"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/metering"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// exchange computes the StreamResponse for a StreamRequest without a goroutine of its own. The
// stream's receiving goroutine starts it, the replica's goroutines complete its jobs, and the last
// job to complete passes it to the stream's sending goroutine.
type exchange struct {
	batch

	stream    operationStream
	flight    *inflight.Call
	errors    rpcerror.Translator
	completed chan<- *exchange // buffered for all exchanges in flight, so sending never blocks

	arrived  time.Time
	response kvv1.StreamResponse // points into results
	results  []kvv1.Result       // one for each operation
	jobs     []job               // at least as many as results
	pending  atomic.Int32        // number of incomplete jobs, plus 1 during start
	hasReads bool

	requestRoom  inflight.Reservation
	responseRoom inflight.Reservation
}

// exchangePool lets exchanges reuse their slices.
var exchangePool = sync.Pool{New: func() any { return new(exchange) }}

// start submits all operations of a request, in order.
func (x *exchange) start(r Replica, req *kvv1.StreamRequest) {
	n := len(req.GetOperations())
	x.arrived = time.Now()
	x.results = slices.Grow(x.results[:0], n)[:n]
	x.response.Results = slices.Grow(x.response.Results[:0], n)[:n]
	x.hasReads = false
	x.pending.Store(int32(n) + 1)
	for i := len(x.jobs); i < n; i++ {
		x.jobs = append(x.jobs, job{done: func(result kv.Result, err error) { x.onJobDone(i, &result, err) }})
	}

	for i, op := range req.GetOperations() {
		x.results[i].Id = op.GetId()
		x.results[i].Kind = op.GetKind()
		x.response.Results[i] = &x.results[i]
		x.hasReads = x.hasReads || op.GetKind() == kvv1.OperationKind_OPERATION_KIND_GET
		x.addOperation(&x.jobs[i], op)
	}
	x.submit(r)
	x.decrementPending()
}

// onJobDone records the result of job i. The result of a get is filled in later, by readValues.
func (x *exchange) onJobDone(i int, result *kv.Result, err error) {
	x.jobs[i].holdValue(x.flight, result)
	if err != nil {
		x.results[i].Error = x.errors.OperationError(err)
	} else if x.jobs[i].readKey == nil {
		fillResult(&x.results[i], result)
	}
	x.decrementPending()
}

// decrementPending passes the exchange to the sending goroutine once nothing is pending.
func (x *exchange) decrementPending() {
	if x.pending.Add(-1) > 0 {
		return
	}
	if !x.hasReads { // the key of a get keeps the whole request in memory
		x.requestRoom.Resize(metering.OperationBytes * int64(len(x.results)))
	}
	x.completed <- x
}

// tryReserve completes the response if there is room for it. Otherwise it returns the size in bytes
// to wait for, and keeps no values that it has read.
func (x *exchange) tryReserve(s *Service) (size int64, ok bool) {
	size = x.readValues(s)
	if x.responseRoom, ok = x.flight.TryReserveResponse(size); ok {
		return size, true
	}
	for i := range x.results {
		if x.jobs[i].readKey != nil || x.jobs[i].heldValue != nil {
			x.results[i].Value = nil
		}
	}
	return size, false
}

// reserve waits for room for a response of about size bytes, and then completes it.
func (x *exchange) reserve(s *Service, size int64) (err error) {
	if x.responseRoom, err = x.flight.ReserveResponse(x.stream.Context(), size); err == nil {
		x.responseRoom.Resize(x.readValues(s))
	}
	return err
}

// readValues adds the values of gets and of failed compare-and-swaps to the results. It returns the
// approximate size in bytes that the response has after limitValues.
func (x *exchange) readValues(s *Service) int64 {
	var total, largest int
	for i := range x.results {
		j := &x.jobs[i]
		result := &x.results[i]
		if j.readKey != nil && result.Error == nil {
			read, err := s.get(j.readKey)
			fillResult(result, &read)
			if err != nil {
				result.Error = s.cfg.Errors.OperationError(err)
			}
			result.Leader = s.leaderHintFor(j.isLeaseRead)
		}
		if j.heldValue != nil {
			result.Value, result.ValueOmitted = j.heldValue.read(s.cfg.Store)
		}
		total += len(result.Value)
		largest = max(largest, len(result.Value))
	}
	return int64(metering.ResultBytes*len(x.results) + min(total, max(largest, s.cfg.MaxResponseSize)))
}

// send sends the completed response, and releases the exchange.
func (x *exchange) send(s *Service) error {
	defer x.release()
	var gets uint64
	for i := range x.results {
		if x.jobs[i].readKey != nil && x.results[i].Error == nil {
			gets++
		}
	}
	if gets > 0 {
		s.histograms.Gets.RecordN(int64(time.Since(x.arrived)), gets)
	}
	s.limitValues(x.response.Results)
	x.flight.Send(x.responseRoom)
	return x.stream.SendMsg(&x.response)
}

// release returns the exchange to the pool after its response has been encoded. It clears all
// references to values, which the pool would otherwise keep alive.
func (x *exchange) release() {
	for i := range x.results {
		x.results[i].Reset()
		x.jobs[i].dropValue()
	}
	x.requestRoom.Release()
	x.responseRoom = inflight.Reservation{}
	x.flight = nil
	x.stream = nil
	x.completed = nil
	exchangePool.Put(x)
}
