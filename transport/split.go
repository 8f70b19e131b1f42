package transport

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// MaxEntrySize returns the size of the largest encoded raftpb.Entry that the given
// [Config.Chunking] can send in frames of at most maxFrameSize bytes; see [MaxFrameSize]. If the
// strategy cuts entries, the result is always 256 MiB.
func MaxEntrySize(chunking string, maxFrameSize int) uint64 {
	if LookupChunking(chunking).CutsEntries {
		return maxEntryData
	}
	return uint64(max(0, maxFieldContent(maxFrameSize-appendOverhead)))
}

// FittingAppendSize returns a value for Raft's MaxSizePerMsg with which every append of several
// entries fits into a frame of maxFrameSize bytes, which is half that size; see [MaxFrameSize].
// maxFrameSize must result from a limit of at least [MinReceiveLimit].
func FittingAppendSize(maxFrameSize int) int {
	// MaxSizePerMsg ignores the tag and the length of each entry, which add half to the smallest one
	// (pitfall "MaxSizePerMsg is not a hard limit"). The entries thus take at most three quarters
	// of the frame, and the rest holds appendOverhead.
	return maxFrameSize / 2
}

// errTooLarge returns the error for a frame that a peer needs but cannot accept. It suggests a lower
// append-size only if each of the frame's entries would fit on its own, since Raft never cuts one.
func errTooLarge(size, limit int, entries []*pb.Entry) error {
	remedies := "raise max-message-size on the follower, or set chunking=fragment on all nodes"
	exceedsLimit := func(e *pb.Entry) bool { return appendOverhead+fieldSize(entrySize(e)) > limit }
	if len(entries) > 1 && !slices.ContainsFunc(entries, exceedsLimit) {
		remedies = fmt.Sprintf("set append-size=%d or chunking=fragment on all nodes, "+
			"or raise max-message-size on the follower", FittingAppendSize(limit))
	}
	return &tooLargeError{size: size, limit: limit, remedies: remedies}
}

type tooLargeError struct {
	size, limit int // in bytes
	remedies    string
}

func (e *tooLargeError) Error() string {
	return fmt.Sprintf("message too large: %d bytes exceed the limit of %d; %s", e.size, e.limit, e.remedies)
}

// split divides m into frames of at most limit encoded bytes, and appends them to dst in sending
// order. It does not modify m, and the frames share its entries.
//
// split returns an error if the chunking strategy cannot fit the message or one of its entries into
// the limit. Any frames that it returns with the error carry the preceding entries.
func split(chunking string, dst []frame, m *pb.Message, limit int) ([]frame, error) {
	whole := newFrame(m, 0, len(m.Entries))
	if whole.encodedSize() <= limit {
		return append(dst, whole), nil
	}
	strategy := LookupChunking(chunking)
	if !isSplittable(m) || !strategy.SplitsAppends() {
		return dst, errTooLarge(whole.encodedSize(), limit, m.Entries)
	}
	return strategy.splitAppend(dst, m, limit)
}

// appendRest completes the frames that split has returned with an error, by one with the rest of m.
func appendRest(frames []frame, m *pb.Message) []frame {
	start := 0
	for i := range frames {
		start += len(frames[i].Entries)
	}
	return append(frames, newFrame(m, start, len(m.Entries)))
}

// isSplittable reports whether m has entries that may travel in several frames. Each part of a forwarded
// proposal is a proposal of its own.
func isSplittable(m *pb.Message) bool { return hasLogEntries(m) || m.GetType() == pb.MsgProp }

// entryCutter appends the frames for m.Entries[i], which does not fit into one frame, to dst.
type entryCutter func(dst []frame, m *pb.Message, i, limit int) []frame

// packEntries splits an append between its entries, and fills each frame greedily. If cut is nil, it
// fails at the first entry that does not fit into a frame.
func packEntries(dst []frame, m *pb.Message, limit int, cut entryCutter) ([]frame, error) {
	// The current frame holds m.Entries[start:i] and is at most size bytes.
	start := 0
	size := appendOverhead
	for i, e := range m.Entries {
		entryFieldSize := fieldSize(entrySize(e))
		if size+entryFieldSize <= limit {
			size += entryFieldSize
			continue
		}

		// The entry starts a new frame.
		if i > start {
			dst = append(dst, newFrame(m, start, i))
		}
		start = i
		size = appendOverhead + entryFieldSize
		if size <= limit {
			continue
		}

		// The entry does not even fit into a frame of its own.
		if cut == nil {
			return dst, errTooLarge(size, limit, m.Entries[i:i+1])
		}
		dst = cut(dst, m, i, limit)
		start = i + 1
		size = appendOverhead
	}
	if start < len(m.Entries) {
		dst = append(dst, newFrame(m, start, len(m.Entries)))
	}
	return dst, nil
}

// newFrame returns a frame that carries m.Entries[start:end].
func newFrame(m *pb.Message, start, end int) frame {
	return frame{Header: encodeHeader(m, start), Entries: m.Entries[start:end:end]}
}

// appendFragments splits the encoding of m.Entries[i] into frames and appends them to dst. The
// encoding is the entry's prefix followed by its data, which is not copied.
//
// The first fragment is the short one, because codec=proto has to copy its data to join it with the
// prefix. A frame for the prefix alone would cost peer-transport=unary another round trip. Receivers
// accept fragments of any size.
func appendFragments(dst []frame, m *pb.Message, i, limit int) []frame {
	e := m.Entries[i]
	prefix := appendEntryPrefix(make([]byte, 0, entryPrefixSize(e)), e)
	total := len(prefix) + len(e.Data)

	fullSize := maxFragmentData(limit, false)
	laterFragments := (total - maxFragmentData(limit, true) + fullSize - 1) / fullSize
	firstDataSize := max(0, len(e.Data)-laterFragments*fullSize)
	dst = append(dst, frame{
		Header:   encodeHeader(m, i),
		Fragment: fragment{Total: uint64(total), Data: [][]byte{prefix, e.Data[:firstDataSize]}},
		cutFrom:  e,
	})

	offset := len(prefix) + firstDataSize
	for data := range slices.Chunk(e.Data[firstDataSize:], fullSize) {
		dst = append(dst, frame{
			Fragment: fragment{Offset: uint64(offset), Total: uint64(total), Data: [][]byte{data}},
			cutFrom:  e,
		})
		offset += len(data)
	}
	return dst
}
