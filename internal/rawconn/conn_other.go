//go:build !linux || race

package rawconn

import "net"

// Wrap returns its arguments. Only Linux promises that raw system calls keep working, and the race detector needs
// syscall.Read and syscall.Write to know that a message was sent before it was received.
func Wrap(c net.Conn, err error) (net.Conn, error) { return c, err }
