package h2

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// BenchmarkCall measures small inline calls with a deadline, client and server together.
func BenchmarkCall(b *testing.B) {
	for _, kind := range []string{"h2", "grpc-go"} {
		for _, clients := range []int{1, 64} {
			b.Run(fmt.Sprintf("client=%s/clients=%d", kind, clients), func(b *testing.B) {
				address, _ := serve(b, &echo{})
				var conn grpc.ClientConnInterface = dial(b, address)
				if kind == "h2" {
					client := NewClient(address, nil)
					defer client.Close() //nolint:errcheck // always nil
					conn = client
				}
				ctx, cancel := context.WithTimeout(b.Context(), time.Hour)
				defer cancel()
				var left atomic.Int64
				left.Store(int64(b.N))
				b.ReportAllocs()
				b.ResetTimer()
				var callers sync.WaitGroup
				for range clients {
					callers.Go(func() {
						req := wrapperspb.Bytes(make([]byte, 256))
						resp := new(wrapperspb.BytesValue)
						for left.Add(-1) >= 0 {
							if err := conn.Invoke(ctx, method, req, resp); err != nil {
								b.Error(err)
								return
							}
						}
					})
				}
				callers.Wait()
			})
		}
	}
}
