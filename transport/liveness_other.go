//go:build !linux

package transport

import (
	"errors"
	"net"
	"time"
)

func setUserTimeout(*net.TCPConn, time.Duration) error { return errors.ErrUnsupported }

func currentRTO(*net.TCPConn) time.Duration { return 0 }
