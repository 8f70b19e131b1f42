package load

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

func TestEachBlockHasItsShareOfLargeOperations(t *testing.T) {
	for _, ratio := range []float64{0.01, 0.03, 0.7, 1} {
		d := blockDraw{ratio: ratio}
		random := rand.New(rand.NewPCG(1, 1))
		drawn, large := 0.0, 0.0
		for _, want := range []float64{8, 24, 72, 216} {
			for ; drawn < math.Round(want/ratio); drawn++ {
				if d.next(random) {
					large++
				}
			}
			assert.InDelta(t, want, large, 0, "ratio %v", ratio)
		}
	}
}

// However the clients of a closed loop take turns, their operations together have that share.
func TestClientsShareTheLargeSequence(t *testing.T) {
	for seed := range uint64(5) {
		c := configWithLargeValues(0.01)
		c.Seed = seed
		c.Clients = 50
		workloads := newWorkloads(&c)
		turns := rand.New(rand.NewPCG(seed, 0))
		large := 0
		for range 2400 {
			if workloads[turns.IntN(c.Clients)].next().Large {
				large++
			}
		}
		assert.Equal(t, 24, large)
	}
}

// The p99 of a long run depends on the longest bursts of large values, which the blocks must not remove.
func TestBlocksKeepTheTailOfALongRun(t *testing.T) {
	testutil.SkipIfShort(t)
	const (
		seeds      = 400
		operations = 40_000 // in 200 s
		ratio      = 0.01
	)
	meanP99 := func(newSizes func(seed uint64) (isLarge func() bool)) (seconds float64) {
		for seed := range uint64(seeds) {
			isLarge := newSizes(seed)
			var link queue
			var responses []time.Duration
			for i := range operations {
				due := time.Duration(i) * 5 * time.Millisecond
				if isLarge() {
					link.serve(due, 336*time.Millisecond) // two thirds of the link
				} else if i%10 == 0 {
					responses = append(responses, link.serve(due, 0))
				}
			}
			slices.Sort(responses)
			seconds += responses[len(responses)*99/100].Seconds() / seeds
		}
		return seconds
	}
	independent := meanP99(func(seed uint64) func() bool {
		random := rand.New(rand.NewPCG(seed, 0))
		return func() bool { return random.Float64() < ratio }
	})
	inBlocks := meanP99(func(seed uint64) func() bool {
		c := configWithLargeValues(ratio)
		sizes := newSizeSequence(c.sizeLayout(), seed, SmallPut)
		return func() bool { return sizes.next() == 0 }
	})
	t.Logf("the mean p99 is %.2f s, and %.2f s with independent draws", inBlocks, independent)
	assert.InEpsilon(t, independent, inBlocks, 0.1)
}
