// Package etcdraft is a plain key-value service on go.etcd.io/raft and grpc-go, whose nodes run on the
// hosts of raftlab. It drives a raft.Node as that library's README prescribes, with the limits, timeouts
// and snapshots of etcd's contrib/raftexample. With behavior=etcd, it stands in for the etcd server.
//
// It uses only raftlab's public API. To measure a service of your own, copy this directory, change what
// your service does differently, and pass [System] to raftbench.Main.
package etcdraft

import (
	"cmp"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"

	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// System returns the service as the target etcd-raft.
func System() target.System {
	settings := new(Settings)
	setting.SetDefaults(settings)
	return target.System{
		Name:        "etcd-raft",
		Usage:       "a plain service on go.etcd.io/raft and grpc-go",
		Settings:    settings,
		StartNode:   startNode,
		Consistency: func(any) string { return "linearizable" },
		Design:      design,
	}
}

// Settings holds the options of the library, and what it leaves to a service. The usage tag of each
// field documents it. One that a service cannot change without new code has role:"design".
type Settings struct {
	MaxSizePerMsg    setting.Size `setting:"MaxSizePerMsg" aliases:"max-size-per-msg,append-size" role:"tuning" default:"1MiB" min:"1" max:"1GiB" usage:"maximum size of the entries in an append, unless it has only one" source:"raft.Config.MaxSizePerMsg"`
	MaxInflightMsgs  int          `setting:"MaxInflightMsgs" aliases:"max-inflight-msgs,inflight-messages" role:"tuning" default:"256" min:"1" max:"65536" usage:"maximum number of appends in flight to a follower" source:"raft.Config.MaxInflightMsgs"`
	MaxInflightBytes setting.Size `setting:"MaxInflightBytes" aliases:"max-inflight-bytes,inflight-bytes" role:"tuning" default:"0" usage:"maximum size of the appends in flight to a follower; at least MaxSizePerMsg, or 0 for no limit" source:"raft.Config.MaxInflightBytes"`

	MaxCommittedSizePerReady setting.Size `setting:"MaxCommittedSizePerReady" aliases:"max-committed-size-per-ready" role:"tuning" default:"0" nonzero:"64MiB" usage:"maximum size of the committed entries that the state machine gets at a time, unless it is only one; 0 for MaxSizePerMsg" source:"raft.Config.MaxCommittedSizePerReady"`
	AsyncStorageWrites       bool         `setting:"AsyncStorageWrites" aliases:"async-storage-writes" role:"design" default:"false" usage:"write the log and apply entries in goroutines of their own, so that the Raft loop does not wait for fsyncs; needs another Ready loop" source:"raft.Config.AsyncStorageWrites"`

	Behavior string `setting:"behavior" role:"system" default:"plain" values:"plain,etcd" usage:"with etcd, the service applies, stores, compacts and reconnects as the etcd server does, instead of as raftexample"`

	MaxRequestSize     setting.Size `setting:"max-request-size" aliases:"max-request-bytes" role:"tuning" default:"0" usage:"maximum size of the key and the value of a put; 0 for no limit"`
	InflightReadRounds int          `setting:"inflight-read-rounds" role:"tuning" default:"0" max:"65536" usage:"maximum number of ReadIndex rounds in flight; the gets that wait for one share it; 0 gives each get its own" source:"raft.Node.ReadIndex"`

	Tick         time.Duration `setting:"tick" role:"guarantee" default:"100ms" min:"1ms" max:"1s" usage:"length of a tick, which is also the interval between heartbeats" source:"raft.Node.Tick"`
	ElectionTick int           `setting:"ElectionTick" aliases:"election-tick,election-ticks" role:"guarantee" default:"10" min:"2" usage:"minimum number of ticks without contact with the leader before a follower starts an election" source:"raft.Config.ElectionTick"`
	PreVote      bool          `setting:"PreVote" aliases:"pre-vote" role:"tuning" default:"false" usage:"raise the term only if a quorum would grant its votes, so that a returning node does not depose the leader" source:"raft.Config.PreVote"`
	CheckQuorum  bool          `setting:"CheckQuorum" aliases:"check-quorum" role:"tuning" default:"false" usage:"a leader steps down if it has not heard from a quorum, and a follower refuses its vote while it hears from a leader" source:"raft.Config.CheckQuorum"`

	SnapshotCount  int `setting:"snapshot-count" role:"tuning" default:"10000" min:"1" usage:"number of entries between snapshots" source:"raft.MemoryStorage.CreateSnapshot"`
	CatchUpEntries int `setting:"snapshot-catchup-entries" role:"tuning" default:"10000" usage:"number of entries that stay in the log after a snapshot; a follower that needs older ones gets the snapshot" source:"raft.MemoryStorage.Compact"`

	// These configure package transport; see transport.go.
	MaxMessageSize setting.Size `setting:"max-message-size" aliases:"grpc.MaxRecvMsgSize" role:"tuning" default:"4MiB" min:"0|512" max:"2147483647" limit:"max_message_size_reached" usage:"maximum size of a gRPC message from a peer; 0 for no limit" source:"grpc.MaxRecvMsgSize"`
	Chunking       string       `setting:"chunking" role:"design" default:"none" values:"none,raft,reactive,fragment" evidence:"chunk_size_reached,max_message_size_reached" usage:"strategy for splitting large appends into messages; snapshots are always sent in chunks" source:"transport"`
	ChunkSize      setting.Size `setting:"chunk-size" role:"tuning" needs:"chunking=raft,fragment" min:"0|512" auto:"0" limit:"chunk_size_reached,snapshot_chunk_size_reached" usage:"target size of a message between nodes (default: 1MiB, or max-message-size if that is smaller)"`
	PeerTransport  string       `setting:"peer-transport" role:"design" default:"stream" values:"unary,stream" evidence:"appends_sent" usage:"type of RPC that carries Raft messages: stream pipelines them, and unary sends one chunk per round trip" source:"transport"`
	MergeAppends   bool         `setting:"merge-appends" role:"design" needs:"peer-transport=stream" default:"false" evidence:"appends_sent" usage:"send the appends that are queued for a follower as one gRPC message, without waiting for more" source:"transport"`
	Compression    string       `setting:"compression" role:"tuning" default:"none" values:"none,zstd,gzip" evidence:"compression_saved_bytes" usage:"compression algorithm for messages to peers" source:"grpc.UseCompressor"`
	Lanes          string       `setting:"lanes" role:"design" default:"split" values:"shared,split" evidence:"appends_blocking_lane" usage:"whether votes and heartbeats get their own connection to each peer, as in etcd, or share it with log entries" source:"transport"`
	GRPCWindow     setting.Size `setting:"grpc-window" role:"tuning" default:"0" min:"0|64KiB" max:"2147483647" nonzero:"32MiB" limit:"grpc_window_reached" usage:"HTTP/2 flow-control window; 0 lets gRPC size it dynamically" source:"grpc.StaticStreamWindowSize, grpc.StaticConnWindowSize"`

	MaxBackoff time.Duration `setting:"Backoff.MaxDelay" aliases:"max-backoff" role:"tuning" needs:"behavior=plain" default:"2m" min:"1ms" max:"2m" usage:"maximum pause between attempts to connect to a peer; also limits the first pause, BaseDelay, which is 1s" source:"grpc.ConnectParams.Backoff.MaxDelay"`
}

// Validate returns an error if the settings contradict each other. raftbench calls it before any trial.
func (s *Settings) Validate() error {
	_, err := s.config()
	return err
}

// config returns the library's configuration, without an ID, a storage or a logger.
func (s *Settings) config() (*raft.Config, error) {
	if s.MaxInflightBytes != 0 && s.MaxInflightBytes < s.MaxSizePerMsg {
		return nil, fmt.Errorf("MaxInflightBytes=%v is below MaxSizePerMsg=%v: raise it, or lower the latter",
			s.MaxInflightBytes, s.MaxSizePerMsg)
	}
	if err := cmp.Or(s.checkServer(), s.checkChunkSize()); err != nil {
		return nil, err
	}
	return &raft.Config{
		MaxSizePerMsg:             s.appendSize(),
		MaxInflightMsgs:           s.MaxInflightMsgs,
		MaxInflightBytes:          uint64(s.MaxInflightBytes),
		MaxCommittedSizePerReady:  uint64(s.MaxCommittedSizePerReady),
		AsyncStorageWrites:        s.AsyncStorageWrites,
		MaxUncommittedEntriesSize: 1 << 30,
		HeartbeatTick:             1,
		ElectionTick:              s.ElectionTick,
		PreVote:                   s.PreVote,
		CheckQuorum:               s.CheckQuorum,
		DisableProposalForwarding: true, // the clients look for the leader themselves
	}, nil
}

// electionTimeout returns the shortest time for which a follower waits for its leader.
func (s *Settings) electionTimeout() time.Duration { return time.Duration(s.ElectionTick) * s.Tick }
