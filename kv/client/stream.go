package client

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"raftlab/internal/dial"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// grpcWriteQuota is grpc-go's defaultWriteQuota. SendMsg does not block while fewer bytes than
	// this are waiting to be written.
	grpcWriteQuota = 64 << 10

	// resultsFieldNumber is the field number of StreamResponse.results.
	resultsFieldNumber = 1
)

var (
	streamDesc = grpc.StreamDesc{StreamName: "Stream", ClientStreams: true, ServerStreams: true}

	errUnexpectedResult = errors.New("received a result that matches no operation in flight")
)

// A stream multiplexes the calls of many goroutines over one Stream RPC to a node.
//
// Calls queue up while earlier batches are in flight, and the next batch takes all of them. Batches
// therefore grow with the load, and at low load no call is delayed. After any error the stream is
// closed, and the next call opens a new one.
type stream struct {
	client     *Client
	slot       *atomic.Pointer[stream] // the element of node.streams that holds the stream until it closes
	ctx        context.Context
	cancel     context.CancelFunc
	wake       chan struct{} // has capacity 1; tells sendLoop that a batch may be ready
	delayTimer *time.Timer   // signals wake when calls have waited for maxBatchDelay

	encodeMu sync.Mutex     // held while a batch is encoded, which reads the callers' buffers
	sends    sync.WaitGroup // counts the calls of sendLocked that are in progress
	result   *kvv1.Result   // reused by receiveLoop

	mu              sync.Mutex
	rpc             grpc.ClientStream // nil until the RPC has been opened
	closed          bool
	sending         bool // a goroutine is sending a batch or is about to
	lastBatchNumber uint64
	inFlight        map[uint64]*batch // the batches that are waiting for results, by number
	inFlightBytes   int               // their total size
	queues          [numClasses]callQueue
}

// streamTo returns the stream on the next connection to n, opening one if necessary.
func (c *Client) streamTo(n *node) *stream {
	i := n.nextConnIndex()
	slot := &n.streams[i]
	for {
		if s := slot.Load(); s != nil {
			return s
		}

		s := &stream{
			client:   c,
			slot:     slot,
			wake:     make(chan struct{}, 1),
			result:   new(kvv1.Result),
			inFlight: map[uint64]*batch{},
		}
		s.delayTimer = time.AfterFunc(maxBatchDelay, s.wakeSender)
		s.ctx, s.cancel = context.WithCancel(c.ctx)
		if !slot.CompareAndSwap(nil, s) {
			s.cancel() // another call was faster
			continue
		}
		if !c.spawn(func() { s.run(n.conns[i]) }) {
			s.close(errClosed)
		}
		return s
	}
}

// run opens the RPC and serves it until it fails or is canceled.
func (s *stream) run(conn *grpc.ClientConn) {
	ctx := s.client.withFailFast(s.client.withClusterID(s.ctx))
	rpc, err := conn.NewStream(ctx, &streamDesc, kvv1.KV_Stream_FullMethodName, grpc.ForceCodecV2(passthroughCodec{}))
	if err != nil {
		s.close(err)
		return
	}
	s.mu.Lock()
	s.rpc = rpc
	s.mu.Unlock()

	var sender sync.WaitGroup
	sender.Go(s.sendLoop)
	s.wakeSender()
	err = s.receiveLoop()
	s.cancel()
	sender.Wait()
	s.close(err)
}

// enqueue adds a call to its queue. It returns false if the stream is closed.
//
// To save time, the calling goroutine sends the next batch itself if gRPC is certain to accept it
// without blocking. That saves a handoff to sendLoop.
func (s *stream) enqueue(call *batchedCall) bool {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return false
	}
	q := &s.queues[call.class]
	q.calls = append(q.calls, call)
	q.bytes += call.size

	if s.inFlightBytes < grpcWriteQuota {
		hasOtherCallers := q.lastBatchShared || q.inFlight > 0
		if hasOtherCallers && q.inFlight < pipelineDepth && !s.sending {
			// Yield so that other runnable callers can join the batch. A response wakes all of its
			// callers at once, and the first of them would otherwise send its next call alone.
			s.sending = true
			s.mu.Unlock()
			runtime.Gosched()
			s.mu.Lock()
			s.sending = false
		}
		if b := s.nextBatchLocked(); b != nil {
			s.sendLocked(b)
		}
	}

	s.scheduleSendLocked()
	s.mu.Unlock()
	return true
}

