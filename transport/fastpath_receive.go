package transport

import (
	"slices"
	"sync"
	"time"

	grpcpeer "google.golang.org/grpc/peer"

	"raftlab/internal/h2"
)

// fastPathReceiver serves Send calls on the goroutine that reads their connection. The responses
// are mere acknowledgments, so it delays them and writes many with one system call.
type fastPathReceiver struct {
	h2.Handlers

	transport *Transport

	mu        sync.Mutex
	pending   []*h2.Call // calls that have been processed but not responded to
	lastFlush time.Time
}

// Ordered implements h2.Ordered.
func (*fastPathReceiver) Ordered() {}

// Begin implements h2.Service.
func (r *fastPathReceiver) Begin(calls []*h2.Call) {
	urgent := false
	for _, call := range calls {
		ctx := grpcpeer.NewContext(r.transport.ctx, &grpcpeer.Peer{AuthInfo: call.Client})
		_, err := r.transport.receiveUnary(ctx, &incomingFrame{head: call.Request})
		call.State = err

		// A client that does not send fastPathHeader waits for each response.
		clientWaits := len(call.Metadata) == 0
		urgent = urgent || err != nil || clientWaits
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = append(r.pending, calls...)
	if urgent || len(r.pending) >= ackAfterFrames || time.Since(r.lastFlush) >= ackInterval {
		r.flushLocked()
	}
}

// flush responds to all pending calls. A server that stops gracefully waits for these responses.
func (r *fastPathReceiver) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flushLocked()
}

func (r *fastPathReceiver) flushLocked() {
	for _, call := range r.pending {
		call.Finish()
	}
	r.pending = slices.Delete(r.pending, 0, len(r.pending))
	r.lastFlush = time.Now()
}

// Respond implements h2.Service. The response is an empty message or the error from Begin.
func (r *fastPathReceiver) Respond(call *h2.Call, head []byte) (message, tail []byte, err error) {
	err, _ = call.State.(error)
	return head, nil, err
}
