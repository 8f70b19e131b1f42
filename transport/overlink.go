package transport

import (
	"cmp"
	"net"
)

// maxOverLinkBytes bounds the bytes in flight on a connection of OverLink, as a socket's send buffer
// does. Flow control cannot, because the other end chooses the window and need not be a member.
const maxOverLinkBytes = 8 << 20

// OverLink returns a connection whose writes to conn cross the simulated link to the node with the
// given ID, or 0 if the ID is unknown. It is for traffic between nodes that does not go through the
// transport, such as forwarded requests. Reads are not affected, so both nodes should wrap their end.
//
// The bytes share the link's bandwidth with the transport's own, and follow every change of its
// [Faults]. While there are none, they go straight to conn. The result supports one writer at a
// time. The caller must close it, which closes conn and discards the bytes in flight.
func (t *Transport) OverLink(conn net.Conn, id uint64) net.Conn {
	if id == t.selfID {
		return conn
	}
	// The node may become a peer, or cease to be one, while the connection is open.
	w := newLinkWriter(conn, func() *link { return t.linkTo(id) })
	w.stallsInPartition = true
	w.maxInFlight = maxOverLinkBytes
	return w
}

// linkTo returns the current link to a node.
func (t *Transport) linkTo(id uint64) *link {
	if p := (*t.peers.Load())[id]; p != nil {
		return p.link
	}
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	return cmp.Or(t.namedLinks[id], t.defaultLink)
}
