package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // registers the codec that streamCodec extends
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// While so many messages of one class are under way, the next one waits until it is full or its
	// first call has waited for gatherTime. Fewer leave a node idle for a round trip, more make messages
	// smaller. Distant nodes would be idle without the second rule.
	gatherMessages = 4
	gatherTime     = 2 * time.Millisecond
	// Limits of a message of several calls. HTTP/2's windows bound how many are under way.
	gatherOperations = 1024
	gatherBytes      = 64 << 10
	// A larger operation is an RPC of its own: it costs by its bytes, and small ones
	// need not wait until it is sent.
	gatherLargest = 32 << 10
	// gatherOverhead is about the size of an operation without its key and value.
	gatherOverhead = 32
	// gRPC takes a message without waiting while fewer bytes than this are not sent
	// yet (defaultWriteQuota).
	freeBytes = 64 << 10

	// An operation's id is its message's number and its place in the message, so that
	// one lookup serves all answers of a message.
	placeBits = 16
)

// stream is one Stream RPC to a node. Calls of many goroutines gather in it while
// messages are under way, and the next message takes all that wait: messages grow
// with the load, and no call waits for company. A stream is not used again after a
// fault.
type stream struct {
	client *Client
	slot   *atomic.Pointer[stream] // where the node has it until it ends
	ctx    context.Context
	cancel context.CancelFunc
	wake   chan struct{} // capacity 1: there may be a message for sendLoop
	late   *time.Timer   // signals wake when calls have waited for gatherTime

	encoding sync.Mutex   // held while the sender reads the callers' bytes
	result   *kvv1.Result // the receiver's, reused

	mu       sync.Mutex
	rpc      grpc.ClientStream // nil until it is open
	closed   bool
	sending  bool // a goroutine is about to send a message, or does
	unsent   int  // bytes of messages without all answers
	number   uint64
	inFlight map[uint64]*batch
	// By class: a read does not wait until the writes of its message are on disk, nor
	// a stale one for a quorum.
	queues [classes]queue
}

// Classes of calls, each with messages of its own: writes, and reads by consistency.
const classes = 4

type queue struct {
	waiting  []*streamCall
	since    time.Time // when they began to wait for room, or zero
	size     int       // of the waiting calls, in bytes
	underWay int       // messages without all answers
	several  bool      // calls in the last message
}

// ready reports whether the next message may leave.
func (q *queue) ready() bool {
	full := q.size >= gatherBytes || len(q.waiting) >= gatherOperations
	late := !q.since.IsZero() && time.Since(q.since) >= gatherTime
	return len(q.waiting) > 0 && (q.underWay < gatherMessages || full || late)
}

// remove removes n calls from place i.
func (q *queue) remove(i, n int) {
	for _, x := range q.waiting[i : i+n] {
		q.size -= x.size
	}
	q.waiting = slices.Delete(q.waiting, i, i+n)
}

// batch is a message of several calls.
type batch struct {
	number  uint64
	class   int
	size    int
	request kvv1.StreamRequest
	calls   []*streamCall // of each operation; nil once it is answered
	left    int           // operations without an answer
}

// stream returns one of the node's streams, which may be a new one.
func (c *Client) stream(n *node) *stream {
	i := n.turn()
	at := &n.streams[i]
	for {
		if s := at.Load(); s != nil {
			return s
		}
		s := &stream{
			client: c, slot: at, wake: make(chan struct{}, 1), inFlight: map[uint64]*batch{},
			result: new(kvv1.Result),
		}
		s.late = time.AfterFunc(gatherTime, s.signal)
		s.ctx, s.cancel = context.WithCancel(c.ctx)
		if !at.CompareAndSwap(nil, s) {
			s.cancel()
			continue
		}
		if !c.start(func() { s.open(n.conns[i]) }) {
			s.end(errClosed)
		}
		return s
	}
}

var streamDescription = grpc.StreamDesc{StreamName: "Stream", ClientStreams: true, ServerStreams: true}

// open opens the stream and receives until it breaks.
func (s *stream) open(conn *grpc.ClientConn) {
	rpc, err := conn.NewStream(s.client.inCluster(s.ctx), &streamDescription, kvv1.KV_Stream_FullMethodName,
		grpc.ForceCodecV2(streamCodec{encoding.GetCodecV2("proto")}))
	if err == nil {
		s.mu.Lock()
		s.rpc = rpc
		s.mu.Unlock()
		var sender sync.WaitGroup
		sender.Go(s.sendLoop)
		s.signal()
		err = s.receive()
		s.cancel()
		sender.Wait()
	}
	s.end(err)
}

