package node

import (
	"context"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// responseStallTimeout is how long a client may take nothing of an answer while others wait for room.
	responseStallTimeout = 2 * time.Second
	// connShareDivisor is the divisor of the budget above which a connection's further responses wait, so that one slow
	// client doesn't hold up the others.
	connShareDivisor = 4
	// ownStallFactor multiplies responseStallTimeout while only the client's own responses wait.
	ownStallFactor = 5
	// answerOverhead is the size of a result without its value, about.
	answerOverhead = 256
)

// responseBudget is the budget for responses, from reading the store until clients have taken them. A response counts with its
// whole size. It only refers to the store's large values, but it keeps them in memory when they are overwritten.
type responseBudget struct {
	limit int64 // bytes; other responses wait while there are more
	// small is the size in bytes up to which a response needs no room. With maxStreams of them, a connection holds no
	// more than the budget, unless that is below 4 MiB.
	small        int64
	stallTimeout time.Duration
	swaps        swapValueCache

	queue   chan struct{} // capacity 1; held by the response that gets room next
	waiting atomic.Int64  // calls of take in progress
	crowded atomic.Bool   // a connection may hold more than its share

	mu            sync.Mutex
	changed       sync.Cond
	reservedBytes int64
	sending       []*reservation
}

func newResponseBudget(most int64) *responseBudget {
	a := &responseBudget{
		limit:        most,
		small:        min(max(most/maxStreams, 4<<10), responseChunkSize),
		stallTimeout: responseStallTimeout,
		swaps:        swapValueCache{limit: most},
		queue:        make(chan struct{}, 1),
	}
	a.changed.L = &a.mu
	return a
}

// account is the part of the budget that one connection holds.
type account struct {
	queue chan struct{} // capacity 1; held by the connection's response that gets room next
	bytes int64         // with answers.mu
}

func newAccount() account { return account{queue: make(chan struct{}, 1)} }

// reservation is a message with its room. As the pool of its buffers it learns what gRPC has sent.
type reservation struct {
	message proto.Message // nil once it is encoded

	of           *responseBudget
	client       *stranger       // nil if the connection is unknown
	listed       bool            // it is in sending
	bytes        int64           // 0 without room
	whole        mem.BufferSlice // the encoded message
	parts        int             // not sent
	lastProgress time.Time       // when the last was sent
}

// bound returns a service with answers that wait for room. distant returns the most bytes of values that the
// answer to a batch brings from another node.
func (a *responseBudget) bound(service grpc.ServiceDesc, store *kv.Store, distant func() int64) *grpc.ServiceDesc {
	service.Methods = slices.Clone(service.Methods)
	for i, method := range service.Methods {
		service.Methods[i].Handler = func(
			srv any, ctx context.Context, receive func(any) error, interceptor grpc.UnaryServerInterceptor,
		) (any, error) {
			var room *reservation
			resp, err := method.Handler(srv, ctx, func(req any) error {
				err := receive(req)
				if err != nil {
					return err
				}
				room, err = a.acquire(ctx, expectedSize(req, store, distant))
				return errorTranslator{}.toStatus(err)
			}, interceptor)
			if err != nil {
				room.Release()
				return nil, err
			}
			size := proto.Size(resp.(proto.Message))
			if size > maxCopiedValueSize {
				_ = grpc.SetSendCompressor(ctx, encoding.Identity) // others copy all; HTTP has none
			}
			return a.acquireNow(ctx, room, int64(size)).attach(resp.(proto.Message), int64(size)), nil
		}
	}
	return &service
}

// expectedSize estimates the size in bytes of the response to a request, from the values that the store has now.
func expectedSize(req any, store *kv.Store, distant func() int64) int64 {
	switch req := req.(type) {
	case *kvv1.GetRequest:
		return int64(store.ValueSize(req.GetKey()))
	case *kvv1.CompareAndSwapRequest:
		return int64(store.ValueSize(req.GetKey()))
	case *kvv1.BatchRequest:
		size := copiesOf(req.GetOperations(), distant())
		for _, op := range req.GetOperations() {
			if returnsValue(op.GetKind()) {
				size += int64(store.ValueSize(op.GetKey()))
			}
		}
		return size
	case *kvv1.ScanRequest:
		return maxPageBytes
	}
	return 0
}

