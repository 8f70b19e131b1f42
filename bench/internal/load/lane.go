package load

import (
	"sync/atomic"
	"time"
)

// maxQueueDelay limits the queue that added clients may build up inside the target.
const maxQueueDelay = time.Second

// growth decides when an open loop adds a client: whenever its last free client begins to send, so
// that the next operation finds one. Its times count from the start of the load. It is safe for
// concurrent use.
type growth struct {
	limit   int64 // Config.MaxClients, or 0 in a closed loop
	clients atomic.Int64
	free    atomic.Int64 // the clients that have no operation in flight
	// start starts the client with the given number in the background.
	start func(client int)

	acknowledged  atomic.Int64
	firstResponse atomic.Int64 // the time of the first acknowledgment, or 0
}

func (g *growth) init(cfg *Config, start func(client int)) {
	if cfg.isOpenLoop() {
		g.limit = int64(cfg.MaxClients)
	}
	g.clients.Store(int64(cfg.Clients))
	g.free.Store(int64(cfg.Clients))
	g.start = start
}

// beginOperation notes that a client is no longer free, and adds one if it was the last.
func (g *growth) beginOperation(now time.Duration) {
	if g.limit == 0 || g.free.Add(-1) > 0 {
		return
	}
	for n := g.clients.Load(); n < g.limit && !g.isSaturated(n, now); n = g.clients.Load() {
		if g.clients.CompareAndSwap(n, n+1) {
			g.free.Add(1)
			g.start(int(n))
			return
		}
	}
}

// isSaturated reports whether the operations of so many clients would queue in the target for more
// than maxQueueDelay, by Little's law and the throughput so far. More clients would then only move
// the backlog into the target, where the load can drop it neither after the warm-up nor after the
// window.
func (g *growth) isSaturated(clients int64, now time.Duration) bool {
	unloadedLatency := time.Duration(g.firstResponse.Load())
	if unloadedLatency == 0 {
		return false
	}
	timePerOperation := (now - unloadedLatency) / time.Duration(max(1, g.acknowledged.Load()))
	return time.Duration(clients)*timePerOperation > unloadedLatency+maxQueueDelay
}

// endOperation notes that a client is free again, because its operation has ended with err.
func (g *growth) endOperation(now time.Duration, err error) {
	if g.limit == 0 {
		return
	}
	g.free.Add(1)
	if err == nil && g.acknowledged.Add(1) == 1 {
		g.firstResponse.Store(int64(now))
	}
}
