//go:build slowdown

package node

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// slowdownShare is how much longer operations of this build take. `make detect-slowdown` checks that
// the lab detects it. -ldflags "-X raftlab/kv/node.slowdownShare=0.1" sets another share.
var slowdownShare = "0.03"

// slowdownMost limits a delay; more means that the client paused.
const slowdownMost = 5 * time.Millisecond

// slowdown delays answers of unary calls. A client in a closed loop sends its next call after the
// answer, so an operation takes the time between two answers. The delay is a busy loop, because
// timers are not precise enough. With several clients the slowdown is smaller.
func slowdown() []grpc.ServerOption {
	share, err := strconv.ParseFloat(slowdownShare, 64)
	if err != nil {
		panic("slowdownShare: " + err.Error())
	}
	startTime := time.Now()
	var responded atomic.Int64 // when the last answer left, since began
	return []grpc.ServerOption{grpc.UnaryInterceptor(
		func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			resp, err := handler(ctx, req)
			now := time.Since(startTime)
			delay := min(time.Duration(share*float64(now-time.Duration(responded.Load()))), slowdownMost)
			for time.Since(startTime) < now+delay {
			}
			responded.Store(int64(now + delay))
			return resp, err
		})}
}
