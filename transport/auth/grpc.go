package auth

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// DialOption returns the gRPC option for connections to the node with the given ID, or to any node
// if the ID is zero. If c is nil, the connections are plaintext.
func (c *Certificate) DialOption(nodeID uint64) grpc.DialOption {
	if c == nil {
		return grpc.WithTransportCredentials(insecure.NewCredentials())
	}
	return grpc.WithTransportCredentials(ClientCredentials(c.ClientTLSConfig(nodeID)))
}

// AnonymousDialOption is like [Certificate.DialOption], but the connections present no client
// certificate. They still verify the node's certificate.
func (c *Certificate) AnonymousDialOption(nodeID uint64) grpc.DialOption {
	if c == nil {
		return c.DialOption(nodeID)
	}
	config := c.ClientTLSConfig(nodeID)
	config.GetClientCertificate = nil
	return grpc.WithTransportCredentials(ClientCredentials(config))
}

// ClientCredentials returns gRPC's credentials for config, except that a failed connection says why the server
// has rejected the client's certificate.
func ClientCredentials(config *tls.Config) credentials.TransportCredentials {
	return clientCredentials{credentials.NewTLS(config)}
}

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

// ServerCredentials returns the credentials for a gRPC server that accepts the same clients as
// [Certificate.ServerTLSConfig]. If c is nil, they are plaintext.
func (c *Certificate) ServerCredentials(
	allowAnonymous bool, authorize func(Identity) error,
) credentials.TransportCredentials {
	if c == nil {
		return insecure.NewCredentials()
	}
	return ServerCredentials(c.ServerTLSConfig(allowAnonymous, authorize), c.log)
}

// ServerCredentials returns gRPC's credentials for config, which also log at most one failed handshake every ten
// seconds.
func ServerCredentials(config *tls.Config, log *slog.Logger) credentials.TransportCredentials {
	return serverCredentials{TransportCredentials: credentials.NewTLS(config), failures: newHandshakeLog(log)}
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
