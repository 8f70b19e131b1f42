package transport

import pb "go.etcd.io/raft/v3/raftpb"

// ChunkingReactive learns the limit of a peer from the first rejection, and from then on splits
// appends between entries. It shows what it costs not to exchange limits in advance.
const ChunkingReactive = "reactive"

var reactiveChunking = ChunkingStrategy{
	Name:        ChunkingReactive,
	Help:        "learns the size limit from the first rejection, and from then on splits appends between entries",
	ChunkSize:   LimitsNothing,
	LearnsLimit: true,
	splitAppend: func(dst []frame, m *pb.Message, limit int) ([]frame, error) {
		return packEntries(dst, m, limit, nil)
	},
}
