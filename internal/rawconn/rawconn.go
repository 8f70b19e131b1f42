// Package rawconn reads and writes TCP sockets on Linux without telling Go's scheduler.
//
// A net.TCPConn announces each system call to the scheduler, in case it blocks. If the process has been idle, as a
// server often is between two messages, that wakes the runtime's monitor thread (sysmon), which then polls every 20 µs.
// The sockets of package net never block, so those context switches buy nothing.
package rawconn

import "net"

// Listener applies [Wrap] to the connections that it accepts.
type Listener struct{ net.Listener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) { return Wrap(l.Listener.Accept()) }
