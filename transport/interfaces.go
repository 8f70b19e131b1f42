package transport

import (
	"context"
	"io"
	"log/slog"
	"net"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/transport/auth"
)

// Config says how one node talks to the others. kv/node has the defaults: only Dial
// and Certificate may be nil.
type Config struct {
	// Values are constants of this package, such as PeerTransportStream.
	PeerTransport, Lanes, Chunking, Codec, Compression string
	// MaxMessageSize is the receive limit of the peer port in bytes. Hello announces it to
	// peers.
	MaxMessageSize int
	// ChunkSize is the target size of an encoded frame with chunking fragment, inclusive,
	// and of the frames of snapshots.
	ChunkSize int
	// MaxQueueBytes bounds the messages queued in one lane to a peer.
	MaxQueueBytes int64
	// Faults apply to all peers until SetFaults changes them.
	Faults Faults
	// SnapshotRate bounds the snapshot bytes per second to all peers together; 0 is
	// unlimited.
	SnapshotRate int64
	// SnapshotTimeout is how long a transfer may go without progress. The duration of a
	// whole transfer has no limit.
	SnapshotTimeout time.Duration
	// SnapshotResumeWindow is how long the receiver keeps an interrupted snapshot to resume it; 0
	// disables this.
	SnapshotResumeWindow time.Duration
	// DeadConnTimeout is how long a peer's machine may acknowledge no packet before a TCP connection to it is replaced.
	// A long round-trip time extends it. 0 leaves dead connections to HTTP/2 pings.
	DeadConnTimeout time.Duration
	// GRPCWindow is the HTTP/2 window of streams and connections. GRPCWriteBuffer is the
	// number of bytes that gRPC gathers per connection before it writes. 0 selects gRPC's
	// default.
	GRPCWindow, GRPCWriteBuffer int
	// FastPath enables the fast path, which sends messages of up to 16 KiB without grpc-go to peers that also enable it.
	// It requires PeerTransportStream and CompressionNone, and the server of the peer port needs the credentials that
	// Transport.FastPathCredentials returns.
	FastPath bool
	// Dial connects to a peer port; nil is TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Certificate of this node. With one, a peer must show its own, and speak for itself
	// only; nil is plain text.
	Certificate *auth.Certificate
	Logger      *slog.Logger
}

// Peer is another node of a cluster. A connection to it carries messages of that cluster only.
type Peer struct {
	ClusterID, ID uint64
	// Incarnation from the membership. A node that answers with another one is refused; 0
	// disables the check.
	Incarnation uint64
	// Address of its peer port.
	Address string
}

// Identity is the node's description of itself in Hello.
type Identity struct {
	ClusterID   uint64 // 0 if the node belongs to no cluster
	NodeID      uint64
	Incarnation uint64
	PeerAddress string // advertised address of the peer port
	SoleMember  bool   // no other node belongs to its cluster
}

// Handler is the node that uses the transport. Its methods are called concurrently and must
// not block, except the snapshot methods.
type Handler interface {
	// Identity is called for each Hello, because a node learns its cluster when it joins.
	Identity() Identity
	// Step receives a complete, validated message on a connection of a cluster. The handler owns it. It
	// returns an error, which ends the connection, if this node belongs to another cluster.
	Step(cluster uint64, m *raftpb.Message) error
	// ReportUnreachable is called once when a connection to a peer breaks or its queue
	// overflows, and for each message to an unknown peer.
	ReportUnreachable(id uint64)
	// ReportSnapshot reports the outcome of each MsgSnap passed to Send. Without it, raft
	// sends the follower nothing else (pitfall 16).
	ReportSnapshot(id uint64, ok bool)
	// OpenSnapshot opens the snapshot of a MsgSnap from this node.
	OpenSnapshot(m *raftpb.Message) (io.ReadCloser, error)
	// AcceptSnapshot starts to receive the snapshot of a peer's MsgSnap. Errors are like those of Step.
	AcceptSnapshot(cluster uint64, m *raftpb.Message) (SnapshotWriter, error)
	// SetMaxEntrySize reports the size in bytes of the largest encoded raft entry that all peers
	// accept. It is called when the transport is created and after each change.
	SetMaxEntrySize(bytes uint64)
	// ReportRejected is called when a peer permanently refuses this node, because the node has
	// lost the memory that the cluster knows. The node must stop.
	ReportRejected(err error)
}

// SnapshotWriter receives one snapshot in order. One goroutine at a time uses it. When the
// connection breaks, the transport keeps the writer for the next transfer of the same index
// and term.
type SnapshotWriter interface {
	io.Writer
	// Needed reports whether the snapshot is newer than the node's state.
	Needed() bool
	// Commit verifies the snapshot and steps m, the MsgSnap of the transfer that completed
	// it. The writer can't be used afterwards, even after an error.
	Commit(m *raftpb.Message) error
	// Abort drops the snapshot.
	Abort()
}

// Chunking strategies. ChunkingNone and ChunkingRaft never split a message.
const (
	ChunkingNone     = "none"
	ChunkingRaft     = "raft"     // limits the size of raft's appends
	ChunkingReactive = "reactive" // learns the peer's limit from a refusal
	ChunkingFragment = "fragment" // splits large entries, too
)

// Transport kinds.
const (
	PeerTransportUnary  = "unary"
	PeerTransportStream = "stream"
)

// Codecs. All produce the same bytes, so the nodes of a cluster may use different codecs.
const (
	CodecProto    = "proto"     // generated message and stock marshaller
	CodecZeroCopy = "zero-copy" // no copy of large data
)

// Compression of messages to peers. zstd uses its fastest level, gzip its default. Split
// uses the uncompressed size of frames; see MaxFrameSize.
const (
	CompressionNone = "none"
	CompressionGzip = "gzip"
	CompressionZstd = "zstd"
)

// Lane layouts. LanesSplit separates control messages from log entries.
const (
	LanesShared = "shared"
	LanesSplit  = "split"
)
