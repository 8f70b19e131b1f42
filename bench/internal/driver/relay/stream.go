package relay

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"raftlab/internal/timer"
)

const (
	// blockSize is the size of the buffers into which consecutive reads go.
	blockSize = 64 << 10
	// minReadSize is the space below which the rest of a block is left unused.
	minReadSize = 4 << 10
	// packetOverhead is the memory that a packet takes in addition to its data.
	packetOverhead = 96
	// socketBufferSize replaces the kernel's receive buffer, which grows to several MiB and would be a
	// long queue in front of a slow link.
	socketBufferSize = 256 << 10
	// resetGrace is how long the last bytes of a peer that has reset its connection may take to
	// arrive.
	resetGrace = 2 * time.Second
)

var blocks = sync.Pool{New: func() any { return new([blockSize]byte) }}

// packet is a part of a TCP stream on its way over a link.
type packet struct {
	data    []byte
	end     error            // if not nil, the stream ends: with a half-close for io.EOF, and otherwise with a reset
	spent   *[blockSize]byte // a block that only earlier packets refer to, or nil
	link    *link
	arrival time.Time
}

// stream is one direction of a connection. One goroutine receives its packets, and another delivers
// them.
type stream struct {
	path
	src, dst *net.TCPConn

	hasEnded  atomic.Bool   // src has nothing more to send
	delivered chan struct{} // closed when nothing more will be sent to dst

	added, removed chan struct{} // signal changes of the queue
	mu             sync.Mutex    // guards the following fields
	queue          []packet
	queuedBytes    int
}

func newStream(p path, src, dst *net.TCPConn) *stream {
	_ = src.SetReadBuffer(socketBufferSize) // if this fails, so does the first read
	return &stream{
		path: p, src: src, dst: dst,
		delivered: make(chan struct{}), added: make(chan struct{}, 1), removed: make(chan struct{}, 1),
	}
}

// forward relays the bytes between a sender's connection, in, and the connection to its node, out.
// It returns when both directions have ended, and closes both connections. If the node is the first
// to end its direction, forward calls onHangUp before the sender learns of it.
func forward(toNode path, in, out *net.TCPConn, onHangUp func()) {
	ctx, abort := context.WithCancel(toNode.network.ctx)
	defer abort()
	stopResetting := context.AfterFunc(ctx, func() {
		reset(in)
		reset(out)
	})

	requests := newStream(toNode, in, out)
	responses := newStream(toNode.reversed(), out, in)
	deliver := func(s, opposite *stream) {
		err := s.deliver(ctx)
		close(s.delivered)
		if errors.Is(err, errReceiverGone) { // what it has sent before is still on its way
			select {
			case <-opposite.delivered:
			case <-time.After(resetGrace):
			case <-ctx.Done():
			}
		}
		if err != nil {
			abort()
		}
	}
	var wg sync.WaitGroup
	wg.Go(func() { requests.receive(ctx, func() {}) })
	wg.Go(func() {
		responses.receive(ctx, func() {
			if !requests.hasEnded.Load() {
				onHangUp()
			}
		})
	})
	wg.Go(func() { deliver(requests, responses) })
	wg.Go(func() { deliver(responses, requests) })
	wg.Wait()

	if stopResetting() {
		_ = in.Close() // both have been shut down in order
		_ = out.Close()
	}
}

// receive reads from src and puts the bytes on the link, until the stream ends or ctx is done. It
// stops reading while the link or the queue is full, which holds the sender back.
func (s *stream) receive(ctx context.Context, onEnd func()) {
	var block, spent *[blockSize]byte
	var free []byte
	for s.awaitSpace(ctx) == nil {
		if len(free) < minReadSize {
			spent = block
			block = blocks.Get().(*[blockSize]byte)
			free = block[:]
		}
		n, err := s.read(free)
		if err != nil {
			s.hasEnded.Store(true)
			onEnd()
			if l, linkErr := s.awaitLink(ctx); linkErr == nil {
				s.push(packet{end: err, link: l, arrival: l.ArrivalTime(time.Now())})
			}
			return
		}
		if s.transmit(ctx, free[:n], spent) != nil {
			return
		}
		free = free[n:]
		spent = nil
	}
}

