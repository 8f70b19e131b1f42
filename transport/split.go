package transport

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
)

// cannotFollow returns the error for a frame that a peer needs but can't accept.
func cannotFollow(size, limit int) error {
	return fmt.Errorf("cannot follow: message %d > limit %d bytes; raise the follower's max-message-size, "+
		"or set chunking=fragment on all nodes", size, limit)
}

// MaxEntrySize returns the size of the largest encoded raftpb.Entry for a peer with a
// receive limit of limit bytes. Most strategies send an entry in one frame. With fragment,
// only the receiver's Reassembler bounds the size.
func MaxEntrySize(chunking string, limit int) uint64 {
	if chunking == ChunkingFragment {
		return maxReassembledSize
	}
	return uint64(max(0, maxField(limit-appendOverhead)))
}

// Split splits a raft message into frames of at most limit encoded bytes and appends them to
// dst in the order to send them. It doesn't modify the message; frames share its entries. It
// returns an error if chunking can't fit an entry or the message into the limit.
// The frames returned with the error carry the preceding entries and should be sent.
func Split(chunking string, dst []Frame, m *pb.Message, limit int) ([]Frame, error) {
	whole := newFrame(m, 0, len(m.Entries))
	if whole.Size() <= limit {
		return append(dst, whole), nil
	}
	if m.GetType() != pb.MsgApp || len(m.Entries) == 0 || chunking == ChunkingNone || chunking == ChunkingRaft {
		return dst, cannotFollow(whole.Size(), limit)
	}
	from, size := 0, appendOverhead
	for i, e := range m.Entries {
		n := fieldSize(entrySize(e))
		if size+n <= limit {
			size += n
			continue
		}
		if i > from {
			dst = append(dst, newFrame(m, from, i))
		}
		from, size = i, appendOverhead+n
		if size <= limit {
			continue
		}
		if chunking != ChunkingFragment {
			return dst, cannotFollow(size, limit)
		}
		dst = fragments(dst, m, i, limit)
		from, size = i+1, appendOverhead
	}
	if from < len(m.Entries) {
		dst = append(dst, newFrame(m, from, len(m.Entries)))
	}
	return dst, nil
}

// newFrame returns a frame with m.Entries[from:to].
func newFrame(m *pb.Message, from, to int) Frame {
	return Frame{Header: encodeHeader(m, from), Entries: m.Entries[from:to:to]}
}

// fragments splits the encoding of entry i.
func fragments(dst []Frame, m *pb.Message, i, limit int) []Frame {
	e := m.Entries[i]
	head := appendEntryHead(make([]byte, 0, entryHeadSize(e)), e)
	total := len(head) + len(e.Data)
	for offset := 0; offset < total; {
		first := offset == 0
		end := min(offset+maxFragmentData(limit, first), total)
		f := Frame{Fragment: Fragment{Offset: uint64(offset), Total: uint64(total), Data: [][]byte{
			head[min(offset, len(head)):min(end, len(head))],
			e.Data[max(0, offset-len(head)):max(0, end-len(head))],
		}}}
		if first {
			f.Header = encodeHeader(m, i)
		}
		dst = append(dst, f)
		offset = end
	}
	return dst
}

// EncodeMessage returns the gRPC messages that carry m to a peer.
func EncodeMessage(chunking string, m *pb.Message, maxFrameSize int) ([][]byte, error) {
	frames, err := Split(chunking, nil, m, maxFrameSize)
	if err != nil {
		return nil, err
	}
	encoded := make([][]byte, len(frames))
	for i := range frames {
		encoded[i] = appendFrame(nil, &frames[i])
	}
	return encoded, nil
}
