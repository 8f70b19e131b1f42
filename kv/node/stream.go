package node

import (
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"

	"raftlab/kv"
	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// maxInFlightPerStream is the number of requests of a stream without an answer. Beyond it the stream is
// not read, and HTTP/2 slows the client down.
const maxInFlightPerStream = 256

type operationStream = grpc.BidiStreamingServer[kvv1.StreamRequest, kvv1.StreamResponse]

// Stream implements KV. This goroutine sends; a second one receives.
func (s *kvService) Stream(stream operationStream) error {
	if err := s.errors.checkCluster(stream.Context()); err != nil {
		return s.errors.toStatus(err)
	}
	var (
		ctx      = stream.Context()
		finished = make(chan *exchange, maxInFlightPerStream)
		slots    = make(chan struct{}, maxInFlightPerStream)
		ended    = make(chan error, 1) // why receiving ended
		relay    = s.forwarder.newRelay(ctx)
	)
	_ = grpc.SetSendCompressor(ctx, encoding.Identity) // a compressed copy would escape the budget for responses
	go func() { ended <- s.receive(stream, relay, finished, slots) }()

	var end error // set once nothing more comes in
	stopping := s.ctx.Done()
	for end == nil || len(slots) > 0 {
		select {
		case x := <-finished:
			err := x.send(s)
			x.release()
			<-slots
			if err != nil {
				return err
			}
		case resp := <-relay.responses:
			err := resp.send(s.budget, stream)
			<-slots
			if err != nil {
				return err
			}
		case err := <-relay.broken:
			return s.errors.toStatus(err)
		case end = <-ended:
			ended = nil
		case <-stopping:
			// The replica has stopped, and answered all that it was given.
			stopping = nil
			if end == nil {
				end = replica.ErrStopped
			}
		case <-ctx.Done():
			return s.errors.toStatus(interruptedError(ctx.Err(), "writes without an answer may have been applied"))
		}
	}
	_, invalid := errors.AsType[*clientError](end)
	switch {
	case errors.Is(end, io.EOF):
		return nil
	case invalid, errors.Is(end, replica.ErrStopped):
		// All requests that were received have their answer.
		return s.errors.toStatus(end)
	}
	// gRPC refused a message and ended the stream. Without an Outcome, the outcome of
	// operations without an answer is unknown to the client.
	return end
}

// receive starts an exchange for each request until the client has no more. It returns
// nil if the stream ended while a request waited for its slot.
func (s *kvService) receive(
	stream operationStream, relay *relay, finished chan<- *exchange, slots chan<- struct{},
) error {
	for {
		req, err := stream.Recv()
		if err == nil {
			err = checkOperations(len(req.GetOperations()))
		}
		if err != nil {
			return err
		}
		select {
		case slots <- struct{}{}:
		case <-stream.Context().Done():
			return nil
		}
		// After the node has begun to stop, Stream may report all further requests as not applied.
		if s.ctx.Err() == nil && relay.take(stream.Context(), req) {
			continue
		}
		x := exchanges.Get().(*exchange)
		x.errors, x.finished = s.errors, finished
		x.stream = stream
		x.swaps = &s.budget.swaps
		x.start(s.replica, req)
	}
}

// exchange turns one StreamRequest into its StreamResponse. The receiving goroutine starts it, the replica's
// goroutines finish its jobs, and the last of them passes it to the sending goroutine. No operation or request has
// a goroutine.
type exchange struct {
	batch

	stream   operationStream
	swaps    *swapValueCache
	errors   errorTranslator
	finished chan<- *exchange // has room for every exchange in flight
	arrived  time.Time
	response kvv1.StreamResponse // points into results
	results  []kvv1.Result       // one for each operation
	jobs     []job               // at least as many
	missing  atomic.Int32        // jobs that are not done, plus 1 while starting
}

// Exchanges keep their slices from one use to the next.
var exchanges = sync.Pool{New: func() any { return new(exchange) }}

// start begins all operations of a request, in order.
func (x *exchange) start(r consensus, req *kvv1.StreamRequest) {
	n := len(req.GetOperations())
	x.arrived = time.Now()
	x.results = slices.Grow(x.results[:0], n)[:n]
	x.response.Results = slices.Grow(x.response.Results[:0], n)[:n]
	x.missing.Store(int32(n) + 1)
	for i := len(x.jobs); i < n; i++ {
		x.jobs = append(x.jobs, job{done: func(r kv.Result, err error) { x.finish(i, &r, err) }})
	}
	for i, op := range req.GetOperations() {
		x.results[i].Id, x.results[i].Kind = op.GetId(), op.GetKind()
		x.response.Results[i] = &x.results[i]
		x.operation(&x.jobs[i], op)
	}
	x.submit(r)
	x.finishOne()
}

// finish notes the result of a job.
func (x *exchange) finish(i int, r *kv.Result, err error) {
	x.jobs[i].holdValue(x.swaps, r, x.stream)
	if err != nil {
		x.results[i].Error = x.errors.toOperationError(err)
	} else if x.jobs[i].key == nil {
		fillResult(&x.results[i], r)
	}
	x.finishOne()
}

// finishOne counts a job that is done. The last one sends the exchange to be answered.
func (x *exchange) finishOne() {
	if x.missing.Add(-1) == 0 {
		x.finished <- x
	}
}

// send waits for room, completes the response and sends it.
func (x *exchange) send(s *kvService) error {
	ctx := x.stream.Context()
	expected := copiesOf(x.response.Results, 0)
	if s.budget.mayWait() {
		for i := range x.results {
			expected += x.jobs[i].valueSize(s.store)
		}
	}
	room, err := s.budget.acquire(ctx, expected)
	if err != nil {
		return err
	}
	x.read(s)
	s.errors.limitValues(x.response.Results, s.maxResponseSize)
	var size int64
	for i := range x.results {
		size += answerOverhead + int64(len(x.results[i].Value))
	}
	return x.stream.SendMsg(s.budget.acquireNow(ctx, room, size).attach(&x.response, size))
}

// read adds the values of gets and of failed swaps.
func (x *exchange) read(s *kvService) {
	gets := uint64(0)
	for i := range x.results {
		if x.jobs[i].key != nil && x.results[i].Error == nil {
			r := s.get(x.jobs[i].key)
			fillResult(&x.results[i], &r)
			x.results[i].Leader = s.leaderFor(x.jobs[i].lease)
			gets++
		}
		if held := x.jobs[i].held; held != nil {
			x.results[i].Value, x.results[i].ValueOmitted = held.reclaim(s.store)
		}
	}
	if gets > 0 {
		s.getLatency.RecordN(int64(time.Since(x.arrived)), gets)
	}
}

// release returns the exchange to the pool after its response was encoded. Values of the
// store must not stay alive in it.
func (x *exchange) release() {
	for i := range x.results {
		x.results[i].Reset()
		x.jobs[i].key = nil
		x.jobs[i].held = nil
	}
	x.stream = nil
	x.finished = nil
	exchanges.Put(x)
}
