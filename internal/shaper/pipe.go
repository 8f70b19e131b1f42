package shaper

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/internal/bufpool"
	"raftlab/internal/simcpu"
	"raftlab/internal/timer"
)

// receiveBuffer is how many bytes a pipe accepts although its receiver has stopped taking them.
const receiveBuffer = 256 << 10

// packet is data on its way through a pipe.
type packet struct {
	data       *[]byte       // from bufpool.Shared
	readErr    error         // follows the data of an incoming packet
	flows      []*flow       // in the Shapers that must transmit it, in order
	link       *Shaper       // adds the delay
	hop        time.Duration // the part of that delay which the underlying connection adds
	pipe       *pipe
	isAdmitted bool // it takes room in the congestion window

	// These fields belong to the Shaper that has the packet. The next one may begin with the first byte,
	// so a packet takes as long as the slower of them needs, and not the sum.
	hops                int
	firstByte, lastByte time.Time

	// These fields are guarded by pipe.mu.
	arrival time.Time // zero until the last transmission has begun
	isLost  bool      // arrival is that of a retransmission, which later packets may bring forward
	// isLossLimited says that the time until its acknowledgment is part of TCPWaits.LossLimited.
	isLossLimited bool
}

func (p *packet) start() {
	p.firstByte = time.Now()
	p.lastByte = p.firstByte
	p.forward()
}

// forward passes the packet to its next Shaper, or lets it propagate after the last one.
func (p *packet) forward() {
	if p.hops < len(p.flows) {
		f := p.flows[p.hops]
		p.hops++
		f.shaper.enqueue(f, p)
		return
	}
	p.pipe.mu.Lock()
	defer p.pipe.mu.Unlock()
	p.arrival = p.link.ArrivalTime(p.lastByte.Add(-p.hop))
	if p.isAdmitted {
		p.pipe.tcp.depart(p)
	}
	p.pipe.unsent -= len(*p.data)
	p.pipe.changed.Broadcast()
}

// pipe is one direction of a Conn. It delivers packets in order, each no sooner than it arrives. It
// supports one sender at a time.
type pipe struct {
	ctx context.Context // canceled when the connection is closed

	mu       sync.Mutex
	changed  sync.Cond
	packets  []*packet // not delivered yet, with the oldest first
	inFlight int       // bytes in packets
	unsent   int       // the part of inFlight that waits for a Shaper
	tcp      sender
	err      error // why the pipe has ended
}

// startPipe returns a pipe that calls deliver for each packet, until that fails or ctx is done.
func startPipe(ctx context.Context, deliver func(*packet) error) *pipe {
	ctx, cancel := context.WithCancel(ctx)
	p := &pipe{ctx: ctx, tcp: sender{cubic: newCubic()}}
	p.changed.L = &p.mu
	context.AfterFunc(ctx, p.discard)
	go func() {
		defer cancel()
		p.fail(p.deliverOnArrival(deliver))
	}()
	return p
}

// send fills a packet with a copy of data, and starts it on its way once the sender's CPU, if it has
// one, has done the work so far. It does not block.
func (p *pipe) send(next *packet, data []byte, cpu *simcpu.CPU) {
	next.data = bufpool.Shared.Get(len(data))
	copy(*next.data, data)
	next.pipe = p

	p.mu.Lock()
	p.packets = append(p.packets, next)
	p.inFlight += len(*next.data)
	p.unsent += len(*next.data)
	p.mu.Unlock()
	if cpu == nil { // saves an allocation in real time
		next.start()
		return
	}
	cpu.AfterWork(next.start)
}

// waitUntil waits for a condition, which it evaluates with mu held. It fails if the pipe has ended.
func (p *pipe) waitUntil(condition func() bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.err == nil && !condition() {
		p.changed.Wait()
	}
	return p.err
}

// waitForRoom waits until the pipe is below both limits, which are in bytes, and its receiver keeps up.
// It returns how many more bytes may be in flight.
func (p *pipe) waitForRoom(maxUnsent, maxInFlight int) (room int, err error) {
	err = p.waitUntil(func() bool {
		room = maxInFlight - p.inFlight
		// A fixed limit on the bytes that propagate would limit the throughput of a long link.
		isStalled := p.inFlight >= receiveBuffer && p.hasDepartedLocked() && time.Since(p.packets[0].arrival) > MaxBacklog
		return room > 0 && p.unsent < maxUnsent && !isStalled
	})
	return room, err
}

// waitForWindow waits until TCP lets the pipe send over a link, and takes room for n of size bytes. n is 0
// if the link has been retired in the meantime.
func (p *pipe) waitForWindow(link *Shaper, size int) (n int, err error) {
	var t *timer.Timer
	for !link.isRetired() {
		var reason *atomic.Uint64
		var nextAck time.Time
		err = p.waitUntil(func() bool {
			n, reason = p.tcp.admit(size, link, time.Now())
			if len(p.tcp.acks) > 0 {
				nextAck = p.tcp.acks[0].at
			}
			// While packets are queued, it is not the window that holds the link back.
			return n > 0 || !nextAck.IsZero() && p.unsent == 0
		})
		if n > 0 || err != nil {
			break
		}
		if t == nil {
			reason.Add(1)
			t = timer.New(p.ctx, true)
			defer t.Close()
		}
		if t.Wait(min(time.Until(nextAck), PollInterval)) != nil {
			return 0, net.ErrClosed
		}
	}
	return n, err
}

// changeLink tells TCP that its next packets take another link.
func (p *pipe) changeLink(link *Shaper) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tcp.hastenAcks(time.Now().Add(link.roundTrip()))
}

// flush waits until all packets have been delivered.
func (p *pipe) flush() error { return p.waitUntil(func() bool { return len(p.packets) == 0 }) }

func (p *pipe) isEmpty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.packets) == 0
}

// hasDepartedLocked reports whether the oldest packet has an arrival time.
func (p *pipe) hasDepartedLocked() bool { return len(p.packets) > 0 && !p.packets[0].arrival.IsZero() }

func (p *pipe) deliverOnArrival(deliver func(*packet) error) error {
	t := timer.New(p.ctx, true)
	defer t.Close()
	for {
		if err := p.waitUntil(p.hasDepartedLocked); err != nil {
			return err
		}
		p.mu.Lock()
		next := p.packets[0]
		arrival := next.arrival
		p.mu.Unlock()

		// A packet that departs later brings a retransmission forward to more than a round trip after itself.
		if rtt := next.link.roundTrip(); next.isLost && time.Until(arrival) > rtt && !next.link.isRetired() {
			if t.Wait(min(rtt, PollInterval)) != nil {
				return net.ErrClosed
			}
			continue
		}
		if next.link.waitForArrival(t, next.lastByte.Add(-next.hop), arrival) != nil {
			return net.ErrClosed
		}
		if err := deliver(next); err != nil {
			return err
		}

		p.mu.Lock()
		p.tcp.countDelivery(next)
		p.packets[0] = nil
		p.packets = p.packets[1:]
		p.inFlight -= len(*next.data)
		p.changed.Broadcast()
		p.mu.Unlock()
		bufpool.Shared.Put(next.data)
	}
}

// fail ends all waits. Only the first error is kept.
func (p *pipe) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		p.err = err
	}
	p.changed.Broadcast()
}

// discard ends the pipe, and withdraws its packets from their Shapers.
func (p *pipe) discard() {
	p.fail(net.ErrClosed)
	var flows []*flow
	p.mu.Lock()
	for _, pending := range p.packets {
		flows = append(flows, pending.flows...)
	}
	p.mu.Unlock()
	for _, f := range flows {
		f.shaper.discard(f)
	}
}
