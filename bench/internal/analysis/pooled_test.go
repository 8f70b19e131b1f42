package analysis

import (
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// TestPooled: the p99 of a queue is that of all its operations, or its interval says that the time was too short.
// RAFTLAB_SEARCHES=200 shows how often.
func TestPooled(t *testing.T) {
	runs, err := strconv.Atoi(os.Getenv("RAFTLAB_SEARCHES"))
	if err != nil {
		runs = 5
	}
	for _, load := range []float64{0.6, 0.8, 0.9, 0.96} {
		truth := math.Log(100) / (500 * (1 - load)) * 1e9
		held, near, unsure, wrong := 0, 0, 0, 0
		var found []float64
		for seed := range runs {
			random := rand.New(rand.NewPCG(uint64(seed), 2))
			var trials []trialLatency
			var series [][]results.Point
			for range 4 {
				times := new(stalling).times(random, 500*load, 2*time.Second, 25*time.Second)
				var points []results.Point
				for second := range slices.Chunk(times, len(times)/25) {
					second = slices.Sorted(slices.Values(second))
					points = append(points, results.Point{P50Ns: int64(1e9 * second[len(second)/2])})
				}
				series = append(series, points)
				slices.Sort(times)
				at := func(quantile float64) int64 { return int64(1e9 * times[int(quantile*float64(len(times)-1))]) }
				trials = append(trials, trialLatency{Latency: results.Latency{Count: uint64(len(times)), P50Ns: at(0.5), P90Ns: at(0.9), P99Ns: at(0.99), P999Ns: at(0.999), MaxNs: at(1)}})
			}
			e := pooledPercentile(trials, 0.99)
			found = append(found, e.Center/truth)
			if e.Lo <= truth && truth <= e.Hi {
				held++
			}
			switch right := math.Abs(e.Center/truth-1) <= 0.15; {
			case e.Hi > maxIntervalRatio*e.Lo, queuePersistence(series) > maxQueuePersistence:
				unsure++
			case right:
				near++
			default:
				wrong++
			}
		}
		slices.Sort(found)
		t.Logf("at %.0f %%: %.2f of the true p99 in the median; interval holds it in %d of %d; within 15 %%: %d, too short to tell: %d, neither: %d",
			100*load, found[runs/2], held, runs, near, unsure, wrong)
		assert.LessOrEqual(t, wrong, 1+runs/5, "at %v", load)
	}
}
