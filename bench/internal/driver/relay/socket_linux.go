package relay

import (
	"net"

	"github.com/prometheus/procfs"
	"github.com/vishvananda/netlink"
)

// IdentifiesSenders is true if this platform tells the relay which node has opened a connection.
// Only a delay that is the same for all links works without that.
const IdentifiesSenders = true

// socketInode returns the inode of the socket on this machine that sends from one address to
// another, or 0 if it has been closed.
func socketInode(from, to net.Addr) uint64 {
	if udp, ok := from.(*net.UDPAddr); ok { // the socket need not be connected
		return inodeInProcfs(udp.Port, 0, procfs.FS.NetUDP, procfs.FS.NetUDP6)
	}
	if socket, err := netlink.SocketGet(from, to); err == nil {
		return uint64(socket.INode)
	}
	// The socket is one for IPv6, as Java's are, or the kernel lacks sock_diag. These tables can take
	// hundreds of milliseconds to read.
	//nolint:staticcheck // deprecated in favor of netlink, which has just failed
	return inodeInProcfs(from.(*net.TCPAddr).Port, to.(*net.TCPAddr).Port, procfs.FS.NetTCP6, procfs.FS.NetTCP)
}

// inodeInProcfs looks for a socket in the tables of /proc/net. A remotePort of 0 matches any.
func inodeInProcfs[T procfs.NetTCP | procfs.NetUDP](
	localPort, remotePort int, tables ...func(procfs.FS) (T, error),
) uint64 {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	for _, table := range tables {
		sockets, _ := table(fs) // a kernel without IPv6 lacks its tables
		for _, s := range procfs.NetIPSocket(sockets) {
			if int(s.LocalPort) == localPort && (remotePort == 0 || int(s.RemPort) == remotePort) && s.Inode != 0 {
				return s.Inode
			}
		}
	}
	return 0
}
