package replica

import (
	"fmt"
	"log/slog"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Config configures a replica. All sizes are in bytes. Only WAL and DiskClock may be nil.
type Config struct {
	// ID is the Raft ID of this node. It must not be 0.
	ID uint64
	// Incarnation distinguishes this run of the node from earlier ones. It must be random and not 0.
	Incarnation uint64

	// Tick is the interval of Raft's logical clock, and also the heartbeat interval.
	Tick time.Duration
	// ElectionTicks is the election timeout in ticks. It must be at least 2.
	ElectionTicks int
	// PreviousLeasePromise is the longest LeasePromise from before a restart that a leader may
	// still be relying on, or 0.
	PreviousLeasePromise time.Duration

	// AppendSize limits the size of the entries in one MsgApp (raft.Config.MaxSizePerMsg).
	AppendSize uint64
	// AppendCount limits their number, or is 0 for no limit. With a WAL, it needs a Loop that waits.
	AppendCount int
	// ProbeSize limits the size of the entries with which the leader probes a peer's log, but a probe
	// always keeps its first entry. It is for transports that split appends; 0 means AppendSize.
	ProbeSize uint64
	// InflightMsgs limits the number of unacknowledged appends that are pipelined to one peer
	// (raft.Config.MaxInflightMsgs). It must be at least 1.
	InflightMsgs int
	// InflightBytes limits their total size (raft.Config.MaxInflightBytes), which the last append may
	// exceed. It must be at least AppendSize, or 0 for no limit.
	InflightBytes uint64
	// InflightReadRounds limits the number of ReadIndex rounds that this node has in flight, not
	// counting overdue ones. It must be at least 1.
	InflightReadRounds int

	// Batching decides how many writes share a proposal.
	Batching Batching
	// PackSize limits the size of an entry that holds several writes. If it is 0, every write gets
	// its own entry.
	PackSize int
	// ChunkSize limits the part of an encoded command that one entry carries. The leader cuts a larger
	// command into chunks, and paces them; see pacer. If it is 0, no command is cut.
	ChunkSize int

	// WAL makes the log durable. If it is nil, the log is only kept in memory.
	WAL WAL
	// Loop decides whether Raft waits for the WAL.
	Loop LoopPolicy
	// DiskClock, if not nil, times the stage "disk" instead of the wall clock. It advances only while the
	// WAL waits for its disk, and must be safe for concurrent use.
	DiskClock func() time.Duration
	// SnapshotThreshold is how much is written to the WAL before the node saves a snapshot and
	// truncates the WAL. A large store raises it; see Replica.isSnapshotDue.
	SnapshotThreshold int64

	// LogEntries is the number of applied entries to retain in memory for slow followers.
	LogEntries uint64
	// LogSize is the size above which the in-memory log is compacted. It is a soft limit; see
	// core.maybeCompact. It also limits how far the log can be ahead of the WAL; see earlyApply.
	LogSize uint64
	// CompactsUnconditionally limits the applied entries to LogEntries and LogSize even if a follower
	// still needs them, or is receiving the snapshot that they follow.
	CompactsUnconditionally bool
	// SnapshotResumeWindow is how long a failed snapshot transfer can be resumed. The log retains
	// the entries after a snapshot for that long if its recipient falls silent before it has caught up.
	SnapshotResumeWindow time.Duration

	// AdmissionOps limits the number of writes and reads in flight.
	AdmissionOps int64
	// AdmissionBytes limits the total size of the writes in flight.
	AdmissionBytes int64
	// CheckCapacity is called before admitting commands that store data, with the
	// total size of these and all other commands that are in flight or wait for the WAL. It returns ErrFull
	// to reject them, and must be safe for concurrent use. Entries replicated by another leader are always
	// accepted.
	CheckCapacity func(bytes int64) error
	// Memory reports on the node's memory.
	Memory Memory

	// Send passes messages to the transport, and must not retain the slice. Like the four callbacks
	// below, it runs on the goroutine that drives Raft and must not block.
	Send func([]*raftpb.Message)
	// AbandonSnapshot tells the transport to stop sending a snapshot that has become
	// useless. The transport must still call ReportSnapshot.
	AbandonSnapshot func(to uint64)
	// OnMembershipChange is called with a new membership before Raft sends messages to
	// its members. The membership is shared and must not be modified.
	OnMembershipChange func(*kvv1.Membership)
	// OnLeaderChange is called with the ID of the new leader, or 0 if there is none.
	OnLeaderChange func(id uint64)
	// OnRoleChange is called with a new role or term before any message is sent in it. A
	// replica starts as a follower in the term of its log.
	OnRoleChange func(role raft.StateType, term uint64)

	// Logger receives the log output of the replica and of Raft. It must not be nil.
	Logger *slog.Logger
}

// maxApplyBytes limits the committed entries that are handed to the store at a time. It is
// deliberately independent of AppendSize (pitfall "Small appends slow down applying").
const maxApplyBytes = 64 << 20

// Raft returns the configuration for the raft package, without Storage and Logger. Some of its
// values are deliberately not configurable (pitfall "CheckQuorum and PreVote are off by default").
func (c *Config) Raft() raft.Config {
	return raft.Config{
		ID:                       c.ID,
		ElectionTick:             c.ElectionTicks,
		HeartbeatTick:            1,
		AsyncStorageWrites:       true,
		MaxSizePerMsg:            c.AppendSize,
		MaxCommittedSizePerReady: maxApplyBytes,
		MaxInflightMsgs:          c.InflightMsgs,
		MaxInflightBytes:         c.InflightBytes,
		// MaxUncommittedEntriesSize is not set; see core.proposeQueued.
		// StepDownOnRemoval is not set; see core.transferIfRemoved.
		CheckQuorum:               true,
		PreVote:                   true,
		ReadOnlyOption:            raft.ReadOnlySafe,
		DisableProposalForwarding: true,
	}
}

// electionTimeout returns the minimum time without a leader after which a follower campaigns.
func (c *Config) electionTimeout() time.Duration { return c.Tick * time.Duration(c.ElectionTicks) }

// validate rejects settings that would make Raft panic (pitfall "Invalid settings cause a panic").
func (c *Config) validate() error {
	switch {
	case c.ElectionTicks < 2:
		return fmt.Errorf("election-ticks=%d must be at least 2", c.ElectionTicks)
	case c.ID == 0 || raft.IsLocalMsgTarget(c.ID):
		return fmt.Errorf("id=%d is reserved", c.ID)
	case c.InflightMsgs < 1:
		return fmt.Errorf("inflight-messages=%d must be at least 1", c.InflightMsgs)
	case c.InflightBytes != 0 && c.InflightBytes < c.AppendSize:
		return fmt.Errorf("inflight-bytes=%d must be at least append-size=%d", c.InflightBytes, c.AppendSize)
	case c.InflightReadRounds < 1:
		return fmt.Errorf("inflight-read-rounds=%d must be at least 1", c.InflightReadRounds)
	}
	return nil
}
