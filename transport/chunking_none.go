package transport

// ChunkingNone never splits an append. The peer's gRPC rejects one that exceeds its receive limit.
const ChunkingNone = "none"

var noChunking = ChunkingStrategy{
	Name:      ChunkingNone,
	Help:      "never splits an append",
	ChunkSize: LimitsNothing,
}
