package scan

import (
	"bytes"
	"math"
	"slices"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// keyRange is the half-open range [start, end). A nil end means that there is no upper bound.
type keyRange struct{ start, end []byte }

func (r keyRange) equal(other keyRange) bool {
	return bytes.Equal(r.start, other.start) && bytes.Equal(r.end, other.end)
}

func (r keyRange) contains(key []byte) bool {
	return bytes.Compare(key, r.start) >= 0 && (r.end == nil || bytes.Compare(key, r.end) < 0)
}

// rangeOf returns the range of keys that a request asks for.
func rangeOf(req *kvv1.ScanRequest) keyRange {
	if prefix := req.GetPrefix(); len(prefix) > 0 {
		return keyRange{start: prefix, end: prefixEnd(prefix)}
	}
	r := keyRange{start: req.GetStart()}
	if len(req.GetEnd()) > 0 {
		r.end = req.GetEnd()
	}
	return r
}

// prefixEnd returns the smallest key that is greater than all keys with the given prefix, or nil if
// there is none.
func prefixEnd(prefix []byte) []byte {
	for i, b := range slices.Backward(prefix) {
		if b < math.MaxUint8 {
			end := bytes.Clone(prefix[:i+1])
			end[i]++
			return end
		}
	}
	return nil
}
