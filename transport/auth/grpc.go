package auth

import (
	"context"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// DialOption returns the gRPC option for connections to the node with the given ID, or to any node
// if the ID is zero. If c is nil, the connections are plaintext.
func (c *Certificate) DialOption(nodeID uint64) grpc.DialOption {
	return grpc.WithTransportCredentials(c.ClientCredentials(nodeID))
}

// AnonymousDialOption is like [Certificate.DialOption], but the connections present no client
// certificate. They still verify the node's certificate.
func (c *Certificate) AnonymousDialOption(nodeID uint64) grpc.DialOption {
	if c == nil {
		return c.DialOption(nodeID)
	}
	config := c.ClientTLSConfig(nodeID)
	config.GetClientCertificate = nil
	return grpc.WithTransportCredentials(clientCredentials{credentials.NewTLS(config)})
}

// ClientCredentials returns the credentials that [Certificate.DialOption] uses.
func (c *Certificate) ClientCredentials(nodeID uint64) credentials.TransportCredentials {
	if c == nil {
		return insecure.NewCredentials()
	}
	return clientCredentials{credentials.NewTLS(c.ClientTLSConfig(nodeID))}
}

// clientCredentials are TLS credentials that preserve the reason why a server rejects the client.
type clientCredentials struct {
	credentials.TransportCredentials
}

// ClientHandshake implements credentials.TransportCredentials.
func (c clientCredentials) ClientHandshake(
	ctx context.Context, authority string, rawConn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, rawConn)
	if err != nil {
		return nil, nil, err
	}
	return &alertPreservingConn{Conn: conn}, info, nil
}

// Clone implements credentials.TransportCredentials.
func (c clientCredentials) Clone() credentials.TransportCredentials { return c }

// alertPreservingConn ignores write errors until the first bytes from the server have been read.
//
// In TLS 1.3 the server verifies the client's certificate after the client has finished its side of
// the handshake, and reports a rejection in an alert. If a write failed first, gRPC would report a
// broken pipe and never read the alert.
type alertPreservingConn struct {
	net.Conn

	hasRead atomic.Bool
}

func (c *alertPreservingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && !c.hasRead.Load() {
		c.hasRead.Store(true)
	}
	return n, err
}

func (c *alertPreservingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil && !c.hasRead.Load() {
		return len(p), nil
	}
	return n, err
}

// ServerOptions returns the options that make a gRPC server use [Certificate.ServerCredentials]. If
// c is nil, it returns no options, and the server is plaintext.
func (c *Certificate) ServerOptions(allowAnonymous bool, authorize func(Identity) error) []grpc.ServerOption {
	if c == nil {
		return nil
	}
	return []grpc.ServerOption{grpc.Creds(c.ServerCredentials(allowAnonymous, authorize))}
}

// ServerCredentials returns the credentials for a gRPC server. They accept the same clients as
// [Certificate.ServerTLSConfig], and log at most one failed handshake every ten seconds. If c is
// nil, they are plaintext.
func (c *Certificate) ServerCredentials(
	allowAnonymous bool, authorize func(Identity) error,
) credentials.TransportCredentials {
	if c == nil {
		return insecure.NewCredentials()
	}
	return serverCredentials{
		TransportCredentials: credentials.NewTLS(c.ServerTLSConfig(allowAnonymous, authorize)),
		failures:             c.handshakeLog,
	}
}

// serverCredentials are TLS credentials that log failed handshakes.
type serverCredentials struct {
	credentials.TransportCredentials

	failures *handshakeLog
}

// ServerHandshake implements credentials.TransportCredentials.
func (c serverCredentials) ServerHandshake(rawConn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ServerHandshake(rawConn)
	if err != nil {
		c.failures.record(rawConn.RemoteAddr().String() + ": " + err.Error())
	}
	return conn, info, err
}

// Clone implements credentials.TransportCredentials.
func (c serverCredentials) Clone() credentials.TransportCredentials { return c }