func returnsValue(kind kvv1.OperationKind) bool {
	return kind == kvv1.OperationKind_OPERATION_KIND_GET || kind == kvv1.OperationKind_OPERATION_KIND_COMPARE_AND_SWAP
}

// copiesOf returns the most bytes that the answer to operations copies, with those of distant values if any
// operation reads.
func copiesOf[O interface{ GetKind() kvv1.OperationKind }](operations []O, distant int64) (bytes int64) {
	for _, op := range operations {
		bytes += answerOverhead
		if returnsValue(op.GetKind()) {
			bytes += maxCopiedValueSize + distant
			distant = 0
		}
	}
	return bytes
}

// mayWait reports whether a large response might have to wait. While it is false, a caller that sends at once can
// skip the estimate for take, and use cover.
func (a *responseBudget) mayWait() bool { return a.crowded.Load() || a.waiting.Load() > 0 }

// acquire waits until there is room for a response, and returns nil for a small one. The response waits first for its
// connection's share, and then for the whole budget. So the responses of a connection are served in order, and
// connections take turns. If a client stops reading meanwhile, its connection ends.
func (a *responseBudget) acquire(ctx context.Context, bytes int64) (*reservation, error) {
	if bytes <= a.small {
		return nil, nil //nolint:nilnil // no room is needed
	}
	a.waiting.Add(1)
	defer a.waiting.Add(-1)
	x := a.newAnswer(clientOf(ctx))
	if x.client != nil {
		select {
		case x.client.responses.queue <- struct{}{}:
			defer func() { <-x.client.responses.queue }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if err := a.awaitShare(ctx, x.client); err != nil {
			return nil, err
		}
	}
	select {
	case a.queue <- struct{}{}:
		defer func() { <-a.queue }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.reservedBytes > a.limit {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if left := a.evictStalled(a.sending, a.stallTimeout); left > 0 {
			a.wait(ctx, left)
		}
	}
	a.resize(x, bytes)
	return x, nil
}

// awaitShare waits until a connection holds no more than its share of the budget.
func (a *responseBudget) awaitShare(ctx context.Context, client *stranger) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for client.responses.bytes > a.limit/connShareDivisor {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		own := slices.DeleteFunc(slices.Clone(a.sending), func(x *reservation) bool { return x.client != client })
		if left := a.evictStalled(own, ownStallFactor*a.stallTimeout); left > 0 {
			a.wait(ctx, left)
		}
	}
	return nil
}

// acquireNow returns x or, if that is nil and the response turned out to be large, room that it didn't wait for.
func (a *responseBudget) acquireNow(ctx context.Context, x *reservation, bytes int64) *reservation {
	if x != nil || bytes <= a.small {
		return x
	}
	return a.newAnswer(clientOf(ctx))
}

// newAnswer returns an answer that has no bytes yet.
func (a *responseBudget) newAnswer(address net.Addr) *reservation {
	x := &reservation{of: a}
	if client, ok := address.(clientAddr); ok {
		x.client = client.conn
		client.conn.showProgress()
	}
	return x
}

func clientOf(ctx context.Context) net.Addr {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr
	}
	return nil
}

// wait waits until room is given back, ctx ends or some time has passed. It unlocks mu meanwhile.
func (a *responseBudget) wait(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.changed.Broadcast()
	})()
	a.changed.Wait()
}

