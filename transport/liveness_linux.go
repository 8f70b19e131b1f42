package transport

import (
	"cmp"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// clearUserTimeout turns off TCP_USER_TIMEOUT.
func clearUserTimeout(socket *net.TCPConn) error {
	return control(socket, func(fd int) error {
		return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 0)
	})
}

// stateOf returns an error if the connection is closed.
func stateOf(socket *net.TCPConn) (state tcpState, err error) {
	err = control(socket, func(fd int) error {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			state = tcpStateFromInfo(info)
		}
		return err
	})
	return state, err
}

func tcpStateFromInfo(info *unix.TCPInfo) (state tcpState) {
	// A single probe may have just been sent: those for a closed receive window are up to minutes apart.
	if info.Retransmits > 0 || info.Probes > 1 {
		state.silence = time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
	}
	// This is Linux's formula. info.Rto would include the backoff, which grows on a dead connection. A connection that
	// has been idle knows nothing about the link's present state.
	const minVariation, maxIdle = 200 * time.Millisecond, 10 * time.Second
	if time.Duration(info.Last_data_sent)*time.Millisecond <= maxIdle {
		roundTrip := time.Duration(info.Rtt) * time.Microsecond
		state.rto = roundTrip + max(minVariation, 4*time.Duration(info.Rttvar)*time.Microsecond)
	}
	return state
}

func control(socket *net.TCPConn, f func(fd int) error) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var inner error
	err = raw.Control(func(fd uintptr) { inner = f(int(fd)) })
	return cmp.Or(err, inner)
}
