package relay

import (
	"errors"
	"net"
	"time"

	"raftlab/internal/timer"
)

// probeInterval is the pause between two measurements of the round trip.
const probeInterval = 100 * time.Millisecond

// Stats says what a network has done, and how well.
type Stats struct {
	// Bytes is the amount of data that has been delivered from one node to another.
	Bytes uint64
	// Busy is the time spent in the system calls that receive and send the bytes of TCP.
	Busy time.Duration
	// Overflows counts how often a sender was held back because its connection had the most bytes in
	// flight that the relay allows, although the link and the receiver could have taken more.
	Overflows uint64
	// Unattributed is the number of connections whose sender is not a known node.
	Unattributed int
	// RoundTrips are the times in which a byte has gone through a relay and back, on a link that has
	// the network's delay, but neither jitter nor other traffic. The caller must not modify them.
	RoundTrips []time.Duration
}

// Stats returns the totals since the network was created.
func (n *Network) Stats() Stats {
	unattributed := n.senders.numUnattributed()
	n.mu.Lock()
	defer n.mu.Unlock()
	return Stats{
		Bytes:        n.bytes.Load(),
		Busy:         time.Duration(n.busy.Load()),
		Overflows:    n.overflows.Load(),
		Unattributed: unattributed,
		RoundTrips:   n.roundTrips,
	}
}

// Since returns what has been added to the earlier totals of the same network.
func (s Stats) Since(before Stats) Stats {
	return Stats{
		Bytes:        s.Bytes - before.Bytes,
		Busy:         s.Busy - before.Busy,
		Overflows:    s.Overflows - before.Overflows,
		Unattributed: max(0, s.Unattributed-before.Unattributed),
		RoundTrips:   s.RoundTrips[len(before.RoundTrips):],
	}
}

// startProbe measures the round trip again and again, through the same code as the nodes' bytes.
func (n *Network) startProbe() error {
	near, in, err := n.connectedPair()
	if err != nil {
		return err
	}
	out, far, err := n.connectedPair()
	if err != nil {
		return errors.Join(err, near.Close(), in.Close())
	}
	n.running.Go(func() { forward(path{network: n, sender: knownSender(probeNode), node: probeNode}, in, out, func() {}) })
	n.running.Go(func() {
		defer near.Close() //nolint:errcheck // nothing is lost
		defer far.Close()  //nolint:errcheck // nothing is lost
		var delivered uint64
		for timer.Sleep(n.ctx, probeInterval) == nil {
			if delivered == n.bytes.Load() { // a suspended cluster must not use CPU time
				continue
			}
			delivered = n.bytes.Load()
			start := time.Now()
			if passByte(near, far) != nil || passByte(far, near) != nil {
				return
			}
			took := time.Since(start)
			n.mu.Lock()
			n.roundTrips = append(n.roundTrips, took)
			n.mu.Unlock()
		}
	})
	return nil
}

func passByte(from, to net.Conn) error {
	var b [1]byte
	if _, err := from.Write(b[:]); err != nil {
		return err
	}
	_, err := to.Read(b[:])
	return err
}

// connectedPair returns the two ends of a TCP connection on loopback.
func (n *Network) connectedPair() (dialed, accepted *net.TCPConn, err error) {
	lis, err := listen(n.ctx, "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	defer lis.Close() //nolint:errcheck // it has no data
	if dialed, err = dial(n.ctx, lis.Addr().String()); err != nil {
		return nil, nil, err
	}
	if accepted, err = lis.AcceptTCP(); err != nil {
		return nil, nil, errors.Join(err, dialed.Close())
	}
	return dialed, accepted, nil
}
