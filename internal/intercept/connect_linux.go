package intercept

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"raftlab/internal/timer"
)

// This file diverts a connect to another node. The attempt must stay pending for as long as the emulated handshake
// takes, which is a round trip or a whole partition, but a caller with a non-blocking socket must not wait for it.
//
// The program's socket is therefore connected to a gate, a listener that ignores every SYN. When the handshake is
// over, this process dials the program's socket from the address of the gate. To TCP, that is a simultaneous open,
// and both attempts succeed as one connection. Until then, the kernel provides the timeouts, signals and polling of
// a real connect.

// connect returns the result of a call of connect. If it cannot tell where that leads, the call fails.
func (cfg Config) connect(c *call) error {
	var raw [unix.SizeofSockaddrInet6]byte
	size := min(uint32(c.args[2]), unix.SizeofSockaddrInet6)
	if err := readMemory(int(c.thread), uintptr(c.args[1]), raw[:size]); err != nil {
		return err
	}
	to := parseSockaddr(raw)
	ip := to.Addr().Unmap()
	if !ip.IsLoopback() && !ip.IsUnspecified() {
		return errProceed
	}
	peer := cfg.Owner(int(to.Port()))
	if peer == 0 || peer == cfg.Host.ID() {
		return errProceed
	}

	socket, err := borrowFile(int(c.thread), int(int32(c.args[0])))
	if err != nil {
		return err
	}
	defer unix.Close(socket) //nolint:errcheck // the program still has it
	switch kind, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_TYPE); {
	case err != nil:
		return err
	case kind != unix.SOCK_STREAM:
		return errProceed
	case ip.Is6() || cfg.Host.IsRefusedBy(peer): // after ::1, a program that dials localhost tries 127.0.0.1
		return unix.ECONNREFUSED
	}
	limitSendBuffer(socket)
	return cfg.divert(socket, peer, to)
}

// parseSockaddr returns the zero value for an address that is not one of IP.
func parseSockaddr(raw [unix.SizeofSockaddrInet6]byte) netip.AddrPort {
	port := binary.BigEndian.Uint16(raw[2:])
	switch binary.NativeEndian.Uint16(raw[:]) {
	case unix.AF_INET:
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(raw[4:])), port)
	case unix.AF_INET6:
		return netip.AddrPortFrom(netip.AddrFrom16([16]byte(raw[8:])), port)
	}
	return netip.AddrPort{}
}

// divert connects the program's socket to a new gate, and returns the result for the program.
func (cfg Config) divert(socket, peer int, to netip.AddrPort) error {
	flags, err := unix.FcntlInt(uintptr(socket), unix.F_GETFL, 0)
	if err != nil {
		return err
	}
	gate, err := openGate()
	if err != nil {
		return err
	}
	gateAddr := gate.Addr().(*net.TCPAddr)
	var sockaddr unix.Sockaddr = &unix.SockaddrInet4{Addr: [4]byte(gateAddr.IP.To4()), Port: gateAddr.Port}
	var anyPort unix.Sockaddr = &unix.SockaddrInet4{}
	if to.Addr().Is4In6() {
		sockaddr = &unix.SockaddrInet6{Addr: [16]byte(gateAddr.IP.To16()), Port: gateAddr.Port}
		anyPort = &unix.SockaddrInet6{}
	}
	// connect would choose a port that other connections may share, and watchAttempt would then never find it free.
	_ = unix.Bind(socket, anyPort) // it fails if the socket has a port already

	isBlocking := flags&unix.O_NONBLOCK == 0
	_ = unix.SetNonblock(socket, true) // it works as F_GETFL did
	err = unix.Connect(socket, sockaddr)
	_ = unix.SetNonblock(socket, !isBlocking)
	if errors.Is(err, unix.EINPROGRESS) {
		go cfg.complete(gate, localAddr(socket), peer, to)
	} else { // the program may have repeated its call
		_ = gate.Close()
	}
	if isBlocking && (errors.Is(err, unix.EINPROGRESS) || errors.Is(err, unix.EALREADY)) {
		return errProceed // the kernel ignores the address, and waits for the attempt that is in flight
	}
	return err
}

func localAddr(socket int) netip.AddrPort {
	switch local, _ := unix.Getsockname(socket); local := local.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(local.Addr), uint16(local.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(local.Addr).Unmap(), uint16(local.Port))
	}
	return netip.AddrPort{}
}

// complete waits for the emulated handshake of an attempt at a gate, and then relays the connection.
func (cfg Config) complete(gate net.Listener, from netip.AddrPort, id int, to netip.AddrPort) {
	attempt, endAttempt := context.WithCancel(context.Background())
	go watchAttempt(attempt, endAttempt, from)
	peer, err := cfg.Host.Reach(attempt, id)
	endAttempt()
	var near *net.TCPConn
	if err == nil {
		near, err = dial(gate.Addr().(*net.TCPAddr).AddrPort(), from)
	}
	_ = gate.Close() // if the attempt is still pending, the kernel refuses its next SYN
	if err != nil {
		return
	}
	far, err := dial(netip.AddrPort{}, netip.AddrPortFrom(to.Addr().Unmap(), to.Port()))
	if err != nil { // the peer's program is not listening, and it is too late to refuse
		_, _ = near.SetLinger(0), near.Close()
		return
	}
	cfg.Host.Relay(peer, near, far)
}

// watchAttempt calls cancel once the program has closed the socket with the given address, which frees that address.
// Otherwise, each attempt that a program gives up during a partition would count as one that TCP has held back.
func watchAttempt(ctx context.Context, cancel func(), from netip.AddrPort) {
	const interval = 50 * time.Millisecond
	for timer.Sleep(ctx, interval) == nil {
		if probe, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0); err == nil {
			if unix.Bind(probe, &unix.SockaddrInet4{Addr: from.Addr().As4(), Port: int(from.Port())}) == nil {
				cancel()
			}
			_ = unix.Close(probe)
		}
	}
}
