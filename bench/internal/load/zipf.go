package load

import (
	"math"
	"math/rand/v2"
)

const (
	// zipfExponent is the skew of all zipfian distributions. It is YCSB's "zipfian constant".
	zipfExponent = 0.99
	// scrambledRanks is the number of ranks that key-distribution=zipfian spreads over the keys. As in
	// YCSB, it does not depend on the number of keys, so the most popular key always receives about
	// 3.8% of the operations.
	scrambledRanks = 10_000_000_000
)

// zipf draws ranks from Zipf's distribution. The zero value is ready to use.
//
// It uses rejection-inversion sampling (Hörmann and Derflinger, "Rejection-inversion to generate
// variates from monotone discrete distributions", 1996), which is exact and takes constant time even
// if the number of ranks changes between calls. rand.Zipf supports only exponents above 1.
type zipf struct {
	ranks   int64   // in the previous call
	maxArea float64 // zipfArea(ranks + 0.5)
}

var (
	// zipfMinArea gives the first rank an area of exactly its weight, so that it is never rejected.
	zipfMinArea = zipfArea(1.5) - 1
	// zipfSqueeze is the distance below a rank within which a point is certain to be accepted.
	zipfSqueeze = 2 - zipfAreaInverse(zipfArea(2.5)-zipfWeight(2))
)

// draw returns a rank in [0, ranks). The probability of rank r is proportional to
// 1/(r+1)^zipfExponent.
func (z *zipf) draw(random *rand.Rand, ranks int64) int64 {
	if z.ranks != ranks {
		z.ranks = ranks
		z.maxArea = zipfArea(float64(ranks) + 0.5)
	}
	for {
		area := zipfMinArea + random.Float64()*(z.maxArea-zipfMinArea)
		x := zipfAreaInverse(area)
		k := min(max(math.Round(x), 1), float64(ranks))
		if k-x <= zipfSqueeze || area >= zipfArea(k+0.5)-zipfWeight(k) {
			return int64(k) - 1
		}
	}
}

func zipfWeight(x float64) float64 { return math.Pow(x, -zipfExponent) }

// zipfArea returns the integral of zipfWeight from 1 to x.
func zipfArea(x float64) float64 {
	return math.Expm1((1-zipfExponent)*math.Log(x)) / (1 - zipfExponent)
}

func zipfAreaInverse(area float64) float64 {
	return math.Exp(math.Log1p((1-zipfExponent)*area) / (1 - zipfExponent))
}

// keyOfRank maps a rank to one of the given number of keys, so that popular keys are not neighbors.
//
// It is a jump consistent hash (Lamping and Veach, "A fast, minimal memory, consistent hash
// algorithm", 2014): an inserted key takes over its share of the ranks, and all other ranks stay with
// their keys. With a remainder, every insert would make other keys popular.
func keyOfRank(rank int64, keys int) int {
	random := newWyrand(uint64(rank), 0)
	key := 0.0
	for {
		next := math.Floor((key + 1) / (1 - unitInterval(random.Uint64())))
		if next >= float64(keys) {
			return int(key)
		}
		key = next
	}
}

// unitInterval scales a 64-bit number to [0, 1).
func unitInterval(n uint64) float64 { return float64(n>>11) / (1 << 53) }
