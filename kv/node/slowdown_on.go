//go:build slowdown

package node

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// slowdownFraction is the relative latency that this build adds to each operation, as a known
// regression for `make detect-slowdown` to find. To change it, build with
// -ldflags "-X raftlab/kv/node.slowdownFraction=0.1".
var slowdownFraction = "0.03"

// maxSlowdownDelay caps each delay. A longer one would only mean that the client has paused.
const maxSlowdownDelay = 5 * time.Millisecond

// slowdownOptions returns an interceptor that delays the responses to unary RPCs. A closed-loop
// client sends its next request when it gets a response, so its latency is the time between two
// responses. With several clients the slowdown is smaller than slowdownFraction.
func slowdownOptions() []grpc.ServerOption {
	fraction, err := strconv.ParseFloat(slowdownFraction, 64)
	if err != nil {
		panic("slowdownFraction: " + err.Error())
	}
	start := time.Now()
	var lastResponse atomic.Int64 // in nanoseconds since start

	interceptor := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		resp, err := handler(ctx, req)
		now := time.Since(start)
		latency := now - time.Duration(lastResponse.Load())
		delay := min(time.Duration(fraction*float64(latency)), maxSlowdownDelay)
		for time.Since(start) < now+delay {
			// Busy-wait, because timers aren't precise enough.
		}
		lastResponse.Store(int64(now + delay))
		return resp, err
	}
	return []grpc.ServerOption{grpc.UnaryInterceptor(interceptor)}
}
