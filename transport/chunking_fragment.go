package transport

import pb "go.etcd.io/raft/v3/raftpb"

// ChunkingFragment splits appends into frames of at most [Config.ChunkSize] bytes, and cuts larger
// entries into fragments, which the receiver reassembles before Raft sees them.
const ChunkingFragment = "fragment"

var fragmentChunking = ChunkingStrategy{
	Name: ChunkingFragment,
	Help: "splits appends between entries and cuts oversized entries into fragments, " +
		"so values may exceed max-message-size",
	ChunkSize:   LimitsFrames,
	CutsEntries: true,
	splitAppend: func(dst []frame, m *pb.Message, limit int) ([]frame, error) {
		return packEntries(dst, m, limit, appendFragments)
	},
}
