package listener

import (
	"context"
	"math"
	"net"
	"runtime"
	"syscall"
)

// TCP socket options of Linux. Package syscall defines the first only on Linux and the second not
// at all.
const (
	tcpDeferAccept  = 9  // TCP_DEFER_ACCEPT
	tcpNotSentLowat = 25 // TCP_NOTSENT_LOWAT
)

// ListenTCP listens on a TCP address. On Linux, the kernel holds back each connection until the
// client sends data, for up to a minute, so any number of idle connections cost the process
// nothing. This works because clients speak first in all supported protocols.
func ListenTCP(ctx context.Context, addr string) (net.Listener, error) {
	const deferSeconds = 60
	config := net.ListenConfig{
		Control: func(_, _ string, raw syscall.RawConn) error {
			return setLinuxTCPOption(raw, tcpDeferAccept, deferSeconds)
		},
	}
	return config.Listen(ctx, "tcp", addr)
}

// setNotSentLowWatermark limits the unsent data in a socket's buffer to size bytes, where possible.
func setNotSentLowWatermark(conn net.Conn, size int) {
	if c, ok := conn.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = setLinuxTCPOption(raw, tcpNotSentLowat, size) // fails only if the socket is closed
		}
	}
}

// setLinuxTCPOption sets a socket option on Linux, and does nothing on other systems. It ignores a
// kernel that lacks the option.
func setLinuxTCPOption(raw syscall.RawConn, option, value int) error {
	if runtime.GOOS != "linux" {
		return nil
	}
	return raw.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, option, value)
	})
}

// fileLimit returns the number of files that the process may have open.
func fileLimit() uint64 {
	var rlimit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &rlimit) != nil {
		return math.MaxUint64
	}
	return rlimit.Cur
}

// fileDescriptor returns a connection's file descriptor and the process's limit on open files. The
// descriptor is 0 if the connection is closed or isn't a socket.
func fileDescriptor(conn net.Conn) (fd, limit uint64) {
	c, ok := conn.(syscall.Conn)
	if !ok {
		return 0, 1 // an in-memory connection
	}
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(rawFD uintptr) { fd = uint64(rawFD) })
	}
	return fd, fileLimit()
}
