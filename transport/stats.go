package transport

import (
	"maps"
	"slices"
	"sync/atomic"

	"raftlab/internal/instrument"
)

// PeerStats describes the connections to one peer. The struct tags of this and the following types
// give each metric's name and help text in a node's status and in Prometheus.
type PeerStats struct {
	// ID is the peer's Raft ID.
	ID uint64
	// Address is the address of the peer port.
	Address string
	// Problem explains why messages or snapshots do not reach the peer. It is empty if the peer is
	// healthy. It is meant for people, and its wording may change.
	Problem string

	// Connected is true if all lanes are connected.
	Connected bool `gauge:"connected" usage:"1 if all lanes to the peer are connected"`
	// LinkBroken is true if Problem concerns the link itself, and not just one append or snapshot.
	LinkBroken bool `gauge:"link_broken" usage:"1 if the link to the peer has failed, even if only for large packets"`
	// Rejected is true if the peer is reachable but rejects this node.
	Rejected bool `gauge:"rejected" usage:"1 if the peer is reachable but rejects this node"`
	// QueueBytes is the size of the messages that are queued or being sent, in all lanes.
	QueueBytes uint64 `gauge:"queue_bytes" usage:"bytes of messages that are queued for the peer or being sent"`

	// Counters points to the live counters, which keep changing. Callers must only read them.
	*Counters
}

// Counters holds the totals for one peer since it was added, across reconnects.
type Counters struct {
	// ReceiveLimitBytes is the peer's MaxMessageSize, or zero before the first handshake.
	ReceiveLimitBytes atomic.Uint64 `gauge:"receive_limit_bytes" usage:"largest gRPC message that the peer accepts, or 0 before the first handshake"`
	// Dials counts connection attempts.
	Dials atomic.Uint64 `counter:"dials" usage:"attempts to connect to the peer"`

	// MessagesSent counts the Raft messages sent, excluding snapshots. In all counters, messages that
	// a lane has merged count as one.
	MessagesSent atomic.Uint64 `counter:"messages_sent" usage:"Raft messages sent, excluding snapshots"`
	// AppendsSent counts the subset of MessagesSent that carried log entries.
	AppendsSent atomic.Uint64 `counter:"appends_sent" usage:"Raft messages with log entries sent"`
	// EntriesSent counts the log entries in AppendsSent.
	EntriesSent atomic.Uint64 `counter:"entries_sent" usage:"log entries in appends_sent"`
	// AppendChunksSent counts the frames that carried AppendsSent.
	AppendChunksSent atomic.Uint64 `counter:"append_chunks_sent" usage:"gRPC messages that carried log entries; exceeds appends_sent if appends are split"`
	// BlockingAppends counts the subset of AppendsSent that would hold up a heartbeat in the same lane.
	BlockingAppends atomic.Uint64 `counter:"appends_blocking_lane" usage:"appends that kept their lane busy for long enough to hold up a heartbeat, if it shared the lane"`
	// EntryBytesResent is the data of the entries that had been sent before in the same term. An
	// entry counts as sent once the lane starts to pass its append to gRPC, even if the stream fails
	// before all of it has crossed the network.
	EntryBytesResent atomic.Uint64 `counter:"entry_resent_bytes" usage:"bytes of log entries that were sent again in the same term, by Raft or after a rejection"`
	// WireBytesSent is the size of all frames after compression, including those of snapshots and gRPC's
	// message headers.
	WireBytesSent atomic.Uint64 `counter:"wire_sent_bytes" usage:"bytes of messages and snapshots sent, after compression and including gRPC's 5-byte message header"`
	// CompressionSavedBytes is the amount by which compression has shrunk those frames. Frames that it
	// has enlarged count as zero.
	CompressionSavedBytes atomic.Uint64 `counter:"compression_saved_bytes" usage:"bytes by which compression shrank the messages and snapshots sent"`
	// RejectedTooLarge counts the messages that the peer rejected for exceeding its receive limit.
	RejectedTooLarge atomic.Uint64 `counter:"messages_rejected_too_large" usage:"messages that the peer rejected for exceeding its receive limit"`

	// ChunkSizeReached counts the appends that Config.ChunkSize split or kept from being merged.
	ChunkSizeReached atomic.Uint64 `counter:"chunk_size_reached" usage:"appends that chunk-size split, or kept from being merged"`
	// MessageSizeReached counts the appends that the peer's receive limit split, rejected or kept from
	// being merged, and the snapshot frames that it cut short.
	MessageSizeReached atomic.Uint64 `counter:"max_message_size_reached" usage:"appends and snapshot chunks that the peer's max-message-size limited"`
	// MergeCountReached counts the appends that Config.MaxAppendCount kept from being merged.
	MergeCountReached atomic.Uint64 `counter:"merged_append_count_reached" usage:"appends that append-count kept from being merged"`
	// MergeSizeReached counts the appends that Config.MaxAppendSize kept from being merged.
	MergeSizeReached atomic.Uint64 `counter:"merged_append_size_reached" usage:"appends that append-size kept from being merged"`
	// WindowReached counts the writes that left at most a quarter of the peer's flow-control window,
	// which is when gRPC may have to wait.
	WindowReached atomic.Uint64 `counter:"grpc_window_reached" usage:"writes to a connection that left at most a quarter of the peer's flow-control window"`
	// FullWriteBuffers counts the writes that were as large as Config.GRPCWriteBuffer allows.
	FullWriteBuffers atomic.Uint64 `counter:"full_write_buffers" usage:"writes to a connection that were as large as grpc-write-buffer allows"`

	// DroppedQueueFull counts the messages dropped because of backpressure.
	DroppedQueueFull atomic.Uint64 `counter:"messages_dropped_queue_full" usage:"messages dropped because the peer's queue was full"`
	// DroppedDisconnected counts the messages dropped while a lane had no connection.
	DroppedDisconnected atomic.Uint64 `counter:"messages_dropped_disconnected" usage:"messages dropped because there was no connection to the peer"`
	// DroppedConnectionLost counts the messages that were being sent when a connection broke.
	DroppedConnectionLost atomic.Uint64 `counter:"messages_dropped_connection_lost" usage:"messages dropped because the connection broke while they were being sent; the first one may have arrived"`
	// DroppedTooLarge counts the subset of RejectedTooLarge that chunking could not make smaller.
	DroppedTooLarge atomic.Uint64 `counter:"messages_dropped_too_large" usage:"messages that the peer rejected, and that the chunking strategy cannot fit into its receive limit"`

	// SnapshotsSent counts completed snapshot transfers.
	SnapshotsSent atomic.Uint64 `counter:"snapshots_sent" usage:"snapshot transfers completed"`
	// SnapshotsAbandoned counts the calls of [Transport.AbandonSnapshot].
	SnapshotsAbandoned atomic.Uint64 `counter:"snapshots_abandoned" usage:"snapshot transfers canceled because of a compaction, memory pressure or a new leader"`
	// SnapshotBytesSent is the snapshot data sent, including that of failed transfers.
	SnapshotBytesSent atomic.Uint64 `counter:"snapshot_sent_bytes" usage:"bytes of snapshot data sent"`
	// SnapshotChunkSizeReached counts the snapshot frames that Config.ChunkSize cut short.
	SnapshotChunkSizeReached atomic.Uint64 `counter:"snapshot_chunk_size_reached" usage:"snapshot chunks that chunk-size limited"`
	// SnapshotRateReached counts the snapshot frames that had to wait because of Config.SnapshotRate.
	SnapshotRateReached atomic.Uint64 `counter:"snapshot_rate_reached" usage:"snapshot chunks that snapshot-rate delayed"`
	// SnapshotsResumed counts the transfers that continued an interrupted one.
	SnapshotsResumed atomic.Uint64 `counter:"snapshots_resumed" usage:"interrupted snapshot transfers that were resumed"`
	// SnapshotBytesResumed is the snapshot data that resumed transfers did not have to send again.
	SnapshotBytesResumed atomic.Uint64 `counter:"snapshot_resumed_bytes" usage:"bytes of snapshot data that resumed transfers did not have to send again"`
}

