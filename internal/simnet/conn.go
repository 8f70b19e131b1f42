package simnet

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"raftlab/internal/bufpool"
	"raftlab/internal/dial"
	"raftlab/internal/simcpu"
)

const (
	// maxBuffered is the memory in bytes of unread packets at which a write waits. Over one hop, it
	// allows more than 1 Tbit/s.
	maxBuffered = 16 << 20
	// maxPacketSize is the largest number of bytes in one buffer.
	maxPacketSize = 16 << 10
	// maxRetransmitDelay is the longest that a packet takes to arrive after a partition has ended.
	maxRetransmitDelay = 200 * time.Millisecond
)

// conn is one end of a connection. It implements net.Conn.
type conn struct {
	network     *Network
	addr        addr
	peer        *conn
	route       Route // to the peer
	openedAlong Route
	cpu         *simcpu.CPU // of this end's host, or nil

	err error // why this end is no longer usable

	readable     alarm
	readDeadline time.Time
	first, last  *packet // the queue of incoming packets, including those that are still in flight
	buffered     int     // their memory in bytes

	writable      alarm
	writeDeadline time.Time
	isWriting     bool      // keeps concurrent writes from interleaving
	lastDeparture time.Time // when the latest outgoing packet has left the host
	lastArrival   time.Time // when that packet arrives
}

// packet is a part of a write, or the end of the stream.
type packet struct {
	buffer     *[]byte // from the pool; nil at the end of the stream
	unread     []byte
	arrival    time.Time
	exceedsMTU bool // the connection breaks at the time of arrival
	next       *packet
}

func (n *Network) newConnLocked(local addr, route, openedAlong Route) *conn {
	c := &conn{network: n, addr: local, route: route, openedAlong: openedAlong}
	c.cpu = n.cpus[route.From]
	c.readable.L = &n.mu
	c.writable.L = &n.mu
	n.conns[c] = true
	return c
}

func (c *conn) LocalAddr() net.Addr  { return c.addr }
func (c *conn) RemoteAddr() net.Addr { return c.peer.addr }

func (c *conn) Read(b []byte) (int, error)  { return c.read(b, c.cpu) }
func (c *conn) Write(b []byte) (int, error) { return c.write(b, c.cpu) }

// read waits for cpu as it does for a packet, so no caller can tell a busy host from a slow network.
func (c *conn) read(b []byte, cpu *simcpu.CPU) (int, error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for {
		now := time.Now()
		hasArrived := c.receiveLocked(now)
		switch {
		case c.err != nil:
			return 0, opError("read", c.peer.addr, c.err)
		case hasExpired(c.readDeadline, now):
			return 0, opError("read", c.peer.addr, os.ErrDeadlineExceeded)
		case hasArrived && c.first.buffer == nil:
			return 0, io.EOF
		case len(b) == 0:
			return 0, nil
		case hasArrived:
			round := cpu.NextRound()
			if time.Until(round) <= 0 {
				return c.consumeLocked(b, now), nil
			}
			c.readable.wakeBy(round)
		case c.first != nil:
			c.readable.wakeBy(c.first.arrival)
		}
		c.readable.wakeBy(c.readDeadline)
		c.readable.Wait()
	}
}

