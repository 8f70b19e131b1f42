package node

import (
	"runtime"
	"slices"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"raftlab/kv/internal/httpapi"
)

// reservation is the part of the responseBudget that one response holds. A nil reservation stands
// for a response that is exempt; attach, Progress and Release accept it.
//
// gRPC doesn't report when it has sent a message, so a reservation poses as the mem.BufferPool of
// the encoded response. gRPC returns each buffer to its pool after writing it.
type reservation struct {
	budget  *responseBudget
	conn    clientConn   // nil if the connection is unknown
	account *connAccount // nil if the connection is unknown

	message proto.Message   // set by attach, and cleared once the message is encoded
	encoded mem.BufferSlice // the encoded message, until all of it has been sent

	// These fields are guarded by budget.mu.
	size         int64 // 0 once released
	isSending    bool  // whether the reservation is in budget.sending
	unsentChunks int
	lastProgress time.Time
}

// Package httpapi recognizes a reservation with a type assertion.
var _ httpapi.ReservedMessage = (*reservation)(nil)

// attach binds a response of the given size to the reservation and starts sending. It returns the
// value to pass to the gRPC codec or to package httpapi: r, or the bare message if r is nil.
func (r *reservation) attach(message proto.Message, size int64) any {
	if r == nil {
		return message
	}
	r.message = message
	r.startSending(size)
	return r
}

// startSending sets the final size of the response and starts the clock for detecting a stalled
// client.
func (r *reservation) startSending(size int64) {
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	r.lastProgress = time.Now()
	if !r.isSending {
		r.isSending = true
		b.sending = append(b.sending, r)
	}
	b.resizeLocked(r, size)
}

// Message implements httpapi.ReservedMessage.
func (r *reservation) Message() proto.Message { return r.message }

// Progress records that the client has read part of the response.
func (r *reservation) Progress() {
	if r == nil {
		return
	}
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.lastProgress = time.Now()
}

// Release returns the reserved bytes to the budget. It is idempotent.
func (r *reservation) Release() {
	if r == nil {
		return
	}
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.budget.releaseLocked(r)
}

// splitIntoChunks takes ownership of the encoded response and returns it as chunks that have r as
// their pool. The reservation is released when gRPC has returned all of them.
func (r *reservation) splitIntoChunks(encoded mem.BufferSlice) mem.BufferSlice {
	r.message = nil
	r.encoded = encoded
	r.unsentChunks = 1 // dropped below, which releases the reservation if no chunk is tracked

	var chunks mem.BufferSlice
	var lastTracked *[]byte
	for _, buffer := range encoded {
		for chunk := range slices.Chunk(buffer.ReadOnlyData(), responseChunkSize) {
			chunks = append(chunks, mem.NewBuffer(&chunk, r))
			if !mem.IsBelowBufferPoolingThreshold(len(chunk)) { // gRPC doesn't return tiny buffers
				r.unsentChunks++
				lastTracked = &chunk
			}
		}
	}
	if lastTracked != nil {
		// When a stream or connection ends, gRPC may drop its buffers without returning them.
		runtime.AddCleanup(lastTracked, (*reservation).Release, r)
	}
	r.onChunkSent()
	return chunks
}

func (r *reservation) onChunkSent() {
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.lastProgress = time.Now()
	r.unsentChunks--
	if r.unsentChunks == 0 {
		r.budget.releaseLocked(r)
		r.encoded.Free()
		r.encoded = nil
	}
}

// Get implements mem.BufferPool.
func (r *reservation) Get(length int) *[]byte { return new(make([]byte, length)) }

// Put implements mem.BufferPool. gRPC calls it for each chunk that it has sent or discarded.
func (r *reservation) Put(*[]byte) { r.onChunkSent() }