func (s *stream) wakeSender() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// scheduleSendLocked arranges for sendLoop to send the queued calls, either now or after
// maxBatchDelay.
func (s *stream) scheduleSendLocked() {
	if s.sending {
		return // the goroutine that is sending will call this method when it is done
	}
	for i := range s.queues {
		switch q := &s.queues[i]; {
		case len(q.calls) == 0:
		case q.isReady():
			s.wakeSender()
		case q.delayedSince.IsZero():
			q.delayedSince = time.Now()
			s.delayTimer.Reset(maxBatchDelay)
		}
	}
}

// sendLoop sends the batches that callers do not send themselves. Unlike them, it may block on flow
// control. It also closes the stream when it is idle, so that the node can close the idle
// connection.
func (s *stream) sendLoop() {
	idleTicker := time.NewTicker(s.client.streamIdleTimeout)
	defer idleTicker.Stop()
	var batchNumberAtTick uint64
	for {
		select {
		case <-s.ctx.Done():
			return

		case <-s.wake:
			s.mu.Lock()
			for b := s.nextBatchLocked(); b != nil; b = s.nextBatchLocked() {
				s.sendLocked(b)
			}
			s.mu.Unlock()

		case <-idleTicker.C:
			s.mu.Lock()
			isIdle := s.lastBatchNumber == batchNumberAtTick && len(s.inFlight) == 0 && !s.sending
			if isIdle {
				s.closed = true // under the lock, so that no call can slip in and fail
				s.slot.CompareAndSwap(s, nil)
				s.cancel()
			}
			batchNumberAtTick = s.lastBatchNumber
			s.mu.Unlock()
		}
	}
}

// nextBatchLocked dequeues a batch from the first queue that is ready. It returns nil if no batch
// may be sent now.
func (s *stream) nextBatchLocked() *batch {
	if s.sending || s.rpc == nil || s.closed {
		return nil
	}
	for class := range s.queues {
		q := &s.queues[class]
		if !q.isReady() {
			continue
		}
		b := q.dequeueBatch(min(maxBatchBytes, s.client.cluster.Load().maxRequestSize/2))
		s.lastBatchNumber++
		b.number = s.lastBatchNumber
		b.class = class
		s.inFlight[b.number] = b
		s.inFlightBytes += b.size
		return b
	}
	return nil
}

// sendLocked encodes and sends a batch. The caller must hold s.mu, which sendLocked releases
// temporarily.
func (s *stream) sendLocked(b *batch) {
	s.sending = true
	s.sends.Add(1)
	defer s.sends.Done()
	s.encodeMu.Lock() // before releasing s.mu, so that abandon cannot miss the encoding
	s.mu.Unlock()

	data, err := b.encode()
	s.encodeMu.Unlock()
	if err == nil {
		err = s.rpc.SendMsg(&data)
	}
	if err != nil {
		s.cancel() // receiveLoop gets the cause from RecvMsg
	}

	s.mu.Lock()
	b.unsent = err != nil // gRPC accepts either the whole message or none of it
	s.sending = false
	s.scheduleSendLocked()
}

// receiveLoop dispatches responses until the stream fails.
func (s *stream) receiveLoop() error {
	var response mem.Buffer
	for {
		if err := s.rpc.RecvMsg(&response); err != nil {
			return err
		}
		err := s.dispatch(response.ReadOnlyData())
		response.Free()
		if err != nil {
			return err
		}
	}
}

