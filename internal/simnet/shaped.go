package simnet

import (
	"io"
	"time"

	"raftlab/internal/shaper"
	"raftlab/internal/simcpu"
)

// minMeanHopDelay leaves a hop enough different durations to keep the hosts in separate instants.
const minMeanHopDelay = time.Microsecond

var _ shaper.VirtualConn = (*conn)(nil)

// Split implements shaper.VirtualConn.
func (c *conn) Split() (*simcpu.CPU, io.ReadWriter) { return c.cpu, wire{c} }

// FitHop implements shaper.VirtualConn.
func (c *conn) FitHop(delay time.Duration, bothWays bool) time.Duration {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.hop = MeanHopDelay
	if delay > 0 {
		c.hop = min(max(delay, minMeanHopDelay), MeanHopDelay)
	}
	if bothWays {
		c.peer.hop = c.hop
	}
	return min(c.hop, delay)
}

// wire reads and writes a connection without involving the CPU of its host.
type wire struct{ conn *conn }

func (w wire) Read(b []byte) (int, error)  { return w.conn.read(b, nil) }
func (w wire) Write(b []byte) (int, error) { return w.conn.write(b, nil) }
