package transport

// ChunkingPaced has the leader spread a large command over several entries, so that small writes can
// pass it. Within the transport it behaves like [ChunkingFragment], because an entry may still exceed
// a frame: a peer may have a lower limit, or the entry may hold many small commands.
const ChunkingPaced = "paced"

var pacedChunking = ChunkingStrategy{
	Name: ChunkingPaced,
	Help: "is like fragment, but cuts large commands into log entries and proposes them only as fast as they " +
		"commit, so small writes can overtake them",
	ChunkSize:          LimitsCommands,
	SuggestedChunkSize: 32 << 10,
	CutsEntries:        true,
	splitAppend:        fragmentChunking.splitAppend,
}
