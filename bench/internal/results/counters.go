package results

// Keys in Trial.Counters.
const (
	// CounterWireBytes counts the bytes sent between nodes, after compression and including snapshots.
	CounterWireBytes = "wire_bytes_sent"

	CounterAppends          = "peer_appends"                     // Raft messages with log entries
	CounterAppendChunks     = "peer_append_chunks"               // gRPC messages that carried them
	CounterAppendEntries    = "peer_append_entries"              // log entries in them
	CounterRejectedTooLarge = "peer_messages_rejected_too_large" // by the receiver
	CounterDroppedTooLarge  = "peer_messages_dropped_too_large"  // by the sender

	CounterCommands       = "commands_proposed"
	CounterReads          = "reads"           // those that need a ReadIndex round
	CounterSnapshotsTaken = "snapshots_taken" // for followers
	CounterSnapshotsSaved = "snapshots_saved" // to disk
	CounterElections      = "elections_won"

	CounterSnapshotsInstalled = "snapshots_installed" // received from a leader
)
