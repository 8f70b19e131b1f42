package builtin

import (
	"context"
	"crypto/tls"
	"slices"
	"sync"
	"time"

	"raftlab/bench/internal/driver"
	"raftlab/internal/h2"
)

// lowestStreamLimit returns the lowest number of concurrent streams per connection that one of the
// endpoints allows, or 0 if none responds. grpc-go does not reveal that limit, so it takes
// connections of its own.
func lowestStreamLimit(cfg driver.ClientConfig) int {
	const timeout = 3 * time.Second
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	limits := make([]int, len(cfg.Endpoints))
	var wg sync.WaitGroup
	for i, address := range cfg.Endpoints {
		wg.Go(func() {
			c := h2.NewClient(address, clientTLSConfig(&cfg))
			defer c.Close()                   //nolint:errcheck // it always returns nil
			limits[i], _ = c.StreamLimit(ctx) // the load reports a node that is down
		})
	}
	wg.Wait()
	if limits = slices.DeleteFunc(limits, func(limit int) bool { return limit == 0 }); len(limits) == 0 {
		return 0
	}
	return slices.Min(limits)
}

// clientTLSConfig returns the configuration for connections to any node, which is nil for plaintext.
func clientTLSConfig(c *driver.ClientConfig) *tls.Config {
	if c.Certificate == nil {
		return nil
	}
	return c.Certificate.ClientTLSConfig(0)
}
