package transport

import (
	"bytes"
	"context"
	"errors"
	"math/bits"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/credentials"

	"raftlab/internal/timer"
)

// link simulates the network to one peer, below gRPC and TLS. So gRPC's windows fill as they
// do over a real network. All connections to the peer share the link. It carries one packet
// at a time at Rate bytes per second; each then takes Delay to arrive, while the next one is
// being sent.
//
//	written   packet 1 [====]           [====] is size / rate
//	          packet 2      [====]
//	arrive                 |<- delay ->|    packet 1 is written to the socket here
//
// Connections take turns, so a heartbeat doesn't wait for all that another lane has to send.
// What the peer sends back takes Delay, too, but has no rate: it is only answers.
type link struct{ state atomic.Pointer[condition] }

// condition is a link with faults that never change. A new one replaces it.
type condition struct {
	Faults
	of *link

	turn chan struct{} // full while a connection has its turn; others get theirs in order
	free time.Time     // when the link has carried everything so far

	drawing sync.Mutex
	random  *rand.Rand // for losses
}

const (
	// maxLinkBacklog is how early a packet may be put on a busy link. A goroutine that wakes up
	// late doesn't waste the link's time.
	maxLinkBacklog = 4 * time.Millisecond
	// A connection has its turn for a packet or for linkQuantum, whichever is more.
	linkQuantum = time.Millisecond
	packetSize  = 1500
	// maxTravelling bounds the packets of a connection in each direction.
	maxTravelling = 4096
	// faultPollInterval is the longest wait before checking whether the faults were replaced.
	faultPollInterval = 20 * time.Millisecond
)

// useRuntimeTimers is set in tests that run in virtual time.
var useRuntimeTimers atomic.Bool

func newLink(from, to uint64, f Faults) *link {
	k := new(link)
	k.setFaults(from, to, f)
	return k
}

// setFaults replaces the faults. The random sequence of losses begins anew, with one of its own
// for each ordered pair of nodes.
func (k *link) setFaults(from, to uint64, f Faults) {
	const golden = 0x9e3779b97f4a7c15 // spreads small ids over all bits
	pair := from*golden + bits.RotateLeft64(to*golden, 32)
	random := rand.New(rand.NewPCG(f.Seed, pair)) //nolint:gosec // must be repeatable, not secret
	k.state.Store(&condition{Faults: f, of: k, turn: make(chan struct{}, 1), random: random})
}

func (k *link) faults() Faults { return k.state.Load().Faults }

// shouldDrop draws whether a message is lost before it is queued. During a partition snapshots
// wait instead.
func (k *link) shouldDrop(m *pb.Message) bool {
	c := k.state.Load()
	if c.Drop > 0 {
		c.drawing.Lock()
		defer c.drawing.Unlock()
		if c.random.Float64() < c.Drop {
			return true
		}
	}
	return c.Partition && m.GetType() != pb.MsgSnap
}

