package testutil

import (
	"errors"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// Firewall is a TCP listener that can simulate a firewall losing the state of its connections.
type Firewall struct {
	net.Listener

	mu    sync.Mutex
	conns []*net.TCPConn
}

var dropAll = &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}

// NewFirewall listens on a free port. It skips the test if the kernel does not let it discard packets.
func NewFirewall(t testing.TB) *Firewall {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	defer func() { assert.NoError(t, unix.Close(fd)) }()
	if errors.Is(unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll), unix.EPERM) {
		t.Skip("skipped because this kernel requires privileges to filter a TCP socket")
	}
	return &Firewall{Listener: Listen(t)}
}

// Accept implements net.Listener.
func (f *Firewall) Accept() (net.Conn, error) {
	conn, err := f.Listener.Accept()
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.conns = append(f.conns, conn.(*net.TCPConn))
	}
	return conn, err
}

// DropState makes the kernel discard all packets on the open connections, without an acknowledgment
// or a reset. New connections still work. It returns the number of affected connections.
func (f *Firewall) DropState(t testing.TB) (dropped int) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, conn := range f.conns {
		raw, err := conn.SyscallConn()
		require.NoError(t, err)
		err = raw.Control(func(fd uintptr) {
			assert.NoError(t, unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll))
			dropped++
		})
		if !errors.Is(err, net.ErrClosed) {
			assert.NoError(t, err)
		}
	}
	return dropped
}