// transmit queues data as the link takes it.
func (s *stream) transmit(ctx context.Context, data []byte, spent *[blockSize]byte) error {
	for len(data) > 0 {
		l, err := s.awaitLink(ctx)
		if err != nil {
			return err
		}
		n, arrival, err := l.Transmit(ctx, len(data))
		if err != nil {
			return err
		}
		s.push(packet{data: data[:n], spent: spent, link: l, arrival: arrival})
		data = data[n:]
		spent = nil
	}
	return nil
}

var errReceiverGone = errors.New("the receiver has closed the connection")

// deliver writes each packet to dst when it arrives. It returns nil after a half-close, and
// otherwise the reason to reset the connection.
func (s *stream) deliver(ctx context.Context) error {
	t := timer.New(ctx, true)
	defer t.Close()
	for {
		p, err := s.awaitPacket(ctx)
		if err == nil {
			err = p.link.SleepUntil(t, p.arrival)
		}
		if err == nil {
			_, err = s.awaitLink(ctx)
		}
		switch {
		case err != nil:
			return err
		case errors.Is(p.end, io.EOF):
			err = s.dst.CloseWrite()
		case p.end != nil:
			return p.end
		default:
			err = s.write(p.data)
		}
		if err != nil {
			return errReceiverGone
		}
		if p.end != nil {
			return nil
		}
		s.count(len(p.data))
		s.pop()
	}
}

func (s *stream) push(p packet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = append(s.queue, p)
	s.queuedBytes += len(p.data) + packetOverhead
	signal(s.added)
}

// pop removes the first packet, which has been delivered.
func (s *stream) pop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &s.queue[0]
	if p.spent != nil {
		blocks.Put(p.spent)
	}
	s.queuedBytes -= len(p.data) + packetOverhead
	*p = packet{}
	s.queue = s.queue[1:]
	signal(s.removed)
}

// peek returns the first packet and the size of the queue in bytes, which is 0 if it is empty.
func (s *stream) peek() (packet, int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 {
		return packet{}, 0
	}
	return s.queue[0], s.queuedBytes
}

// awaitPacket returns the first packet as soon as there is one.
func (s *stream) awaitPacket(ctx context.Context) (packet, error) {
	for {
		if first, size := s.peek(); size > 0 {
			return first, nil
		}
		if err := await(ctx, s.added); err != nil {
			return packet{}, err
		}
	}
}

// awaitSpace waits until the queue is below its limit.
func (s *stream) awaitSpace(ctx context.Context) error {
	for {
		first, size := s.peek()
		if size == 0 || size < first.link.buffer {
			return ctx.Err()
		}
		if first.link.buffer == maxBuffer && time.Now().Before(first.arrival) {
			s.network.overflows.Add(1)
		}
		if err := await(ctx, s.removed); err != nil {
			return err
		}
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func await(ctx context.Context, c <-chan struct{}) error {
	select {
	case <-c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// read reads at least one byte from src. It returns io.EOF at the end of the stream.
func (s *stream) read(b []byte) (int, error) {
	n, err := s.timed(s.src, syscall.RawConn.Read, syscall.Read, b)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// write writes all of b to dst.
func (s *stream) write(b []byte) error {
	for len(b) > 0 {
		n, err := s.timed(s.dst, syscall.RawConn.Write, syscall.Write, b)
		if err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// timed makes a system call once the socket is ready for it, and adds its duration to Stats.Busy.
// The methods of a net.Conn would not tell that time from the wait.
func (s *stream) timed(
	conn *net.TCPConn,
	whenReady func(syscall.RawConn, func(uintptr) bool) error,
	call func(fd int, b []byte) (int, error),
	b []byte,
) (n int, err error) {
	socket, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	waitErr := whenReady(socket, func(fd uintptr) (done bool) {
		start := time.Now()
		for n, err = call(int(fd), b); errors.Is(err, syscall.EINTR); {
			n, err = call(int(fd), b)
		}
		s.network.busy.Add(int64(time.Since(start)))
		return !errors.Is(err, syscall.EAGAIN)
	})
	if waitErr != nil {
		return 0, waitErr
	}
	return n, err
}
