package simnet

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"time"

	"raftlab/internal/dial"
	"raftlab/internal/metric"
	"raftlab/internal/shaper"
	"raftlab/internal/simcpu"
)

var _ shaper.VirtualConn = (*conn)(nil)

// Split implements shaper.VirtualConn.
func (c *conn) Split() (*simcpu.CPU, io.ReadWriter) { return c.cpu, wire{c} }

// MeanHop implements shaper.VirtualConn.
func (*conn) MeanHop() time.Duration { return MeanHopDelay }

// wire reads and writes a connection without involving the CPU of its host.
type wire struct{ conn *conn }

func (w wire) Read(b []byte) (int, error)  { return w.conn.read(b, nil) }
func (w wire) Write(b []byte) (int, error) { return w.conn.write(b, nil) }

// ThrottledDialer is like [Network.Dialer] for a host that has no links of its own, such as a client. Its
// connections share a bandwidth for their writes, which is unlimited until throttle sets it in bytes per
// second.
func (n *Network) ThrottledDialer(from string) (dialer dial.Func, throttle func(bandwidth int64)) {
	var link atomic.Pointer[shaper.Shaper]
	throttle = func(bandwidth int64) { link.Store(shaper.New(0, 0, bandwidth, new(metric.BusyTime))) }
	throttle(0)
	connect := n.Dialer(from)
	return func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := connect(ctx, address)
		if err != nil {
			return nil, err
		}
		return shaper.NewConn(conn, shaper.Route{Link: link.Load, Synchronous: true}), nil
	}, throttle
}
