package dial

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// errDraining equals the error with which grpc-go ends an RPC that a GOAWAY frame has excluded.
// grpc-go doesn't export it. If its text changes, such RPCs merely have an unknown outcome.
var errDraining = status.Error(codes.Unavailable, "the connection is draining")

// AtMostOnce returns the options for a connection that carries writes. With them, no request is
// sent again that a server may have processed.
//
// Even with grpc.WithDisableRetry, gRPC repeats an RPC that was reset with REFUSED_STREAM. HAProxy
// sends that code if its backend dies before responding, which may be after it has applied the
// request. These options turn off that transparent retry as soon as a message has been sent. A unary
// RPC is still repeated once if it is [Unprocessed], because a proxy such as nginx regularly closes
// its connections in that way.
func AtMostOnce() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithDisableRetry(),
		grpc.WithDefaultCallOptions(grpc.MaxRetryRPCBufferSize(0)),
		grpc.WithChainUnaryInterceptor(repeatUnprocessed),
		NoStreamRetries(),
	}
}

// NoStreamRetries returns the option that turns off transparent retries of a client's open streams.
func NoStreamRetries() grpc.DialOption { return grpc.WithChainStreamInterceptor(commitStream) }

// Unprocessed reports whether the RPC that ended with err and trailers is one that the other end
// has excluded when it closed the connection with GOAWAY. None of its messages was processed. Unlike
// REFUSED_STREAM, GOAWAY is about the proxy's own connection, and not a guess about its backend.
func Unprocessed(err error, trailers metadata.MD) bool {
	// With trailers, the error comes from a server that passes on the error of an RPC of its own.
	return errors.Is(err, errDraining) && len(trailers) == 0
}

// StreamUnprocessed is like [Unprocessed] for a stream. err may also be the caller's own reason to stop
// receiving. gRPC may then still be writing the trailers, so they are not read.
func StreamUnprocessed(err error, stream grpc.ClientStream) bool {
	return errors.Is(err, errDraining) && Unprocessed(err, stream.Trailer())
}

// repeatUnprocessed is the unary interceptor of AtMostOnce.
func repeatUnprocessed(
	ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	options ...grpc.CallOption,
) error {
	var trailers *metadata.MD
	var server *peer.Peer
	for _, option := range options {
		switch option := option.(type) {
		case grpc.TrailerCallOption:
			trailers = option.TrailerAddr
		case grpc.PeerCallOption:
			server = option.PeerAddr
		}
	}
	if trailers == nil {
		trailers = new(metadata.MD)
		options = append(slices.Clip(options), grpc.Trailer(trailers))
	}

	err := invoke(ctx, method, req, resp, conn, options...)
	if !Unprocessed(err, *trailers) {
		return err
	}
	if server != nil {
		*server = peer.Peer{} // so that the caller can tell if the second RPC gets no connection
	}
	return invoke(ctx, method, req, resp, conn, options...)
}

// commitStream is the interceptor of NoStreamRetries. grpc-go checks the size of its retry buffer
// only after it has written a message. In between, a concurrent RecvMsg could still start a retry,
// and SendMsg would then write the message again.
func commitStream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer,
	options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, options...)
	if err == nil && desc.ClientStreams {
		stream.Context() // is documented to disable retries
	}
	return stream, err
}

// NormalizeError changes the code of err to Unavailable if it may be a proxy's report of a dead node,
// and returns any other error unchanged. ctx is the context of the RPC.
//
// Depending on the proxy, such a report has the code Internal, Canceled or Unknown. A node's own
// errors have details. The result says nothing about whether the request was applied.
func NormalizeError(ctx context.Context, err error) error {
	st, isStatus := status.FromError(err)
	code := st.Code()
	isProxyCode := code == codes.Internal || code == codes.Canceled || code == codes.Unknown
	if !isStatus || !isProxyCode || len(st.Details()) > 0 || ctx.Err() != nil {
		return err
	}
	return status.Errorf(codes.Unavailable, "the RPC ended with code %s: %s", code, st.Message())
}