// NodeStats holds the metrics that do not belong to any one peer.
type NodeStats struct {
	// DroppedUnknownPeer counts the messages that could not be routed to a peer.
	DroppedUnknownPeer uint64 `counter:"messages_dropped_unknown_peer" usage:"messages dropped because the recipient is unknown, or because Raft forwarded them on behalf of another node"`
}

// peerCounters is the part of a peer's state that survives a change of address.
type peerCounters struct {
	Counters
	instrument.PeerHistograms

	reportedUnreachable atomic.Bool            // since a lane last connected
	snapshotProblem     atomic.Pointer[string] // why the last snapshot transfer failed, or nil
}

// PeerStats returns the state and the counters of each peer, sorted by ID.
func (t *Transport) PeerStats() []PeerStats {
	peers := *t.peers.Load()
	var stats []PeerStats
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		stats = append(stats, peers[id].stats())
	}
	return stats
}

func (t *Transport) peerHistograms(id uint64) *instrument.PeerHistograms {
	if p := (*t.peers.Load())[id]; p != nil {
		return &p.counters.PeerHistograms
	}
	return new(instrument.PeerHistograms)
}

// NodeStats returns the metrics that do not belong to any one peer.
func (t *Transport) NodeStats() NodeStats {
	return NodeStats{DroppedUnknownPeer: t.droppedUnknownPeer.Load()}
}