func (s *stream) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// add queues a call. It returns false if the stream has ended. While gRPC is sure to
// take a message at once, the caller sends it: that saves a switch of goroutines.
func (s *stream) add(x *streamCall) bool {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return false
	}
	q := &s.queues[x.class]
	q.waiting = append(q.waiting, x)
	q.size += x.size
	if s.unsent < freeBytes {
		if (q.several || q.underWay > 0) && q.underWay < gatherMessages && !s.sending {
			// Let callers that can run now join the message. An answer to many wakes them all,
			// and the first would send its call alone.
			s.sending = true
			s.mu.Unlock()
			runtime.Gosched()
			s.mu.Lock()
			s.sending = false
		}
		if m := s.takeMessage(); m != nil {
			s.send(m)
		}
	}
	s.prompt()
	s.mu.Unlock()
	return true
}

// prompt wakes sendLoop for the waiting calls, now or when they have waited for gatherTime.
func (s *stream) prompt() {
	if s.sending {
		return // send does it
	}
	for i := range s.queues {
		switch q := &s.queues[i]; {
		case len(q.waiting) == 0:
		case q.ready():
			s.signal()
		case q.since.IsZero():
			q.since = time.Now()
			s.late.Reset(gatherTime)
		}
	}
}

// sendLoop sends the messages that callers have not sent themselves. It blocks while the server
// does not read. It ends an unused stream, because nodes close idle connections.
func (s *stream) sendLoop() {
	idle := time.NewTicker(s.client.streamIdleTimeout)
	defer idle.Stop()
	last := uint64(0)
	for {
		select {
		case <-s.wake:
		case <-s.ctx.Done():
			return
		case <-idle.C:
			s.mu.Lock()
			if s.number == last && len(s.inFlight) == 0 && !s.sending {
				s.closed = true // before any other call comes
				s.slot.CompareAndSwap(s, nil)
				s.cancel()
			}
			last = s.number
			s.mu.Unlock()
			continue
		}
		s.mu.Lock()
		for m := s.takeMessage(); m != nil; m = s.takeMessage() {
			s.send(m)
		}
		s.mu.Unlock()
	}
}

// takeMessage takes the waiting calls of one class as the next message. It returns nil if none may be
// sent now.
func (s *stream) takeMessage() *batch {
	if s.sending || s.rpc == nil || s.closed {
		return nil
	}
	for class := range s.queues {
		q := &s.queues[class]
		if !q.ready() {
			continue
		}
		room := min(len(q.waiting), gatherOperations)
		most := min(gatherBytes, s.client.cluster.Load().maxRequest/2)
		m := &batch{class: class, calls: make([]*streamCall, 0, room)}
		m.request.Operations = make([]*kvv1.Operation, 0, room)
		for _, x := range q.waiting[:room] {
			if m.size+x.size > most {
				break // not the first: gatherLargest is less
			}
			m.size += x.size
			m.calls, m.request.Operations = append(m.calls, x), append(m.request.Operations, &x.operation)
		}
		m.left = len(m.calls)
		q.remove(0, m.left)
		q.since = time.Time{}
		q.underWay++
		q.several = len(m.calls) > 1
		s.number++
		m.number = s.number
		s.inFlight[m.number] = m
		s.unsent += m.size
		return m
	}
	return nil
}

// send sends a message. The stream is locked before and after, but not meanwhile.
func (s *stream) send(m *batch) {
	s.sending = true
	s.encoding.Lock()
	s.mu.Unlock()
	data, err := m.encode()
	s.encoding.Unlock()
	if err == nil {
		err = s.rpc.SendMsg(&data)
	}
	if err != nil {
		s.cancel() // the receiver gets the reason
	}
	s.mu.Lock()
	s.sending = false
	s.prompt()
}

// encode returns the message in a pooled buffer, which gRPC gives back.
func (m *batch) encode() (mem.BufferSlice, error) {
	for i, op := range m.request.GetOperations() {
		op.Id = m.number<<placeBits | uint64(i)
	}
	size, pool := proto.Size(&m.request), mem.DefaultBufferPool()
	buffer := pool.Get(size)
	data, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend((*buffer)[:0], &m.request)
	m.request.Operations = nil
	if err != nil {
		pool.Put(buffer)
		return nil, err
	}
	*buffer = data
	return mem.BufferSlice{mem.NewBuffer(buffer, pool)}, nil
}

