package transport

import (
	"cmp"
	"net"

	"raftlab/internal/shaper"
)

// maxOverLinkBytes bounds the bytes in flight on a connection of OverLink, as a socket's send buffer
// does. Flow control cannot, because the other end chooses the window and need not be a member.
const maxOverLinkBytes = 8 << 20

// OverLink returns a connection whose writes to conn cross the emulated link to the node with the
// given ID, or 0 if the ID is unknown. It is for traffic between nodes that does not go through the
// transport, such as forwarded requests. Reads are not affected, so both nodes should wrap their end.
//
// The bytes share the interface and the link with the transport's own, and follow every change of
// the link's [Faults]. While nothing holds them up, they go straight to conn. The caller must close
// the result, which closes conn once the bytes in flight have arrived. [Transport.Close] then discards
// them instead, as the exit of a process would.
func (t *Transport) OverLink(conn net.Conn, id uint64) net.Conn {
	if id == t.selfID {
		return conn
	}
	// The node may become a peer, or cease to be one, while the connection is open.
	return shaper.NewConn(conn, shaper.Route{
		NIC:         t.nic,
		Link:        func() *shaper.Shaper { return t.linkTo(id).shaper() },
		MaxInFlight: maxOverLinkBytes,
		Process:     t.ctx,
	})
}

// OverNIC is like [Transport.OverLink] for a connection that crosses no link, such as that of a
// client. Its writes only share [Config.NICBandwidth]. If synchronous is true, each of them waits until
// it has reached conn, so that closing the transport discards nothing.
func (t *Transport) OverNIC(conn net.Conn, synchronous bool) net.Conn {
	return shaper.NewConn(conn, shaper.Route{
		NIC:         t.nic,
		Synchronous: synchronous,
		MaxInFlight: maxOverLinkBytes,
		Process:     t.ctx,
	})
}

// ReleaseNIC lifts [Config.NICBandwidth] for good. Call it before stopping the servers that use the
// interface, so that their last responses are not left in its queue.
func (t *Transport) ReleaseNIC() { t.nic.Retire(shaper.New(0, 0, 0, nil)) }

// linkTo returns the current link to a node.
func (t *Transport) linkTo(id uint64) *link {
	if p := (*t.peers.Load())[id]; p != nil {
		return p.link
	}
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	return cmp.Or(t.namedLinks[id], t.defaultLink)
}
