//go:build !linux

package relay

import "net"

// IdentifiesSenders is true if this platform tells the relay which node has opened a connection.
// Only a delay that is the same for all links works without that.
const IdentifiesSenders = false

func socketInode(_, _ net.Addr) uint64 { return 0 }
