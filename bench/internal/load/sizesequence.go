package load

import (
	"math"
	"math/rand/v2"
	"sync"
)

// The blocks of a blockDraw. The first one has chosenInFirstBlock operations of its size, and each
// further one multiplies their total by blockGrowth.
//
// Blocks of a fixed length would limit how long a burst can be, and so lower the p99 of a long run: by a
// quarter or more with eight large operations each. With this growth, it is 5% lower than with independent
// draws, for a link that is two thirds full.
const (
	chosenInFirstBlock = 8
	blockGrowth        = 3
)

// A blockDraw chooses the operations that have one size. It divides them into blocks, and gives each
// block exactly its share, at random places (Knuth, The Art of Computer Programming, section 3.4.2,
// Algorithm S).
type blockDraw struct {
	ratio float64
	// Both pairs count from the first operation: what has been drawn so far, and what will have been at the
	// end of the current block.
	drawn, drawnChosen float64
	end, endChosen     float64
}

// next reports whether the next operation is chosen.
func (d *blockDraw) next(random *rand.Rand) bool {
	if d.drawn == d.end {
		d.endChosen = max(chosenInFirstBlock, blockGrowth*d.endChosen)
		d.end = math.Round(d.endChosen / d.ratio)
	}
	isChosen := random.Float64()*(d.end-d.drawn) < d.endChosen-d.drawnChosen
	d.drawn++
	if isChosen {
		d.drawnChosen++
	}
	return isChosen
}

// A sizeSequence decides the sizes of the operations of one type. It depends only on the seed, the
// type and the shares of the sizes, and is safe for concurrent use.
type sizeSequence struct {
	mu     sync.Mutex
	random *rand.Rand
	draws  []blockDraw // for each part of the layout but the last, which takes the rest
}

func newSizeSequence(layout sizeLayout, seed uint64, opType Class) *sizeSequence {
	s := &sizeSequence{
		random: rand.New(rand.NewPCG(seed, 2*uint64(opType)+1)), //nolint:gosec // the load must be reproducible
	}
	for _, part := range layout[:len(layout)-1] {
		s.draws = append(s.draws, blockDraw{ratio: part.ratio})
	}
	return s
}

// next returns the part of the layout to which the next operation belongs.
func (s *sizeSequence) next() (part int) {
	if len(s.draws) == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for part < len(s.draws) && !s.draws[part].next(s.random) {
		part++
	}
	return part
}
