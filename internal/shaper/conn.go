package shaper

import (
	"cmp"
	"context"
	"io"
	"math"
	"net"
	"sync/atomic"
	"time"

	"raftlab/internal/simcpu"
	"raftlab/internal/timer"
)

// Route describes what the bytes of a [Conn] have to cross. It needs a NIC, a Link or both. Its
// functions must be safe for concurrent use.
type Route struct {
	// NIC is the sender's network interface, which must have no delay.
	NIC *Shaper
	// Link returns the current link to the receiver.
	Link func() *Shaper
	// IsPartitioned, if not nil, holds back the written bytes for as long as it reports true.
	IsPartitioned func() bool
	// DelaysReads applies the link's delay, but no bandwidth, to the opposite direction too.
	DelaysReads bool
	// Synchronous makes each write wait until its bytes have arrived, so that Close loses none. With a
	// delay, that would limit the throughput.
	Synchronous bool
	// MaxInFlight is the number of undelivered bytes at which a write waits, or 0 if flow control
	// bounds them.
	MaxInFlight int
}

// VirtualConn is a connection of a network in virtual time, whose hosts may have a CPU, and in which all
// bytes take a short, random hop.
type VirtualConn interface {
	// Split returns the CPU of this end's host, which may be nil, and the connection without it. A [Route]
	// lies between the two.
	Split() (*simcpu.CPU, io.ReadWriter)
	// FitHop makes the hop of the written bytes, or of both directions, a part of a positive delay. It
	// returns the mean of that part. A delay of 0 restores the network's own hop.
	FitHop(delay time.Duration, bothWays bool) time.Duration
}

// Conn is a connection whose bytes take an emulated [Route]. It supports one writer and one reader at
// a time. Until the route holds up bytes, it passes all calls through and starts no goroutines. After
// that, deadlines apply only to the underlying connection, and one that expires ends its direction.
type Conn struct {
	net.Conn

	route  Route
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc

	cpu  *simcpu.CPU   // nil unless Conn is a VirtualConn
	wire io.ReadWriter // Conn without cpu

	hasWriteDeadline atomic.Bool

	// These fields belong to the writer.
	outgoing *pipe         // nil until a write is delayed
	link     *Shaper       // for which flows was made
	hop      time.Duration // the part of its delay that Conn adds
	flows    []*flow       // one for each Shaper of the route that has a bandwidth

	incoming *io.PipeReader // nil until a read is delayed; belongs to the reader
}

// NewConn puts conn on a route. The caller must close the result, which closes conn.
func NewConn(conn net.Conn, route Route) *Conn {
	ctx, cancel := context.WithCancel(context.Background())
	c := &Conn{Conn: conn, wire: conn, route: route, ctx: ctx, cancel: cancel}
	if virtual, ok := conn.(VirtualConn); ok {
		c.cpu, c.wire = virtual.Split()
	}
	return c
}

// Delay is like [NewConn] for a route that only delays both directions, each by the given time.
func Delay(conn net.Conn, delay time.Duration) *Conn {
	link := New(delay, 0, 0, nil)
	return NewConn(conn, Route{Link: func() *Shaper { return link }, DelaysReads: true})
}

// Close closes the connection and discards the bytes in flight.
func (c *Conn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.hasWriteDeadline.Store(!t.IsZero())
	return c.Conn.SetWriteDeadline(t)
}

