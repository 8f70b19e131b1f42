package transport

import (
	"cmp"
	"math"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// setUserTimeout limits how long sent data may remain unacknowledged (RFC 5482).
func setUserTimeout(socket *net.TCPConn, timeout time.Duration) error {
	millis := int(min(timeout.Milliseconds(), math.MaxInt32))
	return control(socket, func(fd int) error {
		return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, millis)
	})
}

// currentRTO returns a connection's retransmission timeout without backoff, or 0 if it is unknown.
func currentRTO(socket *net.TCPConn) time.Duration {
	var info *unix.TCPInfo
	err := control(socket, func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	if err != nil {
		return 0
	}
	return rtoOf(info)
}

// rtoOf computes the RTO as Linux does. info.Rto would include the backoff, which grows on a dead connection. A
// connection that has been idle knows nothing about the link's present state.
func rtoOf(info *unix.TCPInfo) time.Duration {
	const minVariation, maxIdle = 200 * time.Millisecond, 10 * time.Second
	if time.Duration(info.Last_data_sent)*time.Millisecond > maxIdle {
		return 0
	}
	roundTrip := time.Duration(info.Rtt) * time.Microsecond
	return roundTrip + max(minVariation, 4*time.Duration(info.Rttvar)*time.Microsecond)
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
