//go:build !linux

package dial

import (
	"errors"
	"net"
)

func clearUserTimeout(*net.TCPConn) error { return errors.ErrUnsupported }

func readTCPState(*net.TCPConn) (tcpState, error) { return tcpState{}, errors.ErrUnsupported }
