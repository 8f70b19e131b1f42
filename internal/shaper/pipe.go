package shaper

import (
	"context"
	"net"
	"sync"
	"time"

	"raftlab/internal/bufpool"
	"raftlab/internal/simcpu"
	"raftlab/internal/timer"
)

// receiveBuffer is how many bytes a pipe accepts although its receiver has stopped taking them.
const receiveBuffer = 256 << 10

// packet is data on its way through a pipe.
type packet struct {
	data    *[]byte       // from bufpool.Shared
	readErr error         // follows the data of an incoming packet
	flows   []*flow       // in the Shapers that must transmit it, in order
	link    *Shaper       // adds the delay
	hop     time.Duration // the part of that delay which the underlying connection adds
	pipe    *pipe

	// These fields belong to the Shaper that has the packet. The next one may begin with the first byte,
	// so a packet takes as long as the slower of them needs, and not the sum.
	hops                int
	firstByte, lastByte time.Time

	arrival time.Time // zero until the last transmission has begun; guarded by pipe.mu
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
	err      error     // why the pipe has ended
}

// startPipe returns a pipe that calls deliver for each packet, until that fails or ctx is done.
func startPipe(ctx context.Context, deliver func(*packet) error) *pipe {
	ctx, cancel := context.WithCancel(ctx)
	p := &pipe{ctx: ctx}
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
		p.mu.Unlock()

		if next.link.waitForArrival(t, next.lastByte.Add(-next.hop), next.arrival) != nil {
			return net.ErrClosed
		}
		if err := deliver(next); err != nil {
			return err
		}

		p.mu.Lock()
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
