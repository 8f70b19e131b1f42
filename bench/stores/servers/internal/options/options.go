// Package options defines the settings of dragonboat, which raftbench-stores varies and raftnode
// applies. The usage tag of each field documents it.
package options

import "raftlab/kv/setting"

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