// awaitHealing blocks during a partition.
func (k *link) awaitHealing(ctx context.Context) error {
	for k.state.Load().Partition {
		if err := timer.Sleep(ctx, faultPollInterval); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// fast reports that bytes needn't wait.
func (c *condition) fast() bool { return c.Delay == 0 && c.Bandwidth == 0 }

// sleep waits until a time, or until the faults are replaced.
func (c *condition) sleep(t *timer.Timer, until time.Time) error {
	for c.of.state.Load() == c {
		wait := time.Until(until)
		if wait <= 0 {
			break
		}
		if err := t.Wait(min(wait, faultPollInterval)); err != nil {
			return err
		}
	}
	return nil
}

// put waits for a turn on the link. It returns how many of n bytes go now.
func (c *condition) put(ctx context.Context, n int) (int, time.Time, error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return 0, time.Time{}, ctx.Err()
	}
	if c.Bandwidth > 0 {
		t := timer.New(ctx, false)
		defer t.Close()
		if err := c.sleep(t, c.free.Add(-maxLinkBacklog)); err != nil {
			return 0, time.Time{}, err
		}
	}
	if now := time.Now(); c.free.Before(now) {
		c.free = now
	}
	if c.Bandwidth > 0 {
		n = min(n, max(packetSize, int(float64(c.Bandwidth)*linkQuantum.Seconds())))
		c.free = c.free.Add(time.Duration(float64(n) / float64(c.Bandwidth) * float64(time.Second)))
	}
	return n, c.arrivalTime(c.free), nil
}

// arrivalTime returns when bytes arrive that left at a time.
func (c *condition) arrivalTime(left time.Time) time.Time {
	if c.Jitter > 0 {
		left = left.Add(rand.N(2*c.Jitter) - c.Jitter) //nolint:gosec // no secret
	}
	return left.Add(c.Delay)
}

// overLink puts connections on a link. It does so in the handshake, after gRPC has set a timeout on the socket, which
// gRPC does on a plain *net.TCPConn only. That is also the time to replace gRPC's timeout with ours.
type overLink struct {
	credentials.TransportCredentials

	link     *link
	liveness *liveness
}

// ClientHandshake implements credentials.TransportCredentials.
func (o overLink) ClientHandshake(
	ctx context.Context, authority string, conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	o.liveness.watch(conn)
	return o.TransportCredentials.ClientHandshake(ctx, authority, newLinkConn(conn, o.link))
}

// Clone implements credentials.TransportCredentials.
func (o overLink) Clone() credentials.TransportCredentials {
	return overLink{o.TransportCredentials.Clone(), o.link, o.liveness}
}

// linked is a connection over a link. One goroutine at a time writes, and one reads. While
// the link is fast, it passes everything on at once.
type linked struct {
	net.Conn
	link *link

	ctx   context.Context // ends with the connection
	close context.CancelFunc

	out        chan packet // nil until the link delays bytes
	travelling atomic.Int64

	in   chan packet // nil until the link delays answers
	rest packet      // what remains to be read

	readsAhead atomic.Bool // in is set
}

// packet is on the link until it arrives.
type packet struct {
	data    []byte
	err     error // of reading
	on      *condition
	arrives time.Time
}

func newLinkConn(conn net.Conn, k *link) *linked {
	c := &linked{Conn: conn, link: k}
	c.ctx, c.close = context.WithCancel(context.Background())
	return c
}

// Close drops what is on the link.
func (c *linked) Close() error {
	c.close()
	return c.Conn.Close()
}

// passesThrough reports whether bytes can be written at once without overtaking others.
func (c *linked) passesThrough(now *condition) bool { return now.fast() && c.travelling.Load() == 0 }

// Socket implements h2.SocketProvider. linked itself must not be a syscall.Conn, because gRPC's TLS connection would inherit
// the method.
func (c *linked) Socket() syscall.Conn { return (*linkedSocket)(c) }

// linkedSocket gives access to the socket of a connection while its link is fast.
type linkedSocket linked

// SyscallConn implements syscall.Conn.
func (s *linkedSocket) SyscallConn() (syscall.RawConn, error) {
	c := (*linked)(s)
	socket, isTCP := c.Conn.(*net.TCPConn)
	if !isTCP || !c.passesThrough(c.link.state.Load()) {
		return nil, errors.ErrUnsupported
	}
	return socket.SyscallConn()
}

// SetReadDeadline has no effect once the link delays responses: the deadline would end the goroutine that reads ahead.
func (c *linked) SetReadDeadline(t time.Time) error {
	if c.readsAhead.Load() {
		return nil
	}
	return c.Conn.SetReadDeadline(t)
}

func (c *linked) Write(b []byte) (int, error) {
	for sent := 0; sent < len(b); {
		now := c.link.state.Load()
		if c.passesThrough(now) {
			n, err := c.Conn.Write(b[sent:])
			return sent + n, err
		}
		if c.out == nil {
			c.out = make(chan packet, maxTravelling)
			go c.deliver(c.out, func(p packet) {
				c.Conn.Write(p.data) //nolint:errcheck,gosec // the reader finds a broken connection
				c.travelling.Add(-1)
			})
		}
		n, arrives, err := now.put(c.ctx, len(b)-sent)
		if err != nil {
			return sent, net.ErrClosed
		}
		c.travelling.Add(1)
		if !c.pass(c.out, packet{bytes.Clone(b[sent : sent+n]), nil, now, arrives}) {
			return sent, net.ErrClosed
		}
		sent += n
	}
	return len(b), nil
}

func (c *linked) Read(b []byte) (int, error) {
	if c.in == nil {
		if c.link.state.Load().fast() {
			return c.Conn.Read(b)
		}
		c.readsAhead.Store(true)
		_ = c.Conn.SetReadDeadline(time.Time{}) // if it fails, so does reading
		c.in = make(chan packet)
		answers := make(chan packet, maxTravelling)
		go c.receive(answers)
		go c.deliver(answers, func(p packet) { c.pass(c.in, p) })
	}
	if len(c.rest.data) == 0 && c.rest.err == nil {
		select {
		case c.rest = <-c.in:
		case <-c.ctx.Done():
			return 0, net.ErrClosed
		}
	}
	n := copy(b, c.rest.data)
	if c.rest.data = c.rest.data[n:]; n > 0 {
		return n, nil
	}
	return 0, c.rest.err
}

// receive reads answers until the connection ends.
func (c *linked) receive(to chan<- packet) {
	b := make([]byte, 32<<10)
	for {
		n, err := c.Conn.Read(b)
		now := c.link.state.Load()
		p := packet{bytes.Clone(b[:n]), err, now, now.arrivalTime(time.Now())}
		if !c.pass(to, p) || err != nil {
			return
		}
	}
}

// pass returns false if the connection was closed.
func (c *linked) pass(to chan<- packet, p packet) bool {
	select {
	case to <- p:
		return true
	case <-c.ctx.Done():
		return false
	}
}

// deliver hands packets over when they arrive, in order.
func (c *linked) deliver(from <-chan packet, hand func(packet)) {
	clock := timer.New(c.ctx, !useRuntimeTimers.Load())
	defer clock.Close()
	for {
		select {
		case p := <-from:
			if p.on.sleep(clock, p.arrives) != nil {
				return
			}
			hand(p)
		case <-c.ctx.Done():
			return
		}
	}
}
