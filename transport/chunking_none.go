package transport

// ChunkingNone never splits a message, and drops those that exceed the receive limit of the peer.
const ChunkingNone = "none"

var noChunking = ChunkingStrategy{
	Name:      ChunkingNone,
	Help:      "never splits an append",
	ChunkSize: LimitsNothing,
}
