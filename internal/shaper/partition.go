package shaper

import (
	"context"
	"time"
)

// This file gives a partition its meaning, for raftkv and for hosted nodes alike. As with TCP, a connection loses
// nothing and reports no error. Its writes fill the send buffer and then wait, and a Close does not reach the other
// end. The bytes that had left before the partition still arrive.
//
// When the link heals, the buffered bytes take its bandwidth and its delay, and later ones find the congestion window
// of a connection that has been idle. The kernel's timers are left out. They would wait for a retransmission whose
// backoff depends on the exact length of the partition, and give up a connection after TCP_USER_TIMEOUT.

// heldBuffer is how many bytes a connection accepts during a partition. Linux grows a send buffer only with the
// acknowledgments, so it stays far below tcp_wmem.
const heldBuffer = 64 << 10

// AwaitHealing waits until a link is not partitioned, as an attempt to connect over it does. It returns the error
// of ctx if that is done first. link returns the current Shaper.
func AwaitHealing(ctx context.Context, link func() *Shaper) error {
	for s := link(); s.isPartitioned; s = link() {
		select {
		case <-s.retired:
		case <-time.After(PollInterval): // a route can change to another link without retiring this one
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// releaseHeld starts the packets that a partition has held back, if it has healed.
func (p *pipe) releaseHeld() {
	p.mu.Lock()
	hasHeld := len(p.held) > 0
	p.mu.Unlock()
	if !hasHeld {
		return
	}
	link := p.conn.currentLink()
	if link.isPartitioned {
		return
	}

	flows, hop := p.conn.newFlows(link), p.conn.fitHop(link)
	p.mu.Lock()
	held := p.held
	p.held = nil
	for _, next := range held {
		next.link = link
		next.flows = flows
		next.hop = hop
	}
	p.mu.Unlock()
	for _, next := range held {
		next.start()
	}
}
