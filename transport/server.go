package transport

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	transportv1 "raftlab/proto/raftlab/transport/v1"
	"raftlab/transport/auth"
)

const (
	// minPingInterval is the server's keepalive policy. With gRPC's default of five minutes, it would answer
	// the pings of a peer with too_many_pings.
	minPingInterval = keepaliveTime / 2
	// serverKeepaliveTime is how long a connection may be silent before the server pings it.
	serverKeepaliveTime = 2 * keepaliveTime
)

// ServerOptions returns all options that the server of the peer port needs: its receive limit,
// keepalive policy, flow-control windows, buffers, codec, decompressor and, with
// [Config.TLS] or [Config.Certificate], credentials that require a client certificate. The caller owns the slice.
//
// The server may have other services with protobuf messages, to which these options then apply too.
// Don't add a lower receive limit or a stricter keepalive policy.
func (t *Transport) ServerOptions() []grpc.ServerOption {
	options := []grpc.ServerOption{
		grpc.MaxRecvMsgSize(t.cfg.MaxMessageSize),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPingInterval, PermitWithoutStream: true}),
		grpc.ForceServerCodecV2(t.codec), // whichever codec the peer names
		experimental.BufferPool(t.codec.pool()),
	}
	if t.tls != nil {
		options = append(options, grpc.Creds(auth.ServerCredentials(t.tls.server, t.log)))
	}
	if t.cfg.sendsPings() {
		options = append(options, grpc.KeepaliveParams(keepalive.ServerParameters{Time: serverKeepaliveTime}))
	}
	if window := int32(t.cfg.GRPCWindow); window > 0 {
		options = append(options, grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(window))
	}
	if t.cfg.GRPCWriteBuffer > 0 {
		options = append(options, grpc.WriteBufferSize(t.cfg.GRPCWriteBuffer))
	}
	if c := compressors[t.cfg.Compression]; c != nil && encoding.GetCompressor(c.name) == nil {
		decompressor := legacyDecompressor{compressor: c, limit: int64(t.cfg.MaxMessageSize)}
		options = append(options, grpc.RPCDecompressor(decompressor)) //nolint:staticcheck // see compressionOption
	}
	return options
}

// Register adds the RaftTransport service to the peer port's server, which must have been created
// with [Transport.ServerOptions].
func (t *Transport) Register(r grpc.ServiceRegistrar) {
	desc := transportv1.RaftTransport_ServiceDesc
	desc.Methods = slices.Clone(desc.Methods)
	for i := range desc.Methods {
		if desc.Methods[i].MethodName == "Send" {
			desc.Methods[i].Handler = sendHandler
		}
	}
	r.RegisterService(&desc, service{Transport: t})
}

// service implements the RaftTransport service. It keeps the RPC methods out of Transport's API.
type service struct {
	transportv1.UnsafeRaftTransportServer
	*Transport
}

// Send is never called, because Register replaces its generated handler with sendHandler.
func (s service) Send(context.Context, *transportv1.Frame) (*transportv1.FrameAck, error) {
	return nil, status.Error(codes.Unimplemented, "Register replaces this handler")
}

var errStopping = status.Error(codes.Unavailable, "node is stopping")

// serveStream runs handle on its own goroutine, and returns when handle returns, ctx is canceled or
// the transport is closed. Returning from the RPC then unblocks any receive that handle waits in.
func (t *Transport) serveStream(ctx context.Context, handle func() error) error {
	if !t.tryAddGoroutine() {
		return errStopping
	}
	result := make(chan error, 1)
	go func() {
		defer t.wg.Done()
		result <- handle()
	}()

	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-t.ctx.Done():
		return errStopping
	}
}

// reject logs why a request from the given node is rejected, and returns err.
func (t *Transport) reject(from uint64, err error) error {
	t.logLimiter.Do(func() {
		t.log.Warn("rejected a request from a peer", "from", from, "error", status.Convert(err).Message())
	})
	return err
}

// invalidf returns an InvalidArgument status error.
func invalidf(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

// deniedf returns a PermissionDenied status error.
func deniedf(format string, args ...any) error {
	return status.Errorf(codes.PermissionDenied, format, args...)
}
