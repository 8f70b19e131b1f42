package dial

import (
	"cmp"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// clearUserTimeout disables TCP_USER_TIMEOUT.
func clearUserTimeout(socket *net.TCPConn) error {
	return withFD(socket, func(fd int) error {
		return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 0)
	})
}

// readTCPState queries TCP_INFO. It returns an error if the connection is closed.
func readTCPState(socket *net.TCPConn) (state tcpState, err error) {
	err = withFD(socket, func(fd int) error {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			state = tcpStateFromInfo(info)
		}
		return err
	})
	return state, err
}

func tcpStateFromInfo(info *unix.TCPInfo) tcpState {
	const (
		minRTTVariance = 200 * time.Millisecond
		// After a longer idle period, the measured round-trip time says nothing about the link.
		maxIdle = 10 * time.Second
	)
	state := tcpState{
		retransmitting: info.Retransmits > 0,
		// Delivered includes selectively acknowledged packets, and Rcv_ooopack counts those that arrived
		// out of order.
		progress: info.Bytes_acked + uint64(info.Delivered) + info.Bytes_received + uint64(info.Rcv_ooopack),
	}

	// One outstanding probe proves nothing. Zero-window probes are up to minutes apart, so it may
	// have just been sent after a long, legitimate silence.
	if state.retransmitting || info.Probes > 1 {
		state.silence = time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
	}

	// This is Linux's formula for the RTO. info.Rto would include the backoff, which keeps growing
	// on a dead connection.
	if idle := time.Duration(info.Last_data_sent) * time.Millisecond; idle <= maxIdle {
		rtt := time.Duration(info.Rtt) * time.Microsecond
		rttVariance := time.Duration(info.Rttvar) * time.Microsecond
		state.rto = rtt + max(minRTTVariance, 4*rttVariance)
	}
	return state
}

// withFD calls f with the socket's file descriptor.
func withFD(socket *net.TCPConn, f func(fd int) error) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var callErr error
	err = raw.Control(func(fd uintptr) { callErr = f(int(fd)) })
	return cmp.Or(err, callErr)
}
