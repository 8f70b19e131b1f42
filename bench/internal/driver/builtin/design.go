package builtin

import (
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/target"
	"raftlab/kv/node"
)

// design implements driver.Driver.Design. Each node has its own, because settings can differ between nodes.
func design(c *cluster.Config, _ any, id uint64) target.Design {
	cfg := c.NodeConfig(id).Effective()
	loop := target.Loop(cfg.RaftLoop)
	return target.Design{
		Loop:       loop,
		SkipsFsync: cfg.Sync == node.SyncNever,

		Batching:     target.Batching(cfg.Batching),
		Linger:       cfg.Linger,
		BatchCount:   cfg.BatchCount,
		BatchSize:    cfg.BatchSize,
		PacksEntries: cfg.Packing == node.PackingPacked,

		AppendCount:        cfg.AppendCount,
		AppendSize:         cfg.AppendSize,
		MergesAppends:      cfg.MergeAppends,
		InflightMessages:   cfg.InflightMessages,
		InflightBytes:      cfg.InflightBytes,
		InflightReadRounds: cfg.InflightReadRounds,

		MaxRequestSize:      cfg.MaxRequestSize,
		MaxMessageSize:      cfg.MaxMessageSize,
		RejectsLargeEntries: true,
		Chunking:            cfg.Chunking,
		PeerTransport:       cfg.PeerTransport,
		Compression:         cfg.Compression,
		Lanes:               cfg.Lanes,
		ChunkSize:           cfg.ChunkSize,
		GRPCWindow:          cfg.GRPCWindow,

		RetainedEntries: cfg.LogRetentionEntries,
		RetainedSize:    cfg.LogRetention,
		SnapshotSize:    cfg.SnapshotThresholdSize,
		SnapshotStep:    node.SnapshotStep,
		SnapshotRate:    cfg.SnapshotRate,
		MemoryLimit:     cfg.MemoryLimit,

		Recovery: target.Recovery{
			ElectionTimeout:   cfg.Tick * time.Duration(cfg.ElectionTicks),
			Tick:              cfg.Tick,
			TimeoutSettings:   []string{param.ElectionTicks.Name},
			RetentionSettings: []string{param.LogRetention.Name, "log-compaction", param.SnapshotRate.Name},
		},
	}
}
