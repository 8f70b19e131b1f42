package hashicorp

import (
	"cmp"
	"strconv"
	"time"

	"raftlab/bench/target"
)

// design describes the library for the arithmetic of --explain.
func design(settings any) target.Design {
	s := settings.(*Settings)
	raftkv := map[string]string{
		"raft-loop":        "serial", // the leader syncs before it sends, and a follower syncs each append
		"packing":          "entry",
		"failure-detector": "timeout",
		"log-compaction":   "unconditional",
		"append-count":     strconv.Itoa(s.MaxAppendEntries),
		// A proposal may have one entry more, but the leader sends only one append for it.
		"batch-count":       strconv.Itoa(s.MaxAppendEntries),
		"inflight-messages": strconv.Itoa(s.MaxRPCsInFlight),
		"read":              "lease", // see Node.Get
	}
	if s.Transport == "grpc" {
		delete(raftkv, "inflight-messages") // no option changes its 22
		raftkv["chunking"] = "none"
		raftkv["max-message-size"] = s.MaxMessageSize.String()
	}
	if s.ChunkSize > 0 {
		raftkv["chunking"] = "paced"
		raftkv["chunk-size"] = s.ChunkSize.String()
	}
	return target.Design{
		Raftkv:           raftkv,
		RetainedEntries:  s.TrailingLogs,
		SnapshotInterval: s.SnapshotInterval,
		SnapshotEntries:  s.SnapshotThreshold,
		Recovery:         recovery(s),
	}
}

// recovery describes the library for the account of a fault.
func recovery(s *Settings) target.Recovery {
	r := target.Recovery{
		ElectionTimeout:    s.HeartbeatTimeout,
		LeaderLease:        cmp.Or(s.LeaderLeaseTimeout, s.HeartbeatTimeout/2),
		TimeoutSettings:    []string{"HeartbeatTimeout"},
		HeartbeatsSkipDisk: true,
		FixedBackoff:       10 * time.Millisecond << 10, // it begins at 10 ms, and doubles ten times
		RetentionSettings:  []string{"TrailingLogs", "SnapshotThreshold", "SnapshotInterval"},
	}
	// These follow HeartbeatTimeout unless they are set.
	if s.ElectionTimeout > 0 {
		r.TimeoutSettings = append(r.TimeoutSettings, "ElectionTimeout")
	}
	if s.LeaderLeaseTimeout > 0 {
		r.TimeoutSettings = append(r.TimeoutSettings, "LeaderLeaseTimeout")
	}
	return r
}
