package transport

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"

	"raftlab/internal/dial"
	"raftlab/internal/timer"
)

// maxPacketsInFlight bounds the delayed packets of one connection in each direction.
const maxPacketsInFlight = 4096

// linkCredentials routes connections over a link and has liveness watch them. This happens in the
// handshake rather than in the dialer, because gRPC sets TCP_USER_TIMEOUT in between, and only on
// an unwrapped *net.TCPConn. It also lets liveness replace that timeout with its own.
type linkCredentials struct {
	credentials.TransportCredentials

	link        *link
	liveness    *dial.Liveness
	counters    *peerCounters
	writeBuffer int // in bytes
}

// ClientHandshake implements credentials.TransportCredentials.
func (c linkCredentials) ClientHandshake(
	ctx context.Context, authority string, conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	c.liveness.Watch(conn)
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, newLinkConn(conn, c.link))
	if err != nil {
		return nil, nil, err
	}
	return newWindowConn(conn, &c.counters.Counters, c.writeBuffer), info, nil
}

// Clone implements credentials.TransportCredentials.
func (c linkCredentials) Clone() credentials.TransportCredentials {
	c.TransportCredentials = c.TransportCredentials.Clone()
	return c
}

// linkWriter is a connection whose writes cross a simulated link. It supports one writer at a time.
// Until the link has faults, it passes all calls through and starts no goroutines.
type linkWriter struct {
	net.Conn

	link func() *link
	// stallsInPartition makes a partition hold back the bytes. The transport's own connections don't
	// need that, because a partition stops their messages before they are encoded.
	stallsInPartition bool
	// maxInFlight is the value of inFlight at which a write waits, or 0 if flow control bounds it.
	maxInFlight int64

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc

	outgoing  chan packet   // nil until a write is delayed
	delivered chan struct{} // signals that inFlight has decreased
	inFlight  atomic.Int64  // outgoing bytes that have not been written to the socket
}

// linkConn is a connection to a peer port. That port writes its acknowledgments straight to the
// socket, so linkConn delays its reads too. It supports one reader at a time.
type linkConn struct {
	*linkWriter

	incoming chan packet // nil until a read is delayed
	unread   packet      // the rest of the last incoming packet
}

// packet is data that is propagating over a link.
type packet struct {
	data    []byte
	readErr error      // follows the data of an incoming packet
	state   *linkState // the packet arrives immediately if this state is replaced
	arrival time.Time
}

func newLinkWriter(conn net.Conn, currentLink func() *link) *linkWriter {
	ctx, cancel := context.WithCancel(context.Background())
	return &linkWriter{Conn: conn, link: currentLink, ctx: ctx, cancel: cancel}
}

func newLinkConn(conn net.Conn, l *link) *linkConn {
	return &linkConn{linkWriter: newLinkWriter(conn, func() *link { return l })}
}

// Close closes the connection and discards the packets in flight.
func (c *linkWriter) Close() error {
	c.cancel()
	return c.Conn.Close()
}

// canWriteThrough reports whether bytes can go straight to the socket without overtaking others.
func (c *linkWriter) canWriteThrough(state *linkState) bool {
	stalled := c.stallsInPartition && state.Partition
	return !stalled && !state.isShaping() && c.inFlight.Load() == 0
}

// Write returns when the link has accepted all of b, which may be before b reaches the socket.
func (c *linkWriter) Write(b []byte) (int, error) {
	for written := 0; written < len(b); {
		state := c.link().state.Load()
		if c.canWriteThrough(state) {
			n, err := c.Conn.Write(b[written:])
			return written + n, err
		}
		if c.outgoing == nil {
			c.startDelayingWrites()
		}

		size := len(b) - written
		if c.maxInFlight > 0 {
			size = min(size, int(c.maxInFlight-c.inFlight.Load()))
		}
		if size == 0 {
			select {
			case <-c.delivered:
				continue
			case <-c.ctx.Done():
				return written, net.ErrClosed
			}
		}

		n, arrival, err := state.Transmit(c.ctx, size)
		if err != nil {
			return written, net.ErrClosed
		}
		c.inFlight.Add(int64(n))
		p := packet{data: bytes.Clone(b[written : written+n]), state: state, arrival: arrival}
		if !c.enqueue(c.outgoing, p) {
			return written, net.ErrClosed
		}
		written += n
	}
	return len(b), nil
}

func (c *linkWriter) startDelayingWrites() {
	c.outgoing = make(chan packet, maxPacketsInFlight)
	c.delivered = make(chan struct{}, 1)
	go c.deliverOnArrival(c.outgoing, func(p packet) {
		for c.stallsInPartition && c.link().faults().Partition {
			if timer.Sleep(c.ctx, faultPollInterval) != nil {
				return
			}
		}
		_, _ = c.Conn.Write(p.data) // the reader detects a broken connection
		c.inFlight.Add(-int64(len(p.data)))
		select {
		case c.delivered <- struct{}{}:
		default:
		}
	})
}

// Read returns the peer's bytes once they have been delayed by the link.
func (c *linkConn) Read(b []byte) (int, error) {
	if c.incoming == nil {
		if !c.link().state.Load().isShaping() {
			return c.Conn.Read(b)
		}
		c.startDelayingReads()
	}

	if len(c.unread.data) == 0 && c.unread.readErr == nil {
		select {
		case c.unread = <-c.incoming:
		case <-c.ctx.Done():
			return 0, net.ErrClosed
		}
	}
	n := copy(b, c.unread.data)
	c.unread.data = c.unread.data[n:]
	if n > 0 {
		return n, nil
	}
	return 0, c.unread.readErr
}

func (c *linkConn) startDelayingReads() {
	c.incoming = make(chan packet)

	propagating := make(chan packet, maxPacketsInFlight)
	go c.readAhead(propagating)
	go c.deliverOnArrival(propagating, func(p packet) { c.enqueue(c.incoming, p) })
}

// readAhead reads from the socket until it fails, and gives each packet its arrival time.
func (c *linkConn) readAhead(packets chan<- packet) {
	buf := make([]byte, 32<<10)
	for {
		n, err := c.Conn.Read(buf)
		state := c.link().state.Load()
		p := packet{data: bytes.Clone(buf[:n]), readErr: err, state: state, arrival: state.ArrivalTime(time.Now())}
		if !c.enqueue(packets, p) || err != nil {
			return
		}
	}
}

// enqueue sends p on a channel. It returns false if the connection is closed first.
func (c *linkWriter) enqueue(packets chan<- packet, p packet) bool {
	select {
	case packets <- p:
		return true
	case <-c.ctx.Done():
		return false
	}
}

// deliverOnArrival calls deliver for each packet at its arrival time, in order, until the
// connection is closed.
func (c *linkWriter) deliverOnArrival(packets <-chan packet, deliver func(packet)) {
	// Go's timers can double a delay of 1 ms. But an in-memory connection may run in virtual time,
	// which does not drive the precise timers of the kernel.
	isSocket := c.LocalAddr().Network() != "pipe"
	t := timer.New(c.ctx, isSocket)
	defer t.Close()
	for {
		select {
		case p := <-packets:
			if p.state.SleepUntil(t, p.arrival) != nil {
				return
			}
			deliver(p)
		case <-c.ctx.Done():
			return
		}
	}
}