// Write returns when all of b is in the send buffer, or has arrived if the route is synchronous.
func (c *Conn) Write(b []byte) (int, error) {
	for written := 0; written < len(b); {
		c.updateFlows()
		isHeldUp := len(c.flows) > 0 || c.link.delaysBeyond(c.hop) || c.link.tcp != nil || c.isPartitioned()
		if !isHeldUp && (c.outgoing == nil || c.outgoing.isEmpty()) {
			n, err := c.Conn.Write(b[written:])
			return written + n, err
		}
		n, err := c.sendPacket(b[written:])
		if err != nil {
			return written, err
		}
		written += n
	}
	if c.route.Synchronous && c.outgoing != nil {
		if err := c.outgoing.flush(); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

// currentLink returns the last Shaper of the route.
func (c *Conn) currentLink() *Shaper {
	if c.route.Link == nil {
		return c.route.NIC
	}
	return c.route.Link()
}

func (c *Conn) isPartitioned() bool { return c.route.IsPartitioned != nil && c.route.IsPartitioned() }

// fitHop returns the part of a link's delay that the underlying connection adds.
func (c *Conn) fitHop(link *Shaper) time.Duration {
	virtual, ok := c.Conn.(VirtualConn)
	if !ok || c.route.Link == nil { // without a link, the other end decides
		return 0
	}
	return virtual.FitHop(link.delay, c.route.DelaysReads)
}

// updateFlows follows a change of the link.
func (c *Conn) updateFlows() {
	link := c.currentLink()
	if link == c.link {
		return
	}
	c.link = link
	c.hop = c.fitHop(link)
	if c.outgoing != nil {
		c.outgoing.changeLink(link)
	}
	c.flows = nil
	if nic := c.route.NIC; nic != nil && nic != link && nic.bandwidth > 0 {
		c.flows = append(c.flows, &flow{shaper: nic})
	}
	if link.bandwidth > 0 {
		c.flows = append(c.flows, &flow{shaper: link})
	}
}

// sendPacket waits for room in the send buffer, and sends the first n bytes of b. n may be 0 if the
// link has changed.
func (c *Conn) sendPacket(b []byte) (n int, err error) {
	if c.outgoing == nil {
		c.outgoing = startPipe(c.ctx, c.writeToSocket)
	}
	c.cpu.Charge() // before the instant ends in a wait
	size := len(b)
	sendBuffer := math.MaxInt32
	for _, f := range c.flows {
		size = min(size, f.shaper.packetSize())
		sendBuffer = int(min(float64(sendBuffer), math.Ceil(f.shaper.bandwidth*MaxBacklog.Seconds())))
	}
	next := &packet{flows: c.flows, link: c.link, hop: c.hop}
	// TLS sets a deadline and sends an alert when it closes. A gRPC server holds a mutex meanwhile, so a
	// wait would stop a virtual clock.
	const maxAlertSize = 64
	if isAlert := len(b) <= maxAlertSize && c.hasWriteDeadline.Load(); !isAlert {
		room, err := c.outgoing.waitForRoom(sendBuffer, cmp.Or(c.route.MaxInFlight, math.MaxInt))
		if err != nil {
			return 0, err
		}
		size = min(size, room)
		if next.isAdmitted = c.link.tcp != nil; next.isAdmitted {
			if size, err = c.outgoing.waitForWindow(c.link, size); size == 0 {
				return 0, err
			}
		}
		c.cpu.Wake()
	}
	c.outgoing.send(next, b[:size], c.cpu)
	return size, nil
}

func (c *Conn) writeToSocket(p *packet) error {
	for c.isPartitioned() {
		if timer.Sleep(c.ctx, PollInterval) != nil {
			return net.ErrClosed
		}
	}
	_, err := c.wire.Write(*p.data)
	return err
}

// Read returns the bytes of the other end, after the link's delay if the route delays reads.
func (c *Conn) Read(b []byte) (int, error) {
	if c.incoming == nil {
		if !c.route.DelaysReads || !c.hasDelay() {
			return c.Conn.Read(b)
		}
		c.startDelayingReads()
	}
	n, err := c.incoming.Read(b)
	if n > 0 {
		c.cpu.AwaitRound()
	}
	return n, err
}

func (c *Conn) hasDelay() bool {
	link := c.currentLink()
	return link.delaysBeyond(c.fitHop(link))
}

func (c *Conn) startDelayingReads() {
	r, w := io.Pipe()
	c.incoming = r
	context.AfterFunc(c.ctx, func() { w.CloseWithError(net.ErrClosed) })
	go c.readAhead(startPipe(c.ctx, func(p *packet) (err error) {
		if len(*p.data) > 0 {
			_, err = w.Write(*p.data)
		}
		if p.readErr != nil {
			w.CloseWithError(p.readErr)
		}
		return err
	}))
}

// readAhead sends all that it reads from the socket through a pipe, until either fails.
func (c *Conn) readAhead(to *pipe) {
	buf := make([]byte, 32<<10)
	for {
		if _, err := to.waitForRoom(math.MaxInt, math.MaxInt); err != nil {
			return
		}
		n, err := c.wire.Read(buf)
		link := c.currentLink()
		to.send(&packet{readErr: err, link: link, hop: c.fitHop(link)}, buf[:n], nil)
		if err != nil {
			return
		}
	}
}
