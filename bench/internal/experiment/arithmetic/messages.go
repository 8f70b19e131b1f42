package arithmetic

import (
	"math"

	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/results/param"
	"raftlab/kv/setting"
	"raftlab/transport"
)

// entryOverhead is an upper bound on the bytes that surround a value in a message between nodes:
// the index and term of the Raft entry, and the header, tags and default key of the command.
const entryOverhead = 116

// AppendLimits are the settings of the write path that bound an append.
type AppendLimits struct {
	// SplitsAppends reports that the chunking strategy splits an append that exceeds MessageSize.
	SplitsAppends bool
	// MessageSize, AppendSize and AppendCount are max-message-size, append-size and append-count.
	MessageSize, AppendSize setting.Size
	AppendCount             int
}

// MessageLimits decide whether the messages of a variant fit into max-message-size.
type MessageLimits struct {
	AppendLimits
	// ChunkSize is chunk-size.
	ChunkSize setting.Size
	// maxEntrySize bounds each of the entries that AppendCount counts. It is 0 if there is no such bound.
	maxEntrySize setting.Size
}

// MessageLimitsOf returns the limits of a variant. usesCount says whether append-count has an effect on it.
func MessageLimitsOf(s *variant.Spec, usesCount bool) MessageLimits {
	path := WritePath(s)
	l := MessageLimits{ChunkSize: path.ChunkSize}
	l.AppendLimits = AppendLimits{
		SplitsAppends: transport.LookupChunking(path.Chunking).SplitsAppends(),
		MessageSize:   path.MaxMessageSize,
		AppendSize:    path.AppendSize,
		AppendCount:   path.AppendCount,
	}
	if usesCount && !path.PacksEntries { // a packed entry holds many puts
		l.maxEntrySize = LargestValue(&s.Load) + entryOverhead + extraKeySize(&s.Load)
	}
	if path.SendsWholeAppends {
		l.SplitsAppends = false
		l.maxEntrySize = min(l.maxEntrySize, path.ChunkSize+entryOverhead)
	}
	return l
}

// MaxAppendSize returns the largest safe value of append-size if appends are not split.
func (l MessageLimits) MaxAppendSize() setting.Size {
	return setting.Size(transport.FittingAppendSize(int(l.MessageSize)))
}

// MaxAppendCount returns the largest safe value of append-count if appends are not split, or 0 if there is none.
func (l MessageLimits) MaxAppendCount() int {
	if l.maxEntrySize == 0 {
		return 0
	}
	return int(l.MessageSize / l.maxEntrySize)
}

// AppendsFit reports whether appends are split, or else kept within a message by their size or their count.
func (l MessageLimits) AppendsFit() bool {
	sizeByCount := float64(l.AppendCount) * float64(l.maxEntrySize)
	return l.SplitsAppends || l.AppendSize <= l.MaxAppendSize() || sizeByCount > 0 && sizeByCount <= float64(l.MessageSize)
}

// MaxConcurrentPuts returns how many puts may be in flight without adding up to an oversized append.
// That is at least one.
func MaxConcurrentPuts(s *variant.Spec) int {
	limits := MessageLimitsOf(s, false)
	if limits.MessageSize == 0 || limits.AppendsFit() {
		return math.MaxInt
	}
	return max(1, int(limits.MaxAppendSize()/(LargestValue(&s.Load)+entryOverhead+extraKeySize(&s.Load))))
}

// MaxValueSize returns the size up to which the values of puts are certain to fit into the messages between nodes.
func MaxValueSize(s *variant.Spec) setting.Size {
	path := WritePath(s)
	maxFrameSize := transport.MaxFrameSize(path.Compression, int(path.MaxMessageSize))
	overhead := uint64(entryOverhead + extraKeySize(&s.Load))
	return setting.Size(max(transport.MaxEntrySize(path.Chunking, maxFrameSize), overhead) - overhead)
}

// HasOversizedValues reports whether the load puts values above [MaxValueSize] into nodes that reject them, or
// that stall on them.
func HasOversizedValues(s *variant.Spec) bool {
	isReadOnly := s.Op == param.OpGet.Value || s.Op == param.OpScan.Value
	// A packed entry is limited by the message size, even if there is no follower to send it to.
	limitsEntries := s.HasFollowers() || WritePath(s).PacksEntries
	return s.HasDesign() && limitsEntries && !isReadOnly && LargestValue(&s.Load) > MaxValueSize(s)
}

// UnaryChunkSize returns the size of the chunks into which the leader cuts a large write if each is a unary RPC, and
// otherwise 0.
func UnaryChunkSize(s *variant.Spec) setting.Size {
	m := newModel(s)
	if !m.isUnary() || len(m.followers) == 0 || !transport.LookupChunking(m.leader.Chunking).CutsEntries {
		return 0
	}
	size, _ := m.frameSize(&m.followers[0])
	return size
}
