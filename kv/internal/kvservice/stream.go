package kvservice

import (
	"cmp"
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"

	"raftlab/kv/internal/forward"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/metering"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// maxInFlightPerStream is the maximum number of a stream's requests that are waiting for a
// response. At the limit the node stops reading the stream, and HTTP/2 flow control applies
// backpressure to the client.
const maxInFlightPerStream = 256

type operationStream = grpc.BidiStreamingServer[kvv1.StreamRequest, kvv1.StreamResponse]

// Stream implements kvv1.KVServer. It sends responses on the calling goroutine and receives
// requests on a second one.
func (s *Service) Stream(stream operationStream) error {
	ctx := stream.Context()
	if err := s.cfg.Errors.CheckCluster(ctx); err != nil {
		return s.cfg.Errors.Status(err)
	}
	_ = grpc.SetSendCompressor(ctx, encoding.Identity) // a compressed copy wouldn't be counted

	var (
		completed   = make(chan *exchange, maxInFlightPerStream)
		inFlight    = make(chan struct{}, maxInFlightPerStream) // a semaphore
		receiveDone = make(chan error, 1)
		relay       = s.cfg.Forwarder.NewRelay(ctx, s.estimateResponseSize, s.cfg.LeaderWait)
		reserved    = make(chan error, 1)
	)
	go func() { receiveDone <- s.receiveLoop(stream, relay, completed, inFlight) }()

	// Once no more requests are accepted, endErr holds the reason, and the loop drains those in
	// flight.
	var endErr error
	stopping := s.ctx.Done()
	// While an exchange waits for room, next is nil. It waits on another goroutine, because the room
	// may be held by forwarded responses, which only this loop can send.
	var waiting *exchange
	next := completed
	for endErr == nil || len(inFlight) > 0 {
		select {
		case x := <-next:
			if size, ok := x.tryReserve(s); !ok {
				waiting = x
				next = nil
				go func() { reserved <- x.reserve(s, size) }()
				continue
			}
			if err := x.send(s); err != nil {
				return err
			}
			<-inFlight
		case err := <-reserved:
			if err == nil {
				err = waiting.send(s)
			}
			if err != nil {
				return err
			}
			next = completed
			<-inFlight
		case resp := <-relay.Responses():
			if err := resp.Send(stream); err != nil {
				return err
			}
			<-inFlight
		case err := <-relay.Failed():
			return s.cfg.Errors.Status(err)
		case endErr = <-receiveDone:
			receiveDone = nil
		case <-stopping:
			// The replica has stopped, and it has completed everything that was submitted to it.
			stopping = nil
			if endErr == nil {
				endErr = replica.ErrStopped
			}
		case <-ctx.Done():
			return s.cfg.Errors.Status(rpcerror.Interrupted(ctx.Err(), "writes without a response may have been applied"))
		}
	}

	_, isInvalidRequest := errors.AsType[*rpcerror.Error](endErr)
	switch {
	case errors.Is(endErr, io.EOF):
		return nil
	case isInvalidRequest, errors.Is(endErr, inflight.ErrOverloaded), errors.Is(endErr, replica.ErrStopped):
		// Every accepted request has been responded to, so the status can say that the rest weren't
		// applied.
		return s.cfg.Errors.Status(endErr)
	}
	// gRPC rejected a message and ended the stream. This status has no Outcome detail, so the client
	// treats the outcome of operations without a response as unknown.
	return endErr
}

func (s *Service) estimateResponseSize(req *kvv1.StreamRequest) int64 {
	return metering.EstimateResponseSize(req, s.cfg.Store)
}

// receiveLoop forwards each request or starts an exchange for it. It returns the error that ended
// the stream.
func (s *Service) receiveLoop(
	stream operationStream, relay *forward.Relay, completed chan<- *exchange, inFlight chan<- struct{},
) error {
	ctx := stream.Context()
	flight := inflight.FromContext(ctx)
	id := s.lastStreamID.Add(1)
	failFast := asksToFailFast(ctx)
	for {
		var req *kvv1.StreamRequest
		room, err := inflight.Receive(ctx, func() (err error) {
			req, err = stream.Recv()
			return err
		})
		if err == nil {
			err = cmp.Or(validateOperationCount(len(req.GetOperations())), s.cfg.Errors.CheckHeld())
		}
		if err == nil {
			room.Resize(metering.RequestSize(req))
			err = acquireSlot(ctx, inFlight)
		}
		if err != nil {
			room.Release()
			return err
		}

		// Don't forward during shutdown: Stream may then report all further requests as not applied.
		if s.ctx.Err() == nil && relay.TryForward(ctx, req, room) {
			continue
		}
		x := exchangePool.Get().(*exchange)
		x.stream = stream
		x.streamID = id
		x.failFast = failFast
		x.flight = flight
		x.requestRoom = room
		x.errors = s.cfg.Errors
		x.completed = completed
		x.start(s.cfg.Replica, req)
	}
}

// acquireSlot waits for a slot in a stream's semaphore. It fails if ctx is done, or if there is no
// room for what the client can send in the meantime.
func acquireSlot(ctx context.Context, inFlight chan<- struct{}) error {
	select {
	case inFlight <- struct{}{}:
		return nil
	default:
	}
	buffered, err := inflight.FromContext(ctx).Pause()
	if err != nil {
		return err
	}
	defer buffered.Release()
	select {
	case inFlight <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
