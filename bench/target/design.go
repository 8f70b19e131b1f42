package target

import (
	"time"

	"raftlab/kv/setting"
)

// Design describes how a node replicates its writes, so that raftbench can apply its formulas to it, time its faults
// and account for them. Every field is optional, and a limit of 0 is one that the store lacks.
//
// The tag of a field names the setting of raftkv that has the same meaning; docs/settings-reference.md describes it. A
// report prints a limit as the setting of [System.Settings] that has that name or alias.
type Design struct {
	// Loop says when the Raft loop waits for the disk. The default is [LoopAsync].
	Loop Loop `setting:"raft-loop" default:"async" values:"async,early-apply,blocking,serial"`
	// SkipsFsync reports that no write waits for the disk, even with storage=wal.
	SkipsFsync bool
	// ApplySize is the size of the entries that a node applies between two fsyncs at most. ApplySetting names the
	// setting that decides it.
	ApplySize    setting.Size
	ApplySetting string

	// Batching says which writes share a proposal. The default is [BatchingGreedy].
	Batching Batching `setting:"batching" default:"greedy" values:"none,greedy,linger,adaptive"`
	// Linger is how long a write waits for others with [BatchingLinger].
	Linger time.Duration `setting:"linger"`
	// BatchCount and BatchSize limit the writes of a proposal.
	BatchCount int          `setting:"batch-count"`
	BatchSize  setting.Size `setting:"batch-size"`
	// PacksEntries reports that the writes of a proposal share an entry.
	PacksEntries bool

	// AppendCount and AppendSize limit the entries of an append.
	AppendCount int          `setting:"append-count"`
	AppendSize  setting.Size `setting:"append-size"`
	// MergesAppends reports that the appends that are queued for a stream share a message, within those limits.
	MergesAppends bool `setting:"merge-appends"`
	// InflightMessages and InflightBytes limit the appends that a follower has not acknowledged.
	InflightMessages int          `setting:"inflight-messages"`
	InflightBytes    setting.Size `setting:"inflight-bytes"`
	// InflightReadRounds limits the rounds of heartbeats that confirm reads.
	InflightReadRounds int `setting:"inflight-read-rounds"`
	// ReadsSkipQuorum reports that a get can take less than a round trip, although it counts as linearizable.
	ReadsSkipQuorum bool

	// MaxRequestSize limits the key and the value of a put, and MaxMessageSize a message between nodes.
	MaxRequestSize setting.Size `setting:"max-request-size"`
	MaxMessageSize setting.Size `setting:"max-message-size"`
	// RejectsLargeEntries reports that the leader rejects a put that it could not send, instead of stalling on it.
	RejectsLargeEntries bool
	// Chunking, PeerTransport, Compression and Lanes have the values and the defaults of transport.Config.
	Chunking      string `setting:"chunking" default:"fragment" values:"none,raft,reactive,fragment,paced"`
	PeerTransport string `setting:"peer-transport" default:"stream" values:"unary,stream"`
	Compression   string `setting:"compression" default:"none" values:"none,zstd,gzip"`
	Lanes         string `setting:"lanes" default:"split" values:"shared,split"`
	// ChunkSize limits what Chunking cuts, and the messages of a snapshot.
	ChunkSize setting.Size `setting:"chunk-size"`
	// SendsWholeAppends reports that Chunking cuts only values, so that an append can still exceed MaxMessageSize.
	SendsWholeAppends bool
	// GRPCWindow is the flow-control window of a connection from a peer, if that is fixed.
	GRPCWindow setting.Size `setting:"grpc-window"`

	// RetainedEntries is the number of applied entries that the log keeps for a follower that is behind, and
	// RetainedSize limits their size.
	RetainedEntries int
	RetainedSize    setting.Size `setting:"log-retention"`
	// SnapshotInterval, SnapshotEntries and SnapshotSize are the least time, the fewest entries and the least growth of
	// the log after which a node takes a snapshot. With a SnapshotSize, the log must also have grown by the size of
	// the store. --explain may shorten a trial that is too short for a snapshot. If a window lacks one, the percentiles
	// that snapshots would decide are reported as lower bounds.
	SnapshotInterval time.Duration
	SnapshotEntries  int
	SnapshotSize     setting.Size `setting:"snapshot-threshold-size"`
	// SnapshotStep is the size of the steps in which a node saves a snapshot in the background, between which it can
	// sync its log. With 0, it may apply nothing until the whole snapshot is synced.
	SnapshotStep setting.Size
	// DatabaseInterval is for a node that saves no such snapshots, because its state machine is a database on the disk
	// of its log. It is the time between two commits of that database, which write each value a second time.
	DatabaseInterval time.Duration
	// SnapshotRate limits the snapshots that the leader sends.
	SnapshotRate setting.Rate `setting:"snapshot-rate"`
	// MemoryLimit limits the memory of a node.
	MemoryLimit setting.Size `setting:"memory-limit"`

	// Recovery lets the account of a fault name the store's own options.
	Recovery Recovery
}

// Loop says when a Raft loop waits for its disk.
type Loop string

// The kinds of Raft loop.
const (
	LoopAsync      Loop = "async"       // it goes on during an fsync
	LoopEarlyApply Loop = "early-apply" // likewise, and a quorum of followers can stand in for the leader's disk
	LoopBlocking   Loop = "blocking"    // the leader sends its appends, and then waits for its fsync
	LoopSerial     Loop = "serial"      // the leader syncs before it sends, and a follower syncs each append
)

// BlocksOnFsync reports whether the loop does nothing else during an fsync.
func (l Loop) BlocksOnFsync() bool { return l == LoopBlocking || l == LoopSerial }

// Batching says which writes share a proposal.
type Batching string

// The kinds of batching.
const (
	BatchingNone     Batching = "none"     // each write is a proposal
	BatchingGreedy   Batching = "greedy"   // those that arrived while the loop was busy
	BatchingLinger   Batching = "linger"   // those that arrive within Design.Linger
	BatchingAdaptive Batching = "adaptive" // those that arrive within a time that the leader chooses
)

// Recovery describes how a store deals with faults. Every field is optional. After a fault, --explain also tries the
// settings with the names or aliases pre-vote, max-backoff, rpc-timeout, max-message-size, append-size and
// append-count.
type Recovery struct {
	// ElectionTimeout is the shortest time for which a follower waits for its leader. The lab spreads the repetitions
	// of an event over it, and assumes one second if it is 0.
	ElectionTimeout time.Duration
	// Tick is the interval of the clock by which a node counts that timeout and sends its heartbeats. The default is a
	// tenth of the timeout.
	Tick time.Duration
	// LeaderLease is the time after which a leader without a quorum steps down, if that is shorter.
	LeaderLease time.Duration
	// TimeoutSettings names the settings that must be multiplied to multiply both, beginning with the main one. Any
	// other that is 0 stands for ElectionTimeout or, if it has the alias leader-lease-timeout, for LeaderLease.
	TimeoutSettings []string
	// RetentionSettings names the settings that decide [Design.RetainedEntries], beginning with the main one.
	RetentionSettings []string
}
