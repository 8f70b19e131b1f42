package etcdraft

import (
	"cmp"
	"strconv"

	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// design describes the service for the arithmetic of --explain. If your copy has another loop, change this with it.
func design(settings any) target.Design {
	s := settings.(*Settings)
	d := target.Design{
		Raftkv: map[string]string{
			"raft-loop":         "async",
			"batching":          "none",
			"packing":           "entry",
			"failure-detector":  "timeout",
			"log-compaction":    "unconditional",
			"inflight-messages": strconv.Itoa(s.MaxInflightMsgs),
			"chunking":          s.Chunking,
			"peer-transport":    s.PeerTransport,
			"compression":       s.Compression,
			"lanes":             s.Lanes,
			"grpc-window":       s.GRPCWindow.String(),
		},
		RetainedEntries: s.CatchUpEntries,
		SnapshotEntries: s.SnapshotCount,
		Recovery: target.Recovery{
			ElectionTimeout:   s.electionTimeout(),
			TimeoutSettings:   []string{"ElectionTick"},
			RetentionSettings: []string{"snapshot-catchup-entries", "snapshot-count"},
		},
	}
	appendSize := setting.Size(s.appendSize())
	for name, size := range map[string]setting.Size{
		"append-size":      appendSize,
		"inflight-bytes":   s.MaxInflightBytes,
		"max-message-size": s.MaxMessageSize,
		"max-request-size": s.MaxRequestSize,
		"chunk-size":       setting.Size(s.transportConfig().ChunkSize),
	} {
		if size > 0 {
			d.Raftkv[name] = size.String()
		}
	}
	if s.InflightReadRounds > 0 {
		d.Raftkv["inflight-read-rounds"] = strconv.Itoa(s.InflightReadRounds)
	}
	if s.AsyncStorageWrites {
		d.Recovery.DiskGrace = s.electionTimeout() // see waitForStalledDisk
	} else { // each Ready waits for an fsync, and holds only so many committed entries
		d.Raftkv["raft-loop"] = "blocking"
		d.ApplySize = cmp.Or(s.MaxCommittedSizePerReady, appendSize)
		d.ApplySetting = "MaxCommittedSizePerReady"
	}
	return d
}
