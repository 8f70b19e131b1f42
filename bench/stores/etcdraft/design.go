package etcdraft

import (
	"cmp"

	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// design describes the service for the arithmetic of --explain. If your copy has another loop, change this with it.
func design(settings any) target.Design {
	s := settings.(*Settings)
	d := target.Design{
		Loop:     target.LoopAsync,
		Batching: target.BatchingNone,

		AppendSize:         setting.Size(s.appendSize()),
		MergesAppends:      s.MergeAppends,
		InflightMessages:   s.MaxInflightMsgs,
		InflightBytes:      s.MaxInflightBytes,
		InflightReadRounds: s.InflightReadRounds,

		MaxRequestSize: s.MaxRequestSize,
		MaxMessageSize: s.MaxMessageSize,
		Chunking:       s.Chunking,
		ChunkSize:      setting.Size(s.transportConfig().ChunkSize),
		PeerTransport:  s.PeerTransport,
		Compression:    s.Compression,
		Lanes:          s.Lanes,
		GRPCWindow:     s.GRPCWindow,

		RetainedEntries: s.CatchUpEntries,
		SnapshotEntries: s.SnapshotCount,
		Recovery: target.Recovery{
			ElectionTimeout:   s.electionTimeout(),
			Tick:              s.Tick,
			TimeoutSettings:   []string{"ElectionTick"},
			RetentionSettings: []string{"snapshot-catchup-entries", "snapshot-count"},
		},
	}
	if !s.AsyncStorageWrites { // each Ready waits for an fsync, and holds only so many committed entries
		d.Loop = target.LoopBlocking
		d.ApplySize = cmp.Or(s.MaxCommittedSizePerReady, d.AppendSize)
		d.ApplySetting = "MaxCommittedSizePerReady"
	}
	if s.Behavior == behaviorEtcd {
		d.ApplySize = 0 // the next Ready comes before the clients write again, and so needs no fsync
		d.SnapshotEntries = 0
		d.DatabaseInterval = commitInterval
		d.Recovery.RetentionSettings = []string{"snapshot-catchup-entries"}
	}
	return d
}
