package transport

import (
	"bytes"
	"slices"
)

// maxPreallocation is the most by which an assembly's memory exceeds the bytes that have arrived. It also means
// that an eighth of the data is copied twice.
const maxPreallocation = 8

// minPieceSize keeps the slice headers of tiny pieces from outweighing their data.
const minPieceSize = 64

// assembly collects the pieces of an entry or a snapshot into one slice. A sender that declares a size and then
// hangs must not cost that much memory, and a slice that grows with the data would take several times its size.
// So an assembly keeps the first pieces apart, and allocates the whole once they justify it.
type assembly struct {
	size     int // as declared by the sender, or 0 if unknown
	received int
	pieces   [][]byte // until whole is allocated
	whole    []byte
}

// write copies the next bytes.
func (a *assembly) write(parts ...[]byte) {
	a.received += totalLen(parts)
	if a.whole == nil && (a.size == 0 || a.received < a.size/maxPreallocation) {
		if last := len(a.pieces) - 1; last >= 0 && len(a.pieces[last]) < minPieceSize {
			parts, a.pieces = append([][]byte{a.pieces[last]}, parts...), a.pieces[:last]
		}
		a.pieces = append(a.pieces, slices.Concat(parts...))
		return
	}
	if a.whole == nil {
		parts, a.pieces = append(a.pieces, parts...), nil
		if a.received == a.size {
			a.whole = bytes.Join(parts, nil) // unlike make, Join does not zero the memory first
			return
		}
		a.whole = make([]byte, 0, a.size)
	}
	for _, part := range parts {
		a.whole = append(a.whole, part...)
	}
}

// bytes returns all that has been written.
func (a *assembly) bytes() []byte {
	if a.whole == nil {
		return slices.Concat(a.pieces...)
	}
	return a.whole
}
