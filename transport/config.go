package transport

import (
	"context"
	"log/slog"
	"net"
	"time"

	"raftlab/internal/recorder"
	"raftlab/transport/auth"
)

// Config configures a [Transport]. [New] neither validates it nor applies defaults, so every field
// is required unless its comment gives the zero value a meaning. Package kv/node has the defaults.
type Config struct {
	// PeerTransport is [PeerTransportStream] or [PeerTransportUnary].
	PeerTransport string
	// Lanes is [LanesSplit] or [LanesShared].
	Lanes string
	// Chunking is the name of one of [ChunkingStrategies], such as [ChunkingFragment].
	Chunking string
	// Codec is [CodecZeroCopy] or [CodecProto].
	Codec string
	// Compression is [CompressionNone], [CompressionGzip] or [CompressionZstd].
	Compression string

	// MaxMessageSize is the gRPC receive limit of this node's peer port, in bytes. It must be at
	// least [MinReceiveLimit]. The handshake announces it to peers.
	MaxMessageSize int
	// ChunkSize is the maximum encoded size, in bytes, of a snapshot frame and, if the strategy
	// declares so, of every frame. A peer's receive limit takes precedence if it is lower.
	ChunkSize int
	// MaxAppendSize is Raft's MaxSizePerMsg, in bytes. [PeerTransportUnary] does not merge appends
	// beyond it. Zero means unlimited.
	MaxAppendSize int
	// MaxAppendCount limits the number of entries in a merged append in the same way.
	MaxAppendCount int
	// MaxQueueBytes bounds the total size of the messages queued in one lane. An empty queue
	// accepts a message of any size.
	MaxQueueBytes int64
	// MaxQueueLength bounds their number, however small they are. A value below 65,536 selects that bound.
	MaxQueueLength int
	// GRPCWindow is the HTTP/2 flow-control window of streams and connections, in bytes. Zero
	// selects gRPC's dynamic window.
	GRPCWindow int
	// GRPCWriteBuffer is the number of bytes that gRPC buffers per connection before it writes to
	// the socket. Zero selects 256 KiB.
	GRPCWriteBuffer int

	// SnapshotRate limits the snapshot traffic to all peers combined, in bytes per second. Zero
	// means unlimited.
	SnapshotRate int64
	// SnapshotTimeout is how long a snapshot transfer may go without progress. The total duration
	// of a transfer is not limited.
	SnapshotTimeout time.Duration
	// SnapshotResumeWindow is how long the receiver keeps a partial snapshot after its last
	// progress, so that an interrupted transfer can resume. Zero disables resumption.
	SnapshotResumeWindow time.Duration

	// DeadConnTimeout is how long a peer's kernel may fail to acknowledge packets before the TCP
	// connection is replaced. The timeout grows on links with a long round-trip time, and takes
	// effect on Linux only. Zero leaves the detection of dead connections to HTTP/2 pings.
	DeadConnTimeout time.Duration
	// DetectCrashes enables the calls to [Handler.SuspectCrash].
	DetectCrashes bool
	// IsLeader reports whether this node leads, in which case it keeps the idle connections that carry its
	// appends out of TCP's slow start. It is called concurrently and must not block. Nil disables that.
	IsLeader func() bool
	// Faults are injected into the links to all peers until [Transport.SetFaults] changes them. The
	// zero value injects none.
	Faults Faults
	// NICBandwidth emulates a network interface that sends this many bytes per second over all links
	// together. Zero means unlimited.
	NICBandwidth int64
	// Dial connects to a peer port. If it is nil, the transport dials TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Certificate enables mutual TLS: each peer must present a certificate for the node ID that it
	// claims. If it is nil, connections are plaintext.
	Certificate *auth.Certificate
	// Recorder, if not nil, is told of the messages to and from peers.
	Recorder *recorder.Recorder
	// Logger receives connection failures, rejections and snapshot transfers.
	Logger *slog.Logger
}

// Values of [Config.PeerTransport].
const (
	// PeerTransportUnary sends each frame in its own RPC, and has one RPC with entries in flight. The
	// appends that are queued meanwhile share the next one. A snapshot keeps its stream, but likewise
	// has one chunk in flight.
	PeerTransportUnary = "unary"
	// PeerTransportStream pipelines frames on one long-lived stream per lane.
	PeerTransportStream = "stream"
)

// Values of [Config.Lanes].
const (
	// LanesShared sends all messages to a peer over one lane.
	LanesShared = "shared"
	// LanesSplit gives appends their own lane, so that they cannot delay control messages.
	LanesSplit = "split"
)

// Values of [Config.Codec]. Both codecs produce the same bytes, so the nodes of a cluster may use
// different ones.
const (
	// CodecProto is what a user of grpc-go gets: the generated messages, the stock protobuf codec and
	// grpc-go's default buffer pool.
	CodecProto = "proto"
	// CodecZeroCopy passes the data of large entries to gRPC without copying it, and copies received
	// data once. Its buffer pool has finer size classes than grpc-go's, and does not zero buffers.
	CodecZeroCopy = "zero-copy"
)

// Values of [Config.Compression]. Chunking works on the uncompressed size; see [MaxFrameSize].
const (
	// CompressionNone disables compression.
	CompressionNone = "none"
	// CompressionGzip uses gzip at its default level.
	CompressionGzip = "gzip"
	// CompressionZstd uses Zstandard at its fastest level.
	CompressionZstd = "zstd"
)
