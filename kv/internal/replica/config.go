package replica

import (
	"fmt"
	"log/slog"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Config configures a replica. Sizes are in bytes.
type Config struct {
	ID uint64
	// Incarnation distinguishes this run of the node from earlier runs. It is random and
	// never 0.
	Incarnation uint64

	Tick          time.Duration // also between heartbeats
	ElectionTicks int
	// PreviousLeasePromise is the longest LeasePromise of an earlier run that a leader may still rely on, or 0.
	PreviousLeasePromise time.Duration

	AppendSize   uint64 // raft.Config.MaxSizePerMsg
	InflightMsgs int    // raft.Config.MaxInflightMsgs

	Batching Batching
	PackSize int // most data of an entry with several writes; 0 gives each its own entry

	// WAL makes the log durable; nil keeps the log in memory. The node saves a
	// snapshot and cuts the journal after SnapshotThresholdSize bytes, or after the size of the last
	// snapshot if that is larger.
	WAL               WAL
	SnapshotThreshold int64

	// Applied entries and log memory to keep for slow followers; see Core.compact.
	LogEntries uint64
	LogSize    uint64
	// SnapshotResumeWindow is how long a failed snapshot transfer can be resumed. The log keeps
	// the entries after the snapshot for that time.
	SnapshotResumeWindow time.Duration

	// Maximum operations under way (reads included), and maximum bytes of proposals.
	AdmissionOps   int64
	AdmissionBytes int64
	// CheckCapacity returns ErrFull while the node must refuse commands that store data, and nil
	// otherwise. It gets the bytes of all commands under way and must be safe for
	// concurrent use. Entries from another leader are always accepted.
	CheckCapacity func(bytes int64) error

	// Raft stands still while these functions run, so they must not block. Send passes
	// messages to the transport.
	Send func([]*raftpb.Message)
	// OnMembershipChange runs before raft sends messages to the new members. The
	// membership is shared and read-only.
	OnMembershipChange func(*kvv1.Membership)
	// OnLeaderChange receives the id of the new leader, or 0.
	OnLeaderChange func(id uint64)

	Logger *slog.Logger
}

const (
	// maxApplyBytes is how many bytes of committed entries the store receives at a time. It is
	// independent of AppendSize (pitfall 2).
	maxApplyBytes = 64 << 20
	// maxInflightBytes is the limit in bytes on appends that a peer has not acknowledged. Larger
	// appends still travel two at a time.
	maxInflightBytes = 64 << 20
)

// Raft returns the raft configuration without storage and logger. Some values are fixed
// (pitfalls 2 and 11).
func (c *Config) Raft() raft.Config {
	return raft.Config{
		ID:                       c.ID,
		ElectionTick:             c.ElectionTicks,
		HeartbeatTick:            1,
		AsyncStorageWrites:       true,
		MaxSizePerMsg:            c.AppendSize,
		MaxCommittedSizePerReady: maxApplyBytes,
		MaxInflightMsgs:          c.InflightMsgs,
		MaxInflightBytes:         max(maxInflightBytes, 2*c.AppendSize),
		// MaxUncommittedEntriesSize stays off: see Core.propose.
		// StepDownOnRemoval stays off: see Core.leave.
		CheckQuorum:               true,
		PreVote:                   true,
		ReadOnlyOption:            raft.ReadOnlySafe,
		DisableProposalForwarding: true,
	}
}

// electionTimeout returns the shortest silence of a leader after which a follower campaigns.
func (c *Config) electionTimeout() time.Duration { return c.Tick * time.Duration(c.ElectionTicks) }

// validate refuses settings with which raft would panic (pitfall 3).
func (c *Config) validate() error {
	switch {
	case c.ElectionTicks < 2:
		return fmt.Errorf("election-ticks %d must be at least 2", c.ElectionTicks)
	case c.ID == 0 || raft.IsLocalMsgTarget(c.ID):
		return fmt.Errorf("id %d is reserved", c.ID)
	case c.InflightMsgs < 1:
		return fmt.Errorf("inflight-messages %d must be at least 1", c.InflightMsgs)
	}
	return nil
}