// receive hands out answers until the stream breaks.
func (s *stream) receive() error {
	var answers mem.Buffer
	for {
		if err := s.rpc.RecvMsg(&answers); err != nil {
			return err
		}
		err := s.deliver(answers.ReadOnlyData())
		answers.Free()
		if err != nil {
			return err
		}
	}
}

// deliver hands out the results of a StreamResponse, which come in any order. One that
// answers nothing under way is an error: nothing else on such a stream can be trusted.
func (s *stream) deliver(response []byte) error {
	var m *batch
	for len(response) > 0 {
		field, kind, n := protowire.ConsumeTag(response)
		if n < 0 || field != 1 || kind != protowire.BytesType {
			return errStrayResult
		}
		result, size := protowire.ConsumeBytes(response[n:])
		if size < 0 {
			return errStrayResult
		}
		response = response[n+size:]
		r := s.result
		if err := proto.Unmarshal(result, r); err != nil {
			return err
		}
		number := r.GetId() >> placeBits
		if m == nil || m.number != number {
			s.mu.Lock()
			m = s.inFlight[number]
			s.mu.Unlock()
		}
		place := int(r.GetId() & (1<<placeBits - 1))
		if m == nil || place >= len(m.calls) || m.calls[place] == nil {
			return errStrayResult
		}
		m.calls[place].end(sent, r, r.GetError().Err())
		m.calls[place] = nil
		if m.left--; m.left == 0 {
			s.finish(m)
		}
	}
	return nil
}

var errStrayResult = errors.New("an answer to no operation under way")

// finish makes room for the next message when all calls of m have their answers.
func (s *stream) finish(m *batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.inFlight, m.number)
	s.unsent -= m.size
	s.queues[m.class].underWay--
	s.prompt()
}

func (s *stream) end(err error) {
	s.cancel()
	s.late.Stop()
	s.slot.CompareAndSwap(s, nil)
	switch st := status.Convert(err); {
	case s.client.ctx.Err() != nil:
		err = statusClosed
	case errors.Is(err, io.EOF):
		err = status.Error(codes.Unavailable, "the server ended the stream")
	case newError(method{}, err, true).mayRepeat(write, false): // the node had no room for the stream
	case st.Code() != codes.Unavailable && st.Code() != codes.Unimplemented:
		// It need not be about each of the calls.
		err = status.Errorf(codes.Unavailable, "the stream broke: %s", st.Message())
	}
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.awaitEncoding()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.inFlight {
		for _, x := range m.calls {
			if x != nil {
				x.end(sent, nil, err)
			}
		}
	}
	reached := queued
	if s.rpc == nil {
		reached = nowhere
	}
	for i := range s.queues {
		for _, x := range s.queues[i].waiting {
			x.end(reached, nil, err)
		}
	}
	s.inFlight, s.queues = nil, [classes]queue{}
}

// withdraw withdraws an attempt when its caller stops waiting, and returns how far it came. It returns
// false if there is an answer.
func (s *stream) withdraw(x *streamCall) (reached reach, left bool) {
	s.mu.Lock()
	q := &s.queues[x.class]
	if i := slices.Index(q.waiting, x); i >= 0 {
		defer s.mu.Unlock()
		q.remove(i, 1)
		return queued, true
	}
	s.mu.Unlock()
	s.awaitEncoding()
	return sent, x.claimed.CompareAndSwap(false, true)
}

// awaitEncoding waits until the sender has read the callers' bytes.
func (s *stream) awaitEncoding() {
	s.encoding.Lock()
	s.encoding.Unlock() //nolint:staticcheck // the wait is all
}

// streamCodec is gRPC's protobuf codec for requests that are encoded and answers that
// are decoded outside of it.
type streamCodec struct{ encoding.CodecV2 }

func (streamCodec) Marshal(v any) (mem.BufferSlice, error) {
	data, ok := v.(*mem.BufferSlice)
	if !ok {
		return nil, fmt.Errorf("client: %T is not an encoded message", v)
	}
	return *data, nil
}

// Unmarshal keeps the encoded message, which the receiver has to free.
func (streamCodec) Unmarshal(data mem.BufferSlice, v any) error {
	buffer, ok := v.(*mem.Buffer)
	if !ok {
		return fmt.Errorf("client: %T is no buffer", v)
	}
	*buffer = data.MaterializeToBuffer(mem.DefaultBufferPool())
	return nil
}
