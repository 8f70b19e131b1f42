package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"raftlab/transport/auth"
)

// Config configures a [Transport]. Every field is optional, and the zero value suits a service.
type Config struct {
	// PeerTransport is [PeerTransportStream], the default, or [PeerTransportUnary].
	PeerTransport string
	// Lanes is [LanesSplit], the default, or [LanesShared].
	Lanes string
	// Chunking is the name of one of [ChunkingStrategies]. The default is [ChunkingFragment].
	Chunking string
	// Codec is [CodecZeroCopy], the default, or [CodecProto].
	Codec string
	// Compression is [CompressionNone], the default, [CompressionGzip] or [CompressionZstd].
	Compression string

	// MaxMessageSize is the gRPC receive limit of this node's peer port, in bytes, from
	// [MinReceiveLimit] to math.MaxInt32. The default is 4 MiB, as in grpc-go. The handshake announces
	// it to peers.
	MaxMessageSize int
	// ChunkSize is the maximum encoded size, in bytes, of a snapshot frame and, if the strategy
	// declares so, of every frame. A peer's receive limit takes precedence if it is lower. It is at
	// least [MinReceiveLimit]. The default is 1 MiB, or MaxMessageSize if that is smaller.
	ChunkSize int
	// DisableMerging sends each append on a stream as Raft has built it. By default, the appends that
	// wait in a lane share a gRPC message. With [PeerTransportUnary] they always do.
	DisableMerging bool
	// MaxAppendSize is Raft's MaxSizePerMsg, in bytes. Appends are not merged beyond it. Zero means
	// unlimited.
	MaxAppendSize int
	// MaxAppendCount limits the number of entries in a merged append in the same way.
	MaxAppendCount int
	// MaxQueueBytes bounds the memory of the messages queued in one lane, in which each entry counts with
	// 120 bytes more than its size. An empty queue accepts a message of any size. Keep it above what Raft
	// has in flight to one follower. The default of 512 MiB is twice what etcd's example allows, which is 256
	// appends of 1 MiB. A follower can exceed it only if it lacks entries above 2 MiB, or two million small ones.
	// Raft's MaxInflightBytes prevents that.
	MaxQueueBytes int64
	// MaxQueueLength bounds their number, however small they are. A value below 65,536 selects that bound.
	MaxQueueLength int
	// GRPCWindow is the HTTP/2 flow-control window of streams and connections, in bytes. The default is
	// 16 MiB. -1 selects gRPC's dynamic window, which grows to the same size, but costs a ping in each round trip.
	GRPCWindow int
	// GRPCWriteBuffer is the number of bytes that gRPC buffers per connection before it writes to
	// the socket. Zero selects 256 KiB.
	GRPCWriteBuffer int

	// SnapshotRate limits the snapshot traffic to all peers combined, in bytes per second. Zero
	// means unlimited.
	SnapshotRate int64
	// SnapshotTimeout is how long a snapshot transfer may go without progress. The total duration
	// of a transfer is not limited. The default is 10 s.
	SnapshotTimeout time.Duration
	// SnapshotResumeWindow is how long the receiver keeps a partial snapshot after its last
	// progress, so that an interrupted transfer can resume. Zero disables resumption. Set it only if
	// all nodes produce the same bytes for the snapshot of a given index.
	SnapshotResumeWindow time.Duration

	// ConnectParams paces the attempts to reach a peer that is down, as grpc.WithConnectParams
	// does. With the zero value, they are at most one second apart, and each may take three seconds.
	ConnectParams grpc.ConnectParams
	// DeadConnTimeout is how long a peer's kernel may fail to acknowledge packets before the TCP
	// connection is replaced. The timeout grows on links with a long round-trip time, and takes
	// effect on Linux only. Zero leaves the detection of dead connections to HTTP/2 pings. A negative
	// value turns those off too, so that a connection waits for TCP's retransmissions after a partition.
	DeadConnTimeout time.Duration
	// DetectCrashes enables the calls to [Handler.SuspectCrash].
	DetectCrashes bool
	// IsLeader reports whether this node leads, in which case it keeps the idle connections that carry its
	// appends out of TCP's slow start. It is called concurrently and must not block. Nil disables that.
	IsLeader func() bool
	// Dial connects to a peer port. If it is nil, the transport dials TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// TLS enables mutual TLS with your own certificates. It serves both sides of a connection, so give it
	// this node's certificate, which must be valid for servers and for clients, and your CA as RootCAs. The
	// transport always requires a client certificate, and verifies it against ClientCAs, or else RootCAs. If
	// you verify certificates yourself, as SPIFFE's libraries do, set InsecureSkipVerify and a callback instead
	// of these pools. Without TLS or Certificate, connections are plaintext.
	TLS *tls.Config
	// CanActAs reports whether a certificate, which has been verified as TLS asks, belongs to the node with the
	// given ID. It checks both the peers that this node dials and those that call it, and replaces the check
	// of the host name. If it is nil, a dialed peer needs a certificate for its host, and any certificate from
	// your CA may call as any node. It is called concurrently.
	CanActAs func(certificate *x509.Certificate, nodeID uint64) bool
	// Certificate takes the place of TLS and CanActAs for certificates with the node IDs of package auth.
	Certificate *auth.Certificate
	// Logger receives connection failures, rejections and snapshot transfers. The default is
	// slog.Default().
	Logger *slog.Logger
}

