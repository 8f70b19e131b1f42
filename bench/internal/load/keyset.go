package load

import "math/bits"

// KeySet is a set of key indexes, with one bit for each. The zero value is the empty set.
type KeySet []byte

// Add adds an index, which must not be negative.
func (s *KeySet) Add(index int) {
	if missing := index/8 + 1 - len(*s); missing > 0 {
		*s = append(*s, make([]byte, missing)...)
	}
	(*s)[index/8] |= 1 << (index % 8)
}

// Has reports whether the set contains an index.
func (s KeySet) Has(index int) bool { return index/8 < len(s) && s[index/8]&(1<<(index%8)) != 0 }

// Len returns the number of indexes in the set.
func (s KeySet) Len() (count int) {
	for _, b := range s {
		count += bits.OnesCount8(b)
	}
	return count
}

// End returns the highest index plus one, or 0 if the set is empty.
func (s KeySet) End() int {
	if len(s) == 0 {
		return 0
	}
	last := len(s) - 1 // this byte is never 0, because indexes are never removed
	return 8*last + bits.Len8(s[last])
}
