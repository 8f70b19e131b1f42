package transport

import (
	"sync/atomic"
	"time"

	"raftlab/internal/metric"
)

// PeerStats describes the connections to one peer.
type PeerStats struct {
	ID      uint64
	Address string
	Problem string // why nothing can be sent; empty if the peer is fine

	Connected  bool          `gauge:"connected" usage:"1 if all lanes to the peer are connected"`
	Rejected   bool          `gauge:"rejected" usage:"1 if the peer answers, but refuses this node"`
	LinkDelay  time.Duration `gauge:"link_delay_nanos" usage:"simulated delay of what is sent to the peer"`
	QueueBytes uint64        `gauge:"queue_bytes" usage:"bytes of messages queued for the peer or being sent"`
	*Counters
}

// Counters are the live totals of one peer since it was added, across connections.
type Counters struct {
	ReceiveLimitBytes atomic.Uint64 `gauge:"receive_limit_bytes" usage:"largest gRPC message that the peer accepts; 0 before its Hello"`

	Dials            atomic.Uint64 `counter:"dials" usage:"connections opened"`
	MessagesSent     atomic.Uint64 `counter:"messages_sent" usage:"raft messages sent, without snapshots"`
	WireBytesSent    atomic.Uint64 `counter:"wire_sent_bytes" usage:"bytes of frames on the network: compressed, with five bytes of gRPC header each"`
	RejectedTooLarge atomic.Uint64 `counter:"messages_rejected_too_large" usage:"messages refused by the peer for their size"`

	MessagesFastPath atomic.Uint64 `counter:"messages_sent_fast_path" usage:"raft messages sent on the fast path, which bypasses grpc-go"`

	DroppedQueueFull      atomic.Uint64 `counter:"messages_dropped_queue_full" usage:"messages dropped because the peer's queue was full"`
	DroppedDisconnected   atomic.Uint64 `counter:"messages_dropped_disconnected" usage:"messages dropped because there was no connection"`
	DroppedConnectionLost atomic.Uint64 `counter:"messages_dropped_connection_lost" usage:"messages dropped because the connection broke; the first of them may have arrived"`
	DroppedTooLarge       atomic.Uint64 `counter:"messages_dropped_too_large" usage:"messages dropped because the chunking strategy can't fit them into the peer's limit"`

	MessagesLost atomic.Uint64 `counter:"messages_lost_by_fault" usage:"messages lost by a simulated fault"`

	SnapshotsSent        atomic.Uint64 `counter:"snapshots_sent" usage:"snapshots sent completely"`
	SnapshotBytesSent    atomic.Uint64 `counter:"snapshot_sent_bytes" usage:"bytes of snapshots sent"`
	SnapshotsResumed     atomic.Uint64 `counter:"snapshots_resumed" usage:"interrupted transfers that were resumed"`
	SnapshotBytesResumed atomic.Uint64 `counter:"snapshot_resumed_bytes" usage:"bytes that resuming saved"`

	FrameBytes metric.Histogram `histogram:"frame_bytes" usage:"encoded size of a frame sent"`
	RoundTrips metric.Histogram `histogram:"round_trip_nanos" usage:"time from sending a frame to its acknowledgement, without the time that the peer held the answer"`
}

// NodeStats has the counters that don't belong to a peer.
type NodeStats struct {
	Reassembly *metric.Histogram `histogram:"reassembly_nanos" usage:"time from the first to the last fragment of an entry"` // live

	DroppedUnknownPeer uint64 `counter:"messages_dropped_unknown_peer" usage:"messages dropped because this node doesn't know the receiver, or because raft forwarded them for another node"`
}

// peerCounters are kept when the peer moves to another address.
type peerCounters struct {
	Counters
	unreachable atomic.Bool            // reported since the last connection
	problem     atomic.Pointer[string] // last problem of a snapshot
}
