// Package options has the settings of the Raft libraries, which bench/stores varies and raftnode applies.
package options

import (
	"time"

	"raftlab/kv/setting"
)

// Hashicorp has options of hashicorp/raft, by their names there.
type Hashicorp struct {
	MaxAppendEntries  int           `setting:"max-append-entries" default:"64" min:"1" max:"1024" try:"16,1024" usage:"entries in one message to a follower" source:"raft.Config.MaxAppendEntries"`
	MaxRPCsInFlight   int           `setting:"max-rpcs-in-flight" default:"2" min:"1" max:"1024" try:"1,16" usage:"messages to a follower without an answer; 1 does without pipelining" source:"raft.NetworkTransportConfig.MaxRPCsInFlight"`
	BatchApplyCh      bool          `setting:"batch-apply-ch" default:"false" try:"true" usage:"collect max-append-entries writes before the leader takes the next" source:"raft.Config.BatchApplyCh"`
	CommitTimeout     time.Duration `setting:"commit-timeout" default:"50ms" min:"1ms" try:"5ms" usage:"time without writes after which followers learn what is committed" source:"raft.Config.CommitTimeout"`
	HeartbeatTimeout  time.Duration `setting:"heartbeat-timeout" default:"1s" min:"5ms" max:"1s" usage:"time without the leader after which a follower stands for election; 1s at most, as for the election itself" source:"raft.Config.HeartbeatTimeout"`
	SnapshotThreshold int           `setting:"snapshot-threshold" default:"8192" min:"1" usage:"least entries for a snapshot; needs a short snapshot-interval" source:"raft.Config.SnapshotThreshold"`
	SnapshotInterval  time.Duration `setting:"snapshot-interval" default:"2m" min:"5ms" try:"200ms" usage:"least time between snapshots" source:"raft.Config.SnapshotInterval"`
	GOGC              int           `setting:"gogc" default:"100" min:"1" try:"50,400" usage:"memory for less work of the garbage collector" source:"GOGC"`
	GOMAXPROCS        int           `setting:"gomaxprocs" default:"0" try:"1" usage:"cores that run Go code; 0 for all" source:"GOMAXPROCS"`
}

// Dragonboat has options of dragonboat, by their names there.
type Dragonboat struct {
	LogDB            string `setting:"logdb" values:"tan,pebble" default:"tan" try:"pebble" usage:"store of the log" source:"config.ExpertConfig.LogDBFactory"`
	EntryCompression string `setting:"entry-compression" values:"none,snappy" default:"none" try:"snappy" usage:"compression of entries" source:"config.Config.EntryCompressionType"`
	RTTMillisecond   int    `setting:"rtt-millisecond" default:"100" min:"1" max:"1000" try:"10" usage:"milliseconds of a tick; an election takes ten" source:"config.NodeHostConfig.RTTMillisecond"`
	SnapshotEntries  int    `setting:"snapshot-entries" default:"100000" min:"100" try:"1000" usage:"entries between snapshots, a tenth of which stay in the log" source:"config.Config.SnapshotEntries"`
	ExecShards       int    `setting:"exec-shards" default:"16" min:"1" max:"1024" try:"1" usage:"workers for the Raft groups of a node, of which there is one here" source:"config.ExpertConfig.Engine.ExecShards"`
	ApplyShards      int    `setting:"apply-shards" default:"16" min:"1" max:"1024" try:"1" usage:"workers that apply entries, for all Raft groups" source:"config.ExpertConfig.Engine.ApplyShards"`
	GOGC             int    `setting:"gogc" default:"100" min:"1" try:"50,400" usage:"memory for less work of the garbage collector" source:"GOGC"`
	GOMAXPROCS       int    `setting:"gomaxprocs" default:"0" try:"1" usage:"cores that run Go code; 0 for all" source:"GOMAXPROCS"`
}

// Default returns settings with the values of their tags.
func Default[T any]() *T {
	settings := new(T)
	setting.SetDefaults(settings)
	return settings
}
