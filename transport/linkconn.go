package transport

import (
	"context"
	"net"

	"google.golang.org/grpc/credentials"

	"raftlab/internal/shaper"
)

// linkCredentials routes connections over a link and has liveness watch them. This happens in the
// handshake rather than in the dialer, because gRPC sets TCP_USER_TIMEOUT in between, and only on
// an unwrapped *net.TCPConn. It also lets liveness replace that timeout with its own.
type linkCredentials struct {
	credentials.TransportCredentials

	to *remoteNode
}

// ClientHandshake implements credentials.TransportCredentials.
func (c linkCredentials) ClientHandshake(
	ctx context.Context, authority string, conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	c.to.liveness.Watch(conn)
	conn = newLinkConn(c.to.ctx, conn, c.to.nic, c.to.link)
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, conn)
	if err != nil {
		return nil, nil, err
	}
	return newWindowConn(conn, &c.to.counters.Counters, c.to.writeBuffer()), info, nil
}

// Clone implements credentials.TransportCredentials.
func (c linkCredentials) Clone() credentials.TransportCredentials {
	c.TransportCredentials = c.TransportCredentials.Clone()
	return c
}

// newLinkConn puts a connection to a peer port on a link. That port does not delay its
// acknowledgments, so this end does.
func newLinkConn(process context.Context, conn net.Conn, nic *shaper.Shaper, l *link) net.Conn {
	return shaper.NewConn(conn, shaper.Route{NIC: nic, Link: l.shaper, DelaysReads: true, Process: process})
}