// WithDefaults returns c with the defaults in place of its zero fields, as [New] uses it.
func (c Config) WithDefaults() Config {
	c.PeerTransport = cmp.Or(c.PeerTransport, PeerTransportStream)
	c.Lanes = cmp.Or(c.Lanes, LanesSplit)
	c.Chunking = cmp.Or(c.Chunking, ChunkingFragment)
	c.Codec = cmp.Or(c.Codec, CodecZeroCopy)
	c.Compression = cmp.Or(c.Compression, CompressionNone)
	c.MaxMessageSize = cmp.Or(c.MaxMessageSize, 4<<20)
	c.ChunkSize = cmp.Or(c.ChunkSize, min(1<<20, c.MaxMessageSize))
	c.GRPCWindow = cmp.Or(c.GRPCWindow, 16<<20)
	c.MaxQueueBytes = cmp.Or(c.MaxQueueBytes, 512<<20)
	c.SnapshotTimeout = cmp.Or(c.SnapshotTimeout, 10*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	return c
}

func (c Config) sendsPings() bool { return c.DeadConnTimeout >= 0 }

// Validate returns an error for the first field that has an unknown or impossible value, or nil.
// [New] panics with that error, so call Validate first if the values come from users.
func (c Config) Validate() error {
	c = c.WithDefaults()
	var strategies []string
	for _, s := range chunkingStrategies {
		strategies = append(strategies, s.Name)
	}
	return cmp.Or(
		checkOneOf("PeerTransport", c.PeerTransport, PeerTransportStream, PeerTransportUnary),
		checkOneOf("Lanes", c.Lanes, LanesSplit, LanesShared),
		checkOneOf("Chunking", c.Chunking, strategies...),
		checkOneOf("Codec", c.Codec, slices.Sorted(maps.Keys(codecs))...),
		checkOneOf("Compression", c.Compression, CompressionNone, CompressionGzip, CompressionZstd),
		checkRange("MaxMessageSize", c.MaxMessageSize, MinReceiveLimit, math.MaxInt32),
		checkRange("ChunkSize", c.ChunkSize, MinReceiveLimit, math.MaxInt),
		checkRange("MaxQueueBytes", c.MaxQueueBytes, 0, math.MaxInt64),
		checkRange("GRPCWindow", c.GRPCWindow, -1, math.MaxInt32),
		checkRange("SnapshotTimeout", c.SnapshotTimeout, 0, math.MaxInt64),
		c.checkTLS(),
	)
}

func checkOneOf(field, value string, valid ...string) error {
	if slices.Contains(valid, value) {
		return nil
	}
	return fmt.Errorf("transport: Config.%s is %q, but must be one of %s", field, value, strings.Join(valid, ", "))
}

func checkRange[T ~int | ~int64](field string, value, low, high T) error {
	switch {
	case value < low:
		return fmt.Errorf("transport: Config.%s is %v, but must be at least %v", field, value, low)
	case value > high:
		return fmt.Errorf("transport: Config.%s is %v, but must be at most %v", field, value, high)
	}
	return nil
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
