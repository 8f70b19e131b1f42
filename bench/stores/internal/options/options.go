// Package options defines the settings of the Raft libraries, which raftbench-stores varies and
// raftnode applies. The usage tag of each field documents it.
package options

import (
	"time"

	"raftlab/kv/setting"
)

// Hashicorp holds the settings of hashicorp/raft, under the names that the library uses.
type Hashicorp struct {
	MaxAppendEntries  int           `setting:"max-append-entries" default:"64" min:"1" max:"1024" usage:"maximum number of entries per AppendEntries RPC; also limits the writes that share an fsync" source:"raft.Config.MaxAppendEntries"`
	MaxRPCsInFlight   int           `setting:"max-rpcs-in-flight" default:"2" min:"1" max:"1024" usage:"maximum number of RPCs in flight to a follower; 1 disables pipelining" source:"raft.NetworkTransportConfig.MaxRPCsInFlight"`
	BatchApplyCh      bool          `setting:"batch-apply-ch" default:"true" usage:"buffer up to max-append-entries writes so that the leader can batch them, as Vault does" source:"raft.Config.BatchApplyCh"`
	CommitTimeout     time.Duration `setting:"commit-timeout" default:"50ms" min:"1ms" usage:"idle time after which the leader sends its commit index to followers" source:"raft.Config.CommitTimeout"`
	HeartbeatTimeout  time.Duration `setting:"heartbeat-timeout" role:"guarantee" default:"1s" min:"5ms" max:"1s" usage:"time without contact with the leader before a follower starts an election; at most 1s, the election timeout" source:"raft.Config.HeartbeatTimeout"`
	SnapshotThreshold int           `setting:"snapshot-threshold" default:"8192" min:"1" usage:"minimum number of entries between snapshots; takes effect only with a short snapshot-interval" source:"raft.Config.SnapshotThreshold"`
	SnapshotInterval  time.Duration `setting:"snapshot-interval" default:"2m" min:"5ms" usage:"minimum time between snapshots" source:"raft.Config.SnapshotInterval"`
	GOGC              int           `setting:"gogc" default:"0" usage:"garbage collection target percentage; higher values trade memory for CPU time; 0 adjusts it to the live heap, as raftkv does" source:"GOGC"`
	GOMAXPROCS        int           `setting:"gomaxprocs" default:"0" usage:"number of cores that run Go code; 0 for all" source:"GOMAXPROCS"`
}

// Dragonboat holds the settings of dragonboat, under the names that the library uses.
type Dragonboat struct {
	LogDB            string `setting:"logdb" values:"tan,pebble" default:"tan" usage:"storage engine for the Raft log" source:"config.ExpertConfig.LogDBFactory"`
	EntryCompression string `setting:"entry-compression" values:"none,snappy" default:"none" usage:"compression of log entries" source:"config.Config.EntryCompressionType"`
	RTTMillisecond   int    `setting:"rtt-millisecond" role:"guarantee" default:"100" min:"1" max:"1000" usage:"tick length in milliseconds; the election timeout is ten ticks" source:"config.NodeHostConfig.RTTMillisecond"`
	SnapshotEntries  int    `setting:"snapshot-entries" default:"100000" min:"100" usage:"number of entries between snapshots; a tenth of them are retained in the log" source:"config.Config.SnapshotEntries"`
	ExecShards       int    `setting:"exec-shards" default:"16" min:"1" max:"1024" usage:"number of workers that step Raft groups; this benchmark has only one group" source:"config.ExpertConfig.Engine.ExecShards"`
	ApplyShards      int    `setting:"apply-shards" default:"16" min:"1" max:"1024" usage:"number of workers that apply entries, shared by all Raft groups" source:"config.ExpertConfig.Engine.ApplyShards"`
	GOGC             int    `setting:"gogc" default:"0" usage:"garbage collection target percentage; higher values trade memory for CPU time; 0 adjusts it to the live heap, as raftkv does" source:"GOGC"`
	GOMAXPROCS       int    `setting:"gomaxprocs" default:"0" usage:"number of cores that run Go code; 0 for all" source:"GOMAXPROCS"`
}

// Default returns a new settings struct with the values of its default tags.
func Default[T any]() *T {
	settings := new(T)
	setting.SetDefaults(settings)
	return settings
}
