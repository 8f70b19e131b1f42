package service

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"

	"raftlab/bench/internal/driver/grpcpool"
	"raftlab/bench/target"
	"raftlab/internal/bufpool"
)

// grpcClient makes unary RPCs to one node. It is safe for concurrent use.
type grpcClient struct {
	conns    *grpcpool.Pool
	err      error // why conns is nil
	metadata metadata.MD
}

func (n *nodes) newGRPCClient(e endpoint, headers encodedHeaders) *grpcClient {
	c := &grpcClient{metadata: headers.grpc.Copy()}
	options := []grpc.DialOption{
		grpc.WithAuthority(headers.host),
		grpc.WithUserAgent(cmp.Or(headers.userAgent, "raftlab")),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return dialAddress(ctx, address, nil)
		}),
	}
	if e.tls != nil {
		options = append(options, grpc.WithTransportCredentials(newTLSCredentials(e.tls, e.address)))
	}
	options = append(options, n.service.decompressionOptions(c.metadata)...)
	c.conns, c.err = grpcpool.New(e.address, n.connection.Conns, options...)
	return c
}

func (c *grpcClient) invoke(ctx context.Context, method string, req, resp any, options ...grpc.CallOption) error {
	if c.err != nil {
		return target.Permanent(c.err)
	}
	if len(c.metadata) > 0 {
		ctx = metadata.NewOutgoingContext(ctx, c.metadata)
	}
	return c.conns.Next().Invoke(ctx, method, req, resp, options...)
}

func (c *grpcClient) close() {
	if c.err == nil {
		_ = c.conns.Close() // it fails only if it is called twice
	}
}

// tlsCredentials expects serverName in the server's certificate. grpc-go would expect the authority,
// but as with curl, the header Host must have no effect on TLS.
type tlsCredentials struct {
	credentials.TransportCredentials

	serverName string
}

func newTLSCredentials(config *tls.Config, address string) tlsCredentials {
	serverName := cmp.Or(config.ServerName, address)
	config = config.Clone()
	config.ServerName = "" // grpc-go rejects a name that differs from the authority
	return tlsCredentials{TransportCredentials: credentials.NewTLS(config), serverName: serverName}
}

// ClientHandshake implements credentials.TransportCredentials.
func (c tlsCredentials) ClientHandshake(
	ctx context.Context, _ string, conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	return c.TransportCredentials.ClientHandshake(ctx, c.serverName, conn)
}

// Clone implements credentials.TransportCredentials.
func (c tlsCredentials) Clone() credentials.TransportCredentials {
	return tlsCredentials{TransportCredentials: c.TransportCredentials.Clone(), serverName: c.serverName}
}

// grpcExchange is both the request and the response of a call with exchangeCodec.
type grpcExchange struct {
	request   template
	arguments arguments
	response  mem.Buffer // the caller must free it unless it is nil
}

// exchangeCodec fills in a request's template, and leaves the response encoded.
type exchangeCodec struct{}

var withExchangeCodec = grpc.ForceCodecV2(exchangeCodec{})

// Name implements encoding.CodecV2. Without a name, the content type is plain application/grpc, as
// with generated code.
func (exchangeCodec) Name() string { return "" }

// Marshal implements encoding.CodecV2. It copies even a large value, because grpc-go may still be
// sending the request after a failed call has returned.
func (exchangeCodec) Marshal(v any) (mem.BufferSlice, error) {
	e := v.(*grpcExchange)
	size := e.request.size(&e.arguments)
	if mem.IsBelowBufferPoolingThreshold(size) {
		return mem.BufferSlice{mem.SliceBuffer(e.request.append(make([]byte, 0, size), &e.arguments))}, nil
	}
	buffer := bufpool.Shared.Get(size)
	*buffer = e.request.append((*buffer)[:0], &e.arguments)
	return mem.BufferSlice{mem.NewBuffer(buffer, bufpool.Shared)}, nil
}

// Unmarshal implements encoding.CodecV2.
func (exchangeCodec) Unmarshal(data mem.BufferSlice, v any) error {
	v.(*grpcExchange).response = data.MaterializeToBuffer(bufpool.Shared)
	return nil
}
