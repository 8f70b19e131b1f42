//go:build !linux

package transport

import (
	"errors"
	"net"
)

func clearUserTimeout(*net.TCPConn) error { return errors.ErrUnsupported }

func stateOf(*net.TCPConn) (tcpState, error) { return tcpState{}, errors.ErrUnsupported }
