package load

import (
	"slices"
	"sync"
	"sync/atomic"
)

// insertSequence hands out the indexes of new keys, and tracks which of them are known to exist. It
// is safe for concurrent use.
//
// Inserts complete out of order, so other operations may use only the keys below the first one that
// has not been acknowledged. An insert that fails leaves no gap: the next insert gets its key.
type insertSequence struct {
	// existing is the number of keys, from index 0, that have all been written.
	existing atomic.Int64

	mu       sync.Mutex
	next     int          // the lowest index that has never been claimed
	released []int        // claimed indexes whose inserts failed or were never sent, in ascending order
	early    map[int]bool // acknowledged indexes above existing
}

// newInsertSequence returns a sequence that follows the given number of existing keys.
func newInsertSequence(existing int) *insertSequence {
	s := &insertSequence{next: existing, early: map[int]bool{}}
	s.existing.Store(int64(existing))
	return s
}

// claim returns the index of the next key to insert. The caller must acknowledge or release it.
func (s *insertSequence) claim() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.released) > 0 {
		index := s.released[0]
		s.released = s.released[1:]
		return index
	}
	s.next++
	return s.next - 1
}

// release returns an index whose insert has not been acknowledged.
func (s *insertSequence) release(index int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	position, _ := slices.BinarySearch(s.released, index)
	s.released = slices.Insert(s.released, position, index)
}

// acknowledge records that the key with a claimed index exists.
func (s *insertSequence) acknowledge(index int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.early[index] = true
	existing := int(s.existing.Load())
	for s.early[existing] {
		delete(s.early, existing)
		existing++
	}
	s.existing.Store(int64(existing))
}