func hasExpired(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

// receiveLocked applies the faults of the link to the first packet, and reports whether it has arrived.
func (c *conn) receiveLocked(now time.Time) bool {
	p := c.first
	if p == nil || now.Before(p.arrival) {
		return false
	}
	switch mtu := c.network.links[c.peer.route].MTU; {
	case p.exceedsMTU:
		c.failLocked(syscall.ECONNRESET)
		c.peer.failLocked(syscall.ECONNRESET)
	case c.network.isPartitionedLocked(c.peer.route):
		p.arrival = now.Add(c.network.randomLocked(MinHopDelay, maxRetransmitDelay))
	case mtu > 0 && len(p.unread) > mtu:
		p.exceedsMTU = true
		p.arrival = now.Add(dial.DeadConnTimeout)
	default:
		return true
	}
	return false
}

// consumeLocked moves the bytes that have arrived to b, and returns their number.
func (c *conn) consumeLocked(b []byte, now time.Time) (n int) {
	for n < len(b) && c.receiveLocked(now) && c.first.buffer != nil {
		p := c.first
		copied := copy(b[n:], p.unread)
		n += copied
		if p.unread = p.unread[copied:]; len(p.unread) == 0 {
			c.first = p.next
			c.buffered -= cap(*p.buffer)
			bufpool.Shared.Put(p.buffer)
		}
	}
	c.peer.writable.Broadcast()
	return n
}

// write never waits for cpu, because TLS and gRPC may hold a mutex. Its packets leave later instead.
func (c *conn) write(b []byte, cpu *simcpu.CPU) (n int, err error) {
	ready := cpu.Charge()
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for c.isWriting {
		c.writable.Wait()
	}
	c.isWriting = true
	defer func() {
		c.isWriting = false
		c.writable.Broadcast()
	}()

	for {
		now := time.Now()
		switch {
		case c.err != nil:
			return n, opError("write", c.peer.addr, c.err)
		case hasExpired(c.writeDeadline, now):
			return n, opError("write", c.peer.addr, os.ErrDeadlineExceeded)
		case c.knowsPeerClosedLocked(now):
			return n, opError("write", c.peer.addr, syscall.EPIPE)
		}
		for n < len(b) && c.peer.buffered < maxBuffered {
			buffer := bufpool.Shared.Get(min(len(b)-n, maxPacketSize))
			n += copy(*buffer, b[n:])
			c.sendLocked(&packet{buffer: buffer, unread: *buffer}, ready)
		}
		if n == len(b) {
			return n, nil
		}
		c.writable.wakeBy(c.writeDeadline)
		c.writable.Wait()
	}
}

// knowsPeerClosedLocked reports whether the end of the peer's stream has reached this host, along with all
// that precedes it. A write thus never fails while a read would still wait for the network.
func (c *conn) knowsPeerClosedLocked(now time.Time) bool {
	if c.peer.err == nil || c.network.isPartitionedLocked(c.peer.route) {
		return false
	}
	mtu := c.network.links[c.peer.route].MTU
	for p := c.first; p != nil && !now.Before(p.arrival); p = p.next {
		if p.buffer == nil {
			return true
		}
		if p.exceedsMTU || mtu > 0 && len(p.unread) > mtu {
			break
		}
	}
	return false
}

// sendLocked gives a packet its time of arrival, and adds it to the peer's queue.
func (c *conn) sendLocked(p *packet, departure time.Time) {
	// Packets that leave together share one delay, or a large write would always get the longest.
	if !departure.Equal(c.lastDeparture) {
		c.lastDeparture = departure
		c.lastArrival = departure.Add(c.network.delayLocked(c.route))
	}
	p.arrival = c.lastArrival

	to := c.peer
	switch {
	case to.err != nil:
		return
	case to.first == nil:
		to.first = p
		to.readable.wakeBy(p.arrival)
	default:
		to.last.next = p
	}
	to.last = p
	to.buffered += cap(p.unread)
}

// Close never waits. The peer reads what has been written, and then io.EOF.
func (c *conn) Close() error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if errors.Is(c.err, net.ErrClosed) {
		return opError("close", c.peer.addr, c.err)
	}
	c.closeLocked()
	return nil
}

func (c *conn) closeLocked() {
	c.sendLocked(new(packet), time.Now())
	c.failLocked(net.ErrClosed)
	delete(c.network.conns, c)
}

// failLocked discards the incoming packets, and makes all reads and writes at this end return err.
func (c *conn) failLocked(err error) {
	if !errors.Is(c.err, net.ErrClosed) {
		c.err = err
	}
	c.first = nil
	c.buffered = 0
	c.readable.wakeNow()
	c.writable.wakeNow()
	c.peer.writable.Broadcast()
}

func (c *conn) SetDeadline(t time.Time) error {
	return cmp.Or(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error {
	return c.setDeadline(&c.readDeadline, &c.readable, t)
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.setDeadline(&c.writeDeadline, &c.writable, t)
}

func (c *conn) setDeadline(deadline *time.Time, waiters *alarm, t time.Time) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if errors.Is(c.err, net.ErrClosed) {
		return opError("set", c.peer.addr, c.err)
	}
	*deadline = t
	waiters.wakeNow()
	return nil
}
