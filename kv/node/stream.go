package node

import (
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"

	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// maxInFlightPerStream is the maximum number of a stream's requests that are waiting for a
// response. At the limit the node stops reading the stream, and HTTP/2 flow control applies
// backpressure to the client.
const maxInFlightPerStream = 256

type operationStream = grpc.BidiStreamingServer[kvv1.StreamRequest, kvv1.StreamResponse]

// Stream implements kvv1.KVServer. It sends responses on the calling goroutine and receives
// requests on a second one.
func (s *kvService) Stream(stream operationStream) error {
	ctx := stream.Context()
	if err := s.errors.checkCluster(ctx); err != nil {
		return s.errors.toStatus(err)
	}
	_ = grpc.SetSendCompressor(ctx, encoding.Identity) // a compressed copy would escape the response budget

	var (
		completed   = make(chan *exchange, maxInFlightPerStream)
		inFlight    = make(chan struct{}, maxInFlightPerStream) // a semaphore
		receiveDone = make(chan error, 1)
		relay       = s.forwarder.newRelay(ctx)
	)
	go func() { receiveDone <- s.receiveLoop(stream, relay, completed, inFlight) }()

	// Once no more requests are accepted, endErr holds the reason, and the loop drains those in
	// flight.
	var endErr error
	stopping := s.ctx.Done()
	for endErr == nil || len(inFlight) > 0 {
		select {
		case x := <-completed:
			err := x.send(s)
			x.release()
			<-inFlight
			if err != nil {
				return err
			}
		case resp := <-relay.responses:
			err := resp.send(s.budget, stream)
			<-inFlight
			if err != nil {
				return err
			}
		case err := <-relay.failed:
			return s.errors.toStatus(err)
		case endErr = <-receiveDone:
			receiveDone = nil
		case <-stopping:
			// The replica has stopped, and it has completed everything that was submitted to it.
			stopping = nil
			if endErr == nil {
				endErr = replica.ErrStopped
			}
		case <-ctx.Done():
			return s.errors.toStatus(interruptedError(ctx.Err(), "writes without a response may have been applied"))
		}
	}

	_, isInvalidRequest := errors.AsType[*clientError](endErr)
	switch {
	case errors.Is(endErr, io.EOF):
		return nil
	case isInvalidRequest, errors.Is(endErr, replica.ErrStopped):
		// Every accepted request has been responded to, so the status can say that the rest weren't
		// applied.
		return s.errors.toStatus(endErr)
	}
	// gRPC rejected a message and ended the stream. This status has no Outcome detail, so the client
	// treats the outcome of operations without a response as unknown.
	return endErr
}

// receiveLoop forwards each request or starts an exchange for it. It returns the error that ended
// the stream, or nil if the stream ended while a request was waiting for a slot in inFlight.
func (s *kvService) receiveLoop(
	stream operationStream, relay *relay, completed chan<- *exchange, inFlight chan<- struct{},
) error {
	for {
		req, err := stream.Recv()
		if err != nil {
			return err
		}
		if err := validateOperationCount(len(req.GetOperations())); err != nil {
			return err
		}
		select {
		case inFlight <- struct{}{}:
		case <-stream.Context().Done():
			return nil
		}

		// Don't forward during shutdown: Stream may then report all further requests as not applied.
		if s.ctx.Err() == nil && relay.tryForward(stream.Context(), req) {
			continue
		}
		x := exchangePool.Get().(*exchange)
		x.stream = stream
		x.swaps = &s.budget.swaps
		x.errors = s.errors
		x.completed = completed
		x.start(s.replica, req)
	}
}