// evictStalled ends the connection of the slowest of some responses, if the client has taken nothing for as long as
// patience. It returns the time until it should be called again.
func (a *responseBudget) evictStalled(responses []*reservation, patience time.Duration) time.Duration {
	if len(responses) == 0 {
		return patience
	}
	slowest := slices.MinFunc(responses, func(x, y *reservation) int { return x.lastProgress.Compare(y.lastProgress) })
	if left := time.Until(slowest.lastProgress.Add(patience)); left > 0 {
		return left
	}
	for _, other := range responses { // the response may wait behind another on its connection
		if other.client != nil && other.client == slowest.client && other.lastProgress.After(slowest.lastProgress) {
			slowest.lastProgress = other.lastProgress
		}
	}
	if time.Since(slowest.lastProgress) >= patience {
		a.remove(slowest)
		if client := slowest.client; client != nil {
			client.port.refuse(client, "a client reads no responses, and others wait")
		}
	}
	return 0
}

func (a *responseBudget) resize(x *reservation, bytes int64) {
	growth := bytes - x.bytes
	x.bytes = bytes
	a.reservedBytes += growth
	if x.client != nil {
		x.client.responses.bytes += growth
	}
	a.crowded.Store(a.reservedBytes > a.limit/connShareDivisor)
	if growth < 0 {
		a.changed.Broadcast()
	}
}

// remove gives room back, once.
func (a *responseBudget) remove(x *reservation) {
	a.resize(x, 0)
	if x.listed {
		x.listed = false
		a.sending = slices.DeleteFunc(a.sending, func(other *reservation) bool { return other == x })
	}
}

// attach returns the message, with its room if it has any, for the codec or writeResponse. The room gets the message's
// size in bytes.
func (x *reservation) attach(message proto.Message, bytes int64) any {
	if x == nil {
		return message
	}
	x.message = message
	x.startSending(bytes)
	return x
}

// startSending notes that a response of this many bytes now waits for its client.
func (x *reservation) startSending(bytes int64) {
	x.of.mu.Lock()
	defer x.of.mu.Unlock()
	x.lastProgress = time.Now()
	if !x.listed {
		x.listed = true
		x.of.sending = append(x.of.sending, x)
	}
	x.of.resize(x, bytes)
}

// Progress notes that the client took a part of the response.
func (x *reservation) Progress() {
	if x != nil {
		x.of.mu.Lock()
		defer x.of.mu.Unlock()
		x.lastProgress = time.Now()
	}
}

func (x *reservation) Release() {
	if x != nil {
		x.of.mu.Lock()
		defer x.of.mu.Unlock()
		x.of.remove(x)
	}
}

// cut cuts the encoded message into parts.
func (x *reservation) cut(whole mem.BufferSlice) (parts mem.BufferSlice) {
	x.message, x.whole, x.parts = nil, whole, 1
	var last *[]byte
	for _, b := range whole {
		for part := range slices.Chunk(b.ReadOnlyData(), responseChunkSize) {
			parts = append(parts, mem.NewBuffer(&part, x))
			if !mem.IsBelowBufferPoolingThreshold(len(part)) { // gRPC doesn't return tiny ones
				x.parts++
				last = &part
			}
		}
	}
	if last != nil { // gRPC may also drop parts without returning them, when their stream or connection has ended
		runtime.AddCleanup(last, (*reservation).Release, x)
	}
	x.sent(1)
	return parts
}

// Write notes that the client took a piece, over HTTP.
func (x *reservation) Write(piece []byte) (int, error) {
	x.Progress()
	return len(piece), nil
}

// sent notes that the client took some parts.
func (x *reservation) sent(parts int) {
	x.of.mu.Lock()
	defer x.of.mu.Unlock()
	x.lastProgress = time.Now()
	if x.parts -= parts; x.parts == 0 {
		x.of.remove(x)
		x.whole.Free()
		x.whole = nil
	}
}

// Get implements mem.BufferPool.
func (x *reservation) Get(n int) *[]byte { return new(make([]byte, n)) }

// Put implements mem.BufferPool. It gets the parts that were sent, or are not needed any more.
func (x *reservation) Put(*[]byte) { x.sent(1) }
