package listener

import (
	"container/list"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// maxHandshakeInput is the number of bytes after the preface within which a client must complete
// its handshake.
const maxHandshakeInput = 64 << 10

var errHandshakeTooLong = errors.New("the client sent more than 64 KiB without completing its handshake")

// handshakingConn is a connection whose handshake may still be in progress. It replays the preface
// that the listener has read, and holds a slot in the CPULimiter while the server computes. The
// handshake is over once the server clears the connection's deadline.
type handshakingConn struct {
	net.Conn

	listener *limitListener
	sequence uint64    // position in the order of arrival
	state    io.Closer // from Config.NewConnState; set by Accept

	// These fields are guarded by listener.mu.
	stage      *list.List // nil once the connection is established or closed
	element    *list.Element
	stageStart time.Time

	// These fields are owned by the goroutine that reads.
	unreadPreface []byte // the part of the preface that the server hasn't read yet
	bytesRead     int    // bytes that the handshake has read after the preface

	handshakeDone atomic.Bool // the handshake has succeeded or failed
	waitingForCPU atomic.Bool
	holdsCPU      atomic.Bool

	limitUnsentOnce sync.Once

	wrapOnce sync.Once
	wrapper  atomic.Pointer[net.Conn] // set by Addr.WrapWrites
}

// socket returns the connection, or its wrapper if it has one.
func (c *handshakingConn) socket() net.Conn {
	if wrapper := c.wrapper.Load(); wrapper != nil {
		return *wrapper
	}
	return c.Conn
}

// Write implements net.Conn.
func (c *handshakingConn) Write(p []byte) (int, error) { return c.socket().Write(p) }

// SetWriteDeadline implements net.Conn.
func (c *handshakingConn) SetWriteDeadline(t time.Time) error { return c.socket().SetWriteDeadline(t) }

// moveToLocked moves the connection to the back of a stage, or out of all stages if stage is nil.
// The caller must hold listener.mu.
func (c *handshakingConn) moveToLocked(stage *list.List) {
	if c.stage != nil {
		c.stage.Remove(c.element)
	}
	c.stage = stage
	if stage != nil {
		c.element = stage.PushBack(c)
		c.stageStart = time.Now()
	}
}

// finishHandshake releases what the handshake holds. Only the first call has an effect.
func (c *handshakingConn) finishHandshake(succeeded bool) {
	if c.handshakeDone.Swap(true) {
		return
	}
	c.releaseCPU()

	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	if succeeded && c.stage != nil {
		l.lastSuccess = time.Now()
		if c.stageStart.After(l.newestSuccessStart) {
			l.newestSuccessStart = c.stageStart
		}
	}
	c.moveToLocked(nil)
	l.wake()
}

// Read implements net.Conn. A handshake does its computation between two reads, so Read releases
// the CPU slot while it waits for the client and acquires it again before it returns.
func (c *handshakingConn) Read(p []byte) (int, error) {
	if len(c.unreadPreface) > 0 {
		n := copy(p, c.unreadPreface)
		c.unreadPreface = c.unreadPreface[n:]
		if len(c.unreadPreface) == 0 {
			c.unreadPreface = nil
		}
		return n, nil
	}
	if c.handshakeDone.Load() {
		return c.socket().Read(p)
	}

	c.releaseCPU()
	if c.bytesRead > maxHandshakeInput {
		return 0, errHandshakeTooLong
	}
	n, err := c.socket().Read(p)
	c.bytesRead += n
	if err == nil {
		c.acquireCPU()
	}
	return n, err
}

func (c *handshakingConn) acquireCPU() {
	c.waitingForCPU.Store(true)
	c.listener.cfg.CPULimiter <- struct{}{}
	c.holdsCPU.Store(true)
	c.waitingForCPU.Store(false)
	if c.handshakeDone.Load() { // the connection was closed in the meantime
		c.releaseCPU()
	}
}

func (c *handshakingConn) releaseCPU() {
	if c.holdsCPU.Swap(false) {
		<-c.listener.cfg.CPULimiter
	}
}

// SetDeadline implements net.Conn. Clearing the deadline marks the handshake as successful.
func (c *handshakingConn) SetDeadline(t time.Time) error {
	if t.IsZero() {
		c.finishHandshake(true)
	}
	return c.socket().SetDeadline(t)
}

// SetReadDeadline implements net.Conn. Clearing the deadline marks the handshake as successful.
func (c *handshakingConn) SetReadDeadline(t time.Time) error {
	if t.IsZero() {
		c.finishHandshake(true)
	}
	return c.socket().SetReadDeadline(t)
}

// Close implements net.Conn.
func (c *handshakingConn) Close() error {
	c.finishHandshake(false)
	if c.state != nil {
		_ = c.state.Close() // the connection's own error matters more
	}
	c.wrapOnce.Do(func() {}) // nothing would close a later wrapper
	return c.socket().Close()
}

// RemoteAddr implements net.Conn. The result is an Addr.
func (c *handshakingConn) RemoteAddr() net.Addr { return Addr{Addr: c.Conn.RemoteAddr(), conn: c} }

// Addr is the remote address of an accepted connection. It also controls that connection, because
// the address is all that gRPC exposes about a connection to its handlers. Its methods are safe for
// concurrent use.
type Addr struct {
	net.Addr

	conn *handshakingConn
}

// ConnState returns the value that [Config.NewConnState] created for the connection.
func (a Addr) ConnState() io.Closer { return a.conn.state }

// Disconnect closes the connection and logs the reason, subject to rate limiting.
func (a Addr) Disconnect(reason string) { a.conn.listener.reject(a.conn, reason) }

// WrapWrites passes the socket to wrap, whose result takes over all later calls, but must pass reads
// through, because one may be in progress. Only the first call has an effect, and none after the
// connection has been closed.
func (a Addr) WrapWrites(wrap func(net.Conn) net.Conn) {
	a.conn.wrapOnce.Do(func() { a.conn.wrapper.Store(new(wrap(a.conn.Conn))) })
}

// LimitUnsentBytes limits the data that the kernel buffers for the connection but hasn't sent yet,
// so that the progress of writes reflects the client's progress. With megabytes in the socket
// buffer, a slow client would appear to read nothing for seconds. It has an effect only on Linux.
func (a Addr) LimitUnsentBytes() {
	a.conn.limitUnsentOnce.Do(func() { setNotSentLowWatermark(a.conn.Conn, 128<<10) })
}
