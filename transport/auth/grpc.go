package auth

import (
	"context"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// DialOption returns the option of gRPC connections to a node; 0 is any node.
func (c *Certificate) DialOption(node uint64) grpc.DialOption {
	return grpc.WithTransportCredentials(c.ClientCredentials(node))
}

// AnonymousDialOption is like Dial, but the connections present no certificate. They still verify the node's.
func (c *Certificate) AnonymousDialOption(node uint64) grpc.DialOption {
	if c == nil {
		return c.DialOption(node)
	}
	config := c.ClientTLSConfig(node)
	config.GetClientCertificate = nil
	return grpc.WithTransportCredentials(clientCredentials{credentials.NewTLS(config)})
}

// ClientCredentials returns those of gRPC connections to a node.
func (c *Certificate) ClientCredentials(node uint64) credentials.TransportCredentials {
	if c == nil {
		return insecure.NewCredentials()
	}
	return clientCredentials{credentials.NewTLS(c.ClientTLSConfig(node))}
}

type clientCredentials struct {
	credentials.TransportCredentials
}

// ClientHandshake implements credentials.TransportCredentials.
func (c clientCredentials) ClientHandshake(
	ctx context.Context, authority string, conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	secure, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, conn)
	if err != nil {
		return nil, nil, err
	}
	return &greeted{Conn: secure}, info, nil
}

// greeted is a connection on which gRPC waits for the server's first words. A server of TLS
// 1.3 judges the client after the client's handshake, and the reason is in an alert. gRPC
// would miss it if a write failed before, so writes don't fail until the server was heard.
type greeted struct {
	net.Conn

	heard atomic.Bool
}

func (c *greeted) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && !c.heard.Load() {
		c.heard.Store(true)
	}
	return n, err
}

func (c *greeted) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil && !c.heard.Load() {
		return len(p), nil
	}
	return n, err
}

// Clone implements credentials.TransportCredentials.
func (c clientCredentials) Clone() credentials.TransportCredentials { return c }

// ServerOptions returns the option of a gRPC port, which lets in whom Server's config does. It
// returns no option for plain text.
func (c *Certificate) ServerOptions(anonymous bool, admit func(Identity) error) []grpc.ServerOption {
	if c == nil {
		return nil
	}
	return []grpc.ServerOption{grpc.Creds(c.ServerCredentials(anonymous, admit))}
}

// ServerCredentials returns the credentials of a gRPC port.
func (c *Certificate) ServerCredentials(anonymous bool, admit func(Identity) error) credentials.TransportCredentials {
	if c == nil {
		return insecure.NewCredentials()
	}
	return serverCredentials{credentials.NewTLS(c.ServerTLSConfig(anonymous, admit)), c.refusals}
}

// serverCredentials log failed handshakes.
type serverCredentials struct {
	credentials.TransportCredentials

	refusals *refusals
}

// ServerHandshake implements credentials.TransportCredentials.
func (c serverCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		c.refusals.record(raw.RemoteAddr().String() + ": " + err.Error())
	}
	return conn, info, err
}

// Clone implements credentials.TransportCredentials.
func (c serverCredentials) Clone() credentials.TransportCredentials { return c }
