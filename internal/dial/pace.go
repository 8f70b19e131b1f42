package dial

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"raftlab/internal/timer"
)

const (
	// maxImmediateAttempts lets an RPC that has raced with the end of a connection move to the next at once.
	maxImmediateAttempts = 2
	// attemptPause is the time before each further attempt.
	attemptPause = time.Millisecond
)

// paceAttempts returns the options that put a pause between the attempts of one RPC.
//
// The transparent retries of grpc-go have no backoff, and grpc.WithDisableRetry does not affect them, so they
// can occupy a core or stop a virtual clock. Per-RPC credentials are the only hook that runs for each attempt
// without also running for each message, as a stats handler does.
func paceAttempts() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithPerRPCCredentials(attemptPacer{}),
		grpc.WithChainUnaryInterceptor(func(
			ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
			options ...grpc.CallOption,
		) error {
			return invoke(&rpcContext{Context: ctx}, method, req, resp, conn, options...)
		}),
		grpc.WithChainStreamInterceptor(func(
			ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer,
			options ...grpc.CallOption,
		) (grpc.ClientStream, error) {
			return open(&rpcContext{Context: ctx}, desc, conn, method, options...)
		}),
	}
}

// rpcContext counts the attempts of one RPC. It is its own value for attemptPacer, which saves an allocation.
type rpcContext struct {
	context.Context

	attempts atomic.Int32
}

// Value implements context.Context.
func (c *rpcContext) Value(key any) any {
	if key == (attemptPacer{}) {
		return c
	}
	return c.Context.Value(key)
}

// attemptPacer implements credentials.PerRPCCredentials, and adds no metadata.
type attemptPacer struct{}

func (attemptPacer) RequireTransportSecurity() bool { return false }

func (p attemptPacer) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	if rpc, ok := ctx.Value(p).(*rpcContext); ok && rpc.attempts.Add(1) > maxImmediateAttempts {
		_ = timer.Sleep(ctx, attemptPause) // gRPC reports a canceled context with the right code
	}
	return nil, nil //nolint:nilnil // there is no metadata
}
