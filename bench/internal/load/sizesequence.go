package load

import (
	"math"
	"math/rand/v2"
	"sync"
)

// The blocks of a largeSequence. The first one has largeInFirstBlock large operations, and each further one
// multiplies their total by blockGrowth.
//
// Blocks of a fixed length would limit how long a burst can be, and so lower the p99 of a long run: by a
// quarter or more with eight large operations each. With this growth, it is 5% lower than with independent
// draws, for a link that is two thirds full.
const (
	largeInFirstBlock = 8
	blockGrowth       = 3
)

// A largeSequence decides which operations of a load are large. It divides them into blocks, and gives each
// block exactly its share, at random places (Knuth, The Art of Computer Programming, section 3.4.2,
// Algorithm S). The sequence depends only on the seed and the ratio. It is safe for concurrent use.
type largeSequence struct {
	ratio float64

	mu     sync.Mutex
	random *rand.Rand
	// Both pairs count from the first operation: what has been drawn so far, and what will have been at the
	// end of the current block.
	drawn, drawnLarge float64
	end, endLarge     float64
}

func newLargeSequence(c *Config) *largeSequence {
	return &largeSequence{
		ratio:  c.Large.ratio(),
		random: rand.New(rand.NewPCG(c.Seed, 1)), //nolint:gosec // the load must be reproducible
	}
}

// next reports whether the next operation is large.
func (s *largeSequence) next() bool {
	if s.ratio == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.drawn == s.end {
		s.endLarge = max(largeInFirstBlock, blockGrowth*s.endLarge)
		s.end = math.Round(s.endLarge / s.ratio)
	}
	isLarge := s.random.Float64()*(s.end-s.drawn) < s.endLarge-s.drawnLarge
	s.drawn++
	if isLarge {
		s.drawnLarge++
	}
	return isLarge
}