// dispatch completes the calls whose results are in an encoded StreamResponse. The results may be
// in any order and belong to any batches. One that matches no call is fatal, because nothing else
// on such a stream can be trusted.
func (s *stream) dispatch(response []byte) error {
	responseSize := len(response)
	var b *batch // the batch of the previous result
	for len(response) > 0 {
		field, wireType, tagSize := protowire.ConsumeTag(response)
		if tagSize < 0 || field != resultsFieldNumber || wireType != protowire.BytesType {
			return errUnexpectedResult
		}
		encoded, size := protowire.ConsumeBytes(response[tagSize:])
		if size < 0 {
			return errUnexpectedResult
		}
		response = response[tagSize+size:]
		result := s.result
		if err := decodeResult(encoded, responseSize, result); err != nil {
			return err
		}

		number := result.GetId() >> positionBits
		position := int(result.GetId() & (1<<positionBits - 1))
		if b == nil || b.number != number {
			s.mu.Lock()
			b = s.inFlight[number]
			s.mu.Unlock()
		}
		if b == nil || position >= len(b.calls) || b.calls[position] == nil {
			return errUnexpectedResult
		}

		b.calls[position].complete(maybeDelivered, result, result.GetError().Err())
		b.calls[position] = nil
		b.pending--
		if b.pending == 0 {
			s.finishBatch(b)
		}
	}
	return nil
}

// finishBatch frees the place in the pipeline of a batch whose results have all arrived.
func (s *stream) finishBatch(b *batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.inFlight, b.number)
	s.inFlightBytes -= b.size
	s.queues[b.class].inFlight--
	s.scheduleSendLocked()
}

// close shuts the stream down and fails all of its calls. cause is the error that ended the RPC.
func (s *stream) close(cause error) {
	s.cancel()
	s.delayTimer.Stop()
	s.slot.CompareAndSwap(s, nil)
	err := s.callError(cause)

	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.sends.Wait()

	s.mu.Lock()
	defer s.mu.Unlock()
	unprocessed := s.rpc != nil && dial.StreamUnprocessed(cause, s.rpc)
	for _, b := range s.inFlight {
		delivered := maybeDelivered
		if b.unsent || unprocessed {
			delivered = notDelivered
		}
		for _, call := range b.calls {
			if call != nil {
				call.complete(delivered, nil, err)
			}
		}
	}
	delivered := notDelivered
	if s.rpc == nil {
		delivered = notConnected
	}
	for i := range s.queues {
		for _, call := range s.queues[i].calls {
			call.complete(delivered, nil, err)
		}
	}
	s.inFlight = nil
	s.queues = [numClasses]callQueue{}
}

// callError converts the error that ended the RPC into the error for each of its calls.
func (s *stream) callError(cause error) error {
	switch st := status.Convert(cause); {
	case s.client.ctx.Err() != nil:
		return errStatusClosed
	case errors.Is(cause, io.EOF):
		return status.Error(codes.Unavailable, "the server closed the stream")
	case newError(method{}, cause, true).isRetryable(kindWrite, false):
		return cause // the node rejected the whole stream, for example because it is overloaded
	case st.Code() != codes.Unavailable && st.Code() != codes.Unimplemented:
		// The code may have been caused by any one of the calls, so do not report it to all of them.
		return status.Errorf(codes.Unavailable, "the stream failed: %s", st.Message())
	}
	return cause
}

// abandon detaches a call whose caller has stopped waiting, and reports how far the call got. When
// it returns, the stream no longer reads the caller's buffers. If abandoned is false, the call is
// being completed and the caller must wait for that.
func (s *stream) abandon(call *batchedCall) (delivered delivery, abandoned bool) {
	s.mu.Lock()
	q := &s.queues[call.class]
	if i := slices.Index(q.calls, call); i >= 0 {
		q.remove(i, 1)
		s.mu.Unlock()
		return notDelivered, true
	}
	s.mu.Unlock()

	s.waitForEncoding()
	return maybeDelivered, call.claimed.CompareAndSwap(false, true)
}

// waitForEncoding blocks while a batch is being encoded.
func (s *stream) waitForEncoding() {
	s.encodeMu.Lock()
	s.encodeMu.Unlock() //nolint:staticcheck // the empty critical section is a barrier
}
