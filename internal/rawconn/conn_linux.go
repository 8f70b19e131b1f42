//go:build !race

package rawconn

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// A raw system call cannot be preempted, so it holds up its processor's goroutines, and all others if the garbage
// collector is stopping the world. These sizes in bytes keep it to some tens of microseconds.
const (
	// maxRead is the larger one, because a read only copies.
	maxRead = 256 << 10
	// maxWrite leaves larger writes to package net. Their work in the kernel dwarfs the scheduler's.
	maxWrite = 64 << 10
)

// Wrap takes the results of a dial or an accept. It replaces a *net.TCPConn with a connection that has the same
// methods, errors and deadlines, and returns anything else as it is. grpc-go neither sets TCP_USER_TIMEOUT on the
// replacement nor pools its read buffer.
func Wrap(c net.Conn, err error) (net.Conn, error) {
	socket, isTCP := c.(*net.TCPConn)
	if !isTCP {
		return c, err
	}
	raw, _ := socket.SyscallConn() // fails only for the zero TCPConn
	return &conn{
		TCPConn: socket,
		reads:   newDirection("read", syscall.SYS_READ, raw.Read),
		writes:  newDirection("write", syscall.SYS_WRITE, raw.Write),
	}, err
}

type conn struct {
	*net.TCPConn

	reads, writes *direction
}

// NetConn returns the socket.
func (c *conn) NetConn() net.Conn { return c.TCPConn }

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return c.TCPConn.Read(p)
	}
	n, err := c.reads.transfer(c, p[:min(len(p), maxRead)])
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	if len(p) == 0 || len(p) > maxWrite {
		return c.TCPConn.Write(p)
	}
	return c.writes.transfer(c, p)
}

// direction makes either the reads or the writes of a socket. It holds the state of the one in progress, because a
// closure would be allocated for each.
type direction struct {
	op   string
	trap uintptr
	poll func() error // calls try, and again each time the socket is ready, until it returns true

	mu    sync.Mutex
	rest  []byte // the part of the caller's buffer that has not been transferred
	errno syscall.Errno
}

func newDirection(op string, trap uintptr, poll func(try func(fd uintptr) bool) error) *direction {
	d := &direction{op: op, trap: trap}
	try := d.try
	d.poll = func() error { return poll(try) }
	return d
}

// transfer reads into p once, or writes all of it.
func (d *direction) transfer(c net.Conn, p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rest = p
	err := errors.Unwrap(d.poll()) // it would call the operation "raw-read" or "raw-write"
	n := len(p) - len(d.rest)
	d.rest = nil
	if err == nil && d.errno != 0 {
		err = os.NewSyscallError(d.op, d.errno)
	}
	if err != nil {
		return n, &net.OpError{Op: d.op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
	}
	return n, nil
}

// try returns false if the transfer must wait for the socket.
func (d *direction) try(fd uintptr) bool {
	for {
		var n uintptr
		//nolint:gosec // the kernel stays within the length, and keeps no pointer
		n, _, d.errno = syscall.RawSyscall(d.trap, fd, uintptr(unsafe.Pointer(&d.rest[0])), uintptr(len(d.rest)))
		switch d.errno {
		case 0:
			d.rest = d.rest[n:]
			if d.trap == syscall.SYS_READ || len(d.rest) == 0 {
				return true
			}
		case syscall.EINTR:
		default:
			return d.errno != syscall.EAGAIN
		}
	}
}
