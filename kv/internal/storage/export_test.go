package storage

import (
	"encoding/binary"
	"hash/crc32"
)

// Seal corrects the checksums and lengths of a segment, so that fuzzing reaches the code
// behind them. The result has a header and complete records.
func Seal(b []byte, incarnation uint64) []byte {
	out := appendSegmentHeader(nil, incarnation, 1, 0)
	seed := segmentHeaderCRC(out)
	for len(b) > recordHeaderSize {
		head, rest := b[:recordHeaderSize], b[recordHeaderSize:]
		n := min(int(head[4]), len(rest))
		at := len(out)
		out = append(out, head...)
		out = append(out, rest[:n]...)
		for len(out)%recordAlign != 0 {
			out = append(out, 0)
		}
		r := out[at:]
		binary.LittleEndian.PutUint32(r[4:], uint32(n))
		binary.LittleEndian.PutUint64(r[8:], 0)
		binary.LittleEndian.PutUint32(r[16:], crc32.Checksum(r[recordHeaderSize:], castagnoli))
		r[20] = kindMessage
		binary.LittleEndian.PutUint32(r, recordCRC(seed, int64(at), r))
		b = rest[n:]
	}
	return append(out, b...)
}
