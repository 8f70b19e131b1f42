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
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	millis := int(min(timeout.Milliseconds(), math.MaxInt32))
	var optionErr error
	err = raw.Control(func(fd uintptr) {
		optionErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, millis)
	})
	return cmp.Or(err, optionErr)
}
