package client_test

import (
	"fmt"
	"testing"

	"raftlab/internal/clienttest"
	"raftlab/kv/client"
)

// BenchmarkClient measures the cost of a put against a fake node on the loopback interface.
func BenchmarkClient(b *testing.B) {
	value := make([]byte, 256)
	for _, mode := range []string{"unary", "batched"} {
		for _, clients := range []int{1, 128} {
			b.Run(fmt.Sprintf("calls=%s/clients-per-core=%d", mode, clients), func(b *testing.B) {
				c := newClientWithConfig(b, client.Config{
					Endpoints:       clienttest.Start(b, 1).Addresses(),
					RefreshInterval: -1,
					Unary:           mode == "unary",
				})
				b.ReportAllocs()
				b.SetParallelism(clients)
				b.ResetTimer()
				b.RunParallel(func(pb *testing.PB) {
					for pb.Next() {
						if _, err := c.Put(b.Context(), []byte("key"), value); err != nil {
							b.Error(err)
						}
					}
				})
			})
		}
	}
}
