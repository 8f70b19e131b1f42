package load

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// zipfProbabilities returns the probabilities of Zipf's distribution over n ranks, from its definition.
func zipfProbabilities(n int) []float64 {
	p := make([]float64, n)
	sum := 0.0
	for i := range p {
		p[i] = math.Pow(float64(i+1), -0.99)
		sum += p[i]
	}
	for i := range p {
		p[i] /= sum
	}
	return p
}

// assertFits applies Pearson's chi-square test, with a limit of four standard deviations above the mean
// of the statistic.
func assertFits(t *testing.T, counts []int, probabilities []float64) {
	t.Helper()
	total := 0
	for _, n := range counts {
		total += n
	}
	chiSquare := 0.0
	for i, p := range probabilities {
		expected := p * float64(total)
		require.GreaterOrEqual(t, expected, 5.0, "too few samples")
		chiSquare += math.Pow(float64(counts[i])-expected, 2) / expected
	}
	freedom := float64(len(counts) - 1)
	assert.Less(t, chiSquare, freedom+4*math.Sqrt(2*freedom))
}

// countKeys returns how often a client uses each key.
func countKeys(c Config, operations int) []int {
	c.ReadRatio = 1
	work := newWorkloads(&c)[0]
	counts := make([]int, c.Keys)
	for range operations {
		counts[indexOfKey(work.next().Key)]++
	}
	return counts
}

func TestZipfFollowsItsDefinition(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var z zipf // shared, as it is when inserts change the number of ranks
	assert.Zero(t, z.draw(random, 1))
	for _, ranks := range []int{2, 10, 100} {
		counts := make([]int, ranks)
		for range 100_000 {
			counts[z.draw(random, int64(ranks))]++
		}
		assertFits(t, counts, zipfProbabilities(ranks))
	}
}

func TestLatestKeyFrequencies(t *testing.T) {
	c := testConfig()
	c.Keys = 200
	c.KeyDistribution = Latest
	counts := countKeys(c, 100_000)
	slices.Reverse(counts)
	assertFits(t, counts, zipfProbabilities(c.Keys))
}

func TestZipfianKeyFrequencies(t *testing.T) {
	c := testConfig()
	c.Keys = 100
	c.KeyDistribution = Zipfian

	// The sum of the weights of all 10^10 ranks is the constant that YCSB uses. The ranks beyond the
	// first ones are so many and so light that they spread evenly.
	const totalWeight = 26.46902820178302
	probabilities := make([]float64, c.Keys)
	rest := 1.0
	for rank := range int64(20_000) {
		p := math.Pow(float64(rank+1), -0.99) / totalWeight
		probabilities[keyOfRank(rank, c.Keys)] += p
		rest -= p
	}
	for key := range probabilities {
		probabilities[key] += rest / float64(c.Keys)
	}
	assertFits(t, countKeys(c, 100_000), probabilities)

	// Among many keys, the popular ones have only the weight of their own rank.
	c.Keys = 100_000
	counts := countKeys(c, 100_000)
	slices.Sort(counts)
	slices.Reverse(counts)
	for rank, want := range []float64{3778, 1902, 1273} {
		assert.InDelta(t, want, counts[rank], 4*math.Sqrt(want), "rank %d", rank)
	}
}

func TestRanksSpreadEvenlyAndSurviveInserts(t *testing.T) {
	const keys = 50
	counts := make([]int, keys)
	for rank := range int64(20_000) {
		key := keyOfRank(rank, keys)
		counts[key]++
		if after := keyOfRank(rank, keys+1); after != key && after != keys {
			t.Fatalf("an insert moved rank %d from key %d to the old key %d", rank, key, after)
		}
	}
	assertFits(t, counts, slices.Repeat([]float64{1.0 / keys}, keys))
}

func TestScanLengths(t *testing.T) {
	for distribution, probabilities := range map[string][]float64{
		Uniform: slices.Repeat([]float64{0.05}, 20),
		Zipfian: zipfProbabilities(20),
	} {
		c := testConfig()
		c.ScanRatio = 1
		c.ScanLength = ScanLength{Min: 5, Max: 24}
		c.ScanLengthDistribution = distribution
		work := newWorkloads(&c)[0]
		counts := make([]int, 20)
		for range 20_000 {
			counts[work.next().Range.Limit-5]++
		}
		assertFits(t, counts, probabilities)
	}
}
