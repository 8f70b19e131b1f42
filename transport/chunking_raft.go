package transport

// ChunkingRaft behaves like [ChunkingNone] within the transport. The caller keeps appends small by
// setting MaxSizePerMsg of Raft.
const ChunkingRaft = "raft"

var raftChunking = ChunkingStrategy{
	Name:      ChunkingRaft,
	Help:      "makes Raft build smaller appends",
	ChunkSize: LimitsAppends,
}
