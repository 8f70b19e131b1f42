package node

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"raftlab/kv"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/memlimit"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/scan"
	"raftlab/transport"
)

// memoryCheckInterval is how often every node, leader or not, checks for memory pressure. It does not
// follow the tick setting, because the speed at which memory fills up does not.
const memoryCheckInterval = 100 * time.Millisecond

// newMemoryGuard returns the node's policy for memory pressure. What costs least goes first: scans
// that nobody seems to continue, the other scans, the log that no follower needs, and the snapshots
// and entries that lagging followers need.
func newMemoryGuard(
	ctx context.Context, store *kv.Store, pager *scan.Pager, r *replica.Replica, peers *transport.Transport,
) *memlimit.Guard {
	// The view of a scan takes no memory of its own until the store changes. So a node that is full, and
	// therefore no longer changes, can still be backed up.
	return memlimit.NewGuard(
		func(int64) bool { return pager.ReleaseIdle(store.State().Revision) },
		func(int64) bool { return pager.ReleaseOutdated(store.State().Revision) },
		func(int64) bool { return r.ReleaseUnneededLog(ctx) },
		func(excess int64) bool {
			abandoned := r.AbandonRecoveries(ctx, excess, store.State().Revision)
			for _, id := range abandoned.Peers {
				peers.ResetPeer(id)
			}
			return abandoned.Released
		},
	)
}

// checkMemory returns an error that wraps memlimit.ErrFull and names the remedy, if the node must
// reject writes for lack of memory.
func (c *capacityMonitor) checkMemory() error {
	err := c.memory.Check()
	switch {
	case err == nil:
		return nil
	case c.replica.HoldsSnapshot(): // it would keep deleted values too
		return fmt.Errorf("%w: a snapshot that is being saved or sent holds some of that memory, "+
			"so retry when it is complete, or raise memory-limit", err)
	}
	return fmt.Errorf("%w: delete keys or raise memory-limit", err)
}

// replicaMemory implements replica.Memory.
type replicaMemory struct{ pager *scan.Pager }

func (replicaMemory) UnderPressure() bool { return memlimit.UnderPressure() }
func (replicaMemory) Available() int64    { return memlimit.Available() }
func (m replicaMemory) ReleaseViews()     { m.pager.ReleaseAll() }

// newLimiter returns the limiter for requests and responses in flight. They get an eighth of the
// memory, which leaves room for the copies that a request has while it is decoded and proposed.
func newLimiter(cfg Config, log *slog.Logger) *inflight.Limiter {
	rejectionLog := rate.Sometimes{Interval: replica.LimitLogInterval}
	window := cfg.clientStreamWindow()
	if window == 0 {
		window = maxEstimatedWindow
	}
	return inflight.New(inflight.Config{
		Limit:          cfg.memoryLimit() / 8,
		StreamWindow:   window,
		MaxRequestSize: int64(cfg.MaxRequestSize),
		WriteBuffer:    cfg.serverWriteBuffer(),
		StreamWorkers:  int64(cfg.StreamWorkers),
		OnReject: func() {
			rejectionLog.Do(func() { log.Warn("rejecting requests", "reason", inflight.ErrOverloaded) })
		},
	})
}

// maxEstimatedWindow is the size in bytes up to which grpc-go grows a window with grpc-window=0.
const maxEstimatedWindow = 16 << 20

// clientStreamWindow returns the flow-control window of a stream on the client port in bytes, or 0
// if gRPC estimates it. A request that waits for memory buffers up to one window, so the window is
// small enough for a few hundred of them to fit into the limit. gRPC ignores one below 64 KiB.
func (c Config) clientStreamWindow() int64 {
	return min(int64(c.GRPCWindow), max(c.memoryLimit()/4096, 64<<10))
}
