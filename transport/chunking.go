package transport

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// chunkingStrategies is the table of all strategies, in the order in which help texts list them. The
// chunking setting, its validation, the conformance tests and the benchmarks all derive from it.
var chunkingStrategies = []ChunkingStrategy{
	noChunking,
	raftChunking,
	reactiveChunking,
	fragmentChunking,
	pacedChunking,
}

// ChunkingStrategy describes one way to replicate more data than fits into a gRPC message.
type ChunkingStrategy struct {
	// Name is the value of [Config.Chunking] that selects the strategy.
	Name string
	// Help completes a sentence that begins with the name.
	Help string
	// ChunkSize declares what the chunk size limits, and thereby makes it do so.
	ChunkSize ChunkSizeEffect
	// SuggestedChunkSize, if not 0, is a chunk size in bytes with which to try the strategy, because it gains
	// little with the default.
	SuggestedChunkSize int
	// CutsEntries is true if the strategy can send an entry that is larger than a frame. Otherwise a
	// node rejects the writes that do not fit into one.
	CutsEntries bool
	// LearnsLimit is true if the sender ignores the receive limit that a peer announces. It learns the
	// limit from a rejection, and then sends the unacknowledged messages again.
	LearnsLimit bool

	// splitAppend is called for an append that does not fit into one frame, and has the contract of
	// [split]. If it is nil, such an append is sent whole, and rejected.
	splitAppend func(dst []frame, m *pb.Message, limit int) ([]frame, error)
}

// ChunkSizeEffect says what the chunk size limits, besides the frames of snapshots. The zero value is
// invalid, so that no strategy ignores the chunk size by accident.
type ChunkSizeEffect int

// The effects of the chunk size. Package kv/node implements those on appends and entries.
const (
	// LimitsNothing leaves only the peer's receive limit.
	LimitsNothing ChunkSizeEffect = iota + 1
	// LimitsAppends derives the default of Raft's MaxSizePerMsg from the chunk size; see [FittingAppendSize].
	LimitsAppends
	// LimitsFrames limits the size of every frame.
	LimitsFrames
	// LimitsCommands is like LimitsFrames, but the leader also cuts a larger command into several
	// entries, and proposes them only as fast as they commit.
	LimitsCommands
)

// ChunkingStrategies returns all strategies. The caller owns the slice.
func ChunkingStrategies() []ChunkingStrategy { return slices.Clone(chunkingStrategies) }

// LookupChunking returns the strategy with the given name, or the zero value if there is none.
func LookupChunking(name string) ChunkingStrategy {
	for _, s := range chunkingStrategies {
		if s.Name == name {
			return s
		}
	}
	return ChunkingStrategy{}
}

// SplitsAppends reports whether the transport may send an append in several frames.
func (s ChunkingStrategy) SplitsAppends() bool { return s.splitAppend != nil }

// UsesChunkSize reports whether the chunk size affects how the log is replicated.
func (s ChunkingStrategy) UsesChunkSize() bool { return s.ChunkSize > LimitsNothing }

// BoundsFrames reports whether no frame exceeds the chunk size.
func (s ChunkingStrategy) BoundsFrames() bool { return s.ChunkSize >= LimitsFrames }
