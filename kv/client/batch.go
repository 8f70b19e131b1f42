package client

import (
	"slices"
	"time"

	"google.golang.org/grpc/mem"

	"raftlab/internal/bufpool"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// pipelineDepth is the number of batches of one class that are sent without waiting. While that
	// many are in flight, the next batch is held back until it is full or maxBatchDelay has passed. A
	// lower depth would leave the node idle for a round trip, and a higher one would make batches
	// smaller.
	pipelineDepth = 4

	// maxBatchDelay keeps a distant node busy even though the pipeline is full.
	maxBatchDelay = 2 * time.Millisecond

	// Limits on the size of a batch. The number of full batches in flight is bounded by HTTP/2 flow
	// control.
	maxBatchCalls = 1024
	maxBatchBytes = 64 << 10

	// An operation's ID consists of the number of its batch and, in the low positionBits, its position
	// in the batch. A single map lookup thus serves all results of a batch.
	positionBits = 16
)

// A callQueue holds the calls of one class that are waiting to be sent.
type callQueue struct {
	calls           []*batchedCall
	bytes           int       // total size of calls
	delayedSince    time.Time // when the calls found the pipeline full, or zero
	inFlight        int       // number of batches that are waiting for results
	lastBatchShared bool      // the previous batch had more than one call
}

// isReady reports whether the next batch may be sent now.
func (q *callQueue) isReady() bool {
	isFull := q.bytes >= maxBatchBytes || len(q.calls) >= maxBatchCalls
	isOverdue := !q.delayedSince.IsZero() && time.Since(q.delayedSince) >= maxBatchDelay
	return len(q.calls) > 0 && (q.inFlight < pipelineDepth || isFull || isOverdue)
}

// remove removes count calls, starting at index start.
func (q *callQueue) remove(start, count int) {
	for _, call := range q.calls[start : start+count] {
		q.bytes -= call.size
	}
	q.calls = slices.Delete(q.calls, start, start+count)
}

// dequeueBatch removes as many calls as fit into maxBytes from the front of the queue, and returns
// them as a batch that counts as in flight. newBatchedCall ensures that any single call fits.
func (q *callQueue) dequeueBatch(maxBytes int) *batch {
	count := min(len(q.calls), maxBatchCalls)
	b := &batch{calls: make([]*batchedCall, 0, count)}
	b.request.Operations = make([]*kvv1.Operation, 0, count)
	for _, call := range q.calls[:count] {
		if b.size+call.size > maxBytes {
			break
		}
		b.size += call.size
		b.calls = append(b.calls, call)
		b.request.Operations = append(b.request.Operations, &call.operation)
	}
	b.pending = len(b.calls)

	q.remove(0, len(b.calls))
	q.delayedSince = time.Time{}
	q.inFlight++
	q.lastBatchShared = len(b.calls) > 1
	return b
}

// A batch is a set of calls that are sent together in one StreamRequest.
type batch struct {
	number  uint64 // unique within the stream
	class   int
	size    int // total size of the calls
	request kvv1.StreamRequest
	calls   []*batchedCall // by position; nil once the result has arrived
	pending int            // number of calls without a result
	unsent  bool           // gRPC did not accept the request, so none of it has left this process
}

// encode assigns the operation IDs and marshals the request into a buffer that gRPC frees
// after sending it. Afterward, the request no longer refers to the callers' buffers.
func (b *batch) encode() (mem.BufferSlice, error) {
	for position, op := range b.request.GetOperations() {
		op.Id = b.number<<positionBits | uint64(position)
	}

	data, err := bufpool.Codec{}.Marshal(&b.request)
	b.request.Operations = nil
	return data, err
}
