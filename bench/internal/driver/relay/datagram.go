package relay

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	maxDatagramSize = 64 << 10
	// maxFlows and maxDatagramBytes limit the senders of one port and its datagrams in flight. A
	// datagram that exceeds either is dropped, as a router would.
	maxFlows         = 256
	maxDatagramBytes = 4 << 20
	// flowTimeout is how long a sender's socket is kept without any datagram.
	flowTimeout = 30 * time.Second
)

// datagrams relays the UDP traffic of a port.
type datagrams struct {
	*port

	in       net.PacketConn
	inFlight atomic.Int64 // in bytes

	mu    sync.Mutex
	flows map[string]*flow // by the address of the sender
}

// flow is the traffic of one sender. It has a socket of its own, so that responses find their way
// back.
type flow struct {
	toNode path
	out    net.Conn
}

func (p *port) startDatagrams() error {
	n := p.network
	in, err := new(net.ListenConfig).ListenPacket(n.ctx, "udp4", p.relayAddr)
	if err != nil {
		return err
	}
	d := &datagrams{port: p, in: in, flows: map[string]*flow{}}
	n.running.Go(func() {
		<-n.ctx.Done()
		_ = in.Close() // datagrams may be lost anyway
	})
	n.running.Go(d.receive)
	return nil
}

// receive forwards datagrams to the node until the network is closed.
func (d *datagrams) receive() {
	buf := make([]byte, maxDatagramSize)
	for {
		n, from, err := d.in.ReadFrom(buf)
		if err != nil {
			return
		}
		if f := d.flowOf(from); f != nil {
			_ = f.out.SetReadDeadline(time.Now().Add(flowTimeout)) // the flow may have just expired
			d.send(f.toNode, buf[:n], func(b []byte) { _, _ = f.out.Write(b) })
		}
	}
}

// flowOf returns the flow of a sender, or nil if there can't be another one.
func (d *datagrams) flowOf(from net.Addr) *flow {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f := d.flows[from.String()]; f != nil || len(d.flows) == maxFlows {
		return f
	}
	n := d.network
	out, err := new(net.Dialer).DialContext(n.ctx, "udp4", d.nodeAddr)
	if err != nil {
		return nil
	}
	f := &flow{toNode: path{network: n, sender: n.senders.open(from, d.in.LocalAddr()), node: d.node}, out: out}
	d.flows[from.String()] = f
	n.running.Go(func() {
		d.receiveResponses(f, from)
		n.senders.close(f.toNode.sender)
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.flows, from.String())
	})
	return f
}

// receiveResponses forwards the node's datagrams to a sender until the flow expires.
func (d *datagrams) receiveResponses(f *flow, to net.Addr) {
	defer f.out.Close() //nolint:errcheck // datagrams may be lost anyway
	defer context.AfterFunc(d.network.ctx, func() { _ = f.out.Close() })()
	buf := make([]byte, maxDatagramSize)
	for {
		switch n, err := f.out.Read(buf); {
		case err == nil:
			d.send(f.toNode.reversed(), buf[:n], func(b []byte) { _, _ = d.in.WriteTo(b, to) })
		case !errors.Is(err, syscall.ECONNREFUSED): // the node may come back
			return
		}
	}
}

// send calls deliver with a copy of a datagram when it has arrived, unless it is dropped.
func (d *datagrams) send(p path, datagram []byte, deliver func([]byte)) {
	l := p.link()
	if l.faults.Partition || d.inFlight.Load() > maxDatagramBytes {
		return
	}
	arrival := l.ArrivalTime(time.Now())
	for remaining := len(datagram); remaining > 0; {
		n, last, err := l.Transmit(d.network.ctx, remaining)
		if err != nil {
			return
		}
		remaining -= n
		arrival = last
	}

	size := int64(len(datagram) + packetOverhead)
	d.inFlight.Add(size)
	datagram = bytes.Clone(datagram)
	time.AfterFunc(time.Until(arrival), func() {
		defer d.inFlight.Add(-size)
		if !p.link().faults.Partition {
			p.count(len(datagram))
			deliver(datagram)
		}
	})
}
