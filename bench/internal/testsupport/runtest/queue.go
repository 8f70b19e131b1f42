package runtest

import (
	"cmp"
	"math/rand/v2"
	"time"

	"raftlab/bench/internal/results"
)

// Parameters of a [Queue].
const (
	DefaultCapacity = 500  // of a Queue, in ops/s
	MeanStallS      = 0.08 // by how much a stall exceeds Queue.MinStall on average
)

// Queue simulates a queue with a single server. The zero value is an M/M/1 queue.
type Queue struct {
	Capacity float64 // in ops/s, or 0 for DefaultCapacity

	// The server stalls at random times, whatever its load.
	StallsPerS float64
	MinStall   time.Duration

	// If MeanPause is set, half of the server's work consists of pauses that its operations cause,
	// like those of a garbage collector.
	MeanPause time.Duration
}

// serviceTime draws the time that the server spends on one operation, in seconds.
func (s *Queue) serviceTime(random *rand.Rand) float64 {
	mean := 1 / cmp.Or(s.Capacity, DefaultCapacity)
	if s.MeanPause == 0 {
		return random.ExpFloat64() * mean
	}
	seconds := random.ExpFloat64() * mean / 2
	if pause := s.MeanPause.Seconds(); random.Float64() < mean/2/pause {
		seconds += random.ExpFloat64() * pause
	}
	return seconds
}

// Simulate returns the latencies in a measurement window, in seconds. The warm-up before the window
// starts with an empty queue. A rate of 0 means a closed loop.
func (s *Queue) Simulate(random *rand.Rand, rate float64, warmup, window time.Duration) []float64 {
	var latencies []float64
	arrival := -warmup.Seconds()
	idleAt := arrival
	nextStall := arrival + random.ExpFloat64()/s.StallsPerS
	for arrival < window.Seconds() {
		idleAt = max(idleAt, arrival)
		for idleAt > nextStall {
			idleAt = max(idleAt, nextStall+s.MinStall.Seconds()+MeanStallS*random.ExpFloat64())
			nextStall = idleAt + random.ExpFloat64()/s.StallsPerS
		}
		idleAt += s.serviceTime(random)
		if arrival >= 0 {
			latencies = append(latencies, idleAt-arrival)
		}
		if rate == 0 {
			arrival = idleAt
		} else {
			arrival += random.ExpFloat64() / rate
		}
	}
	return latencies
}

// Percentiles returns the percentiles of sorted latencies, which are in seconds.
func Percentiles(sorted []float64) results.Latency {
	at := func(quantile float64) int64 {
		return int64(1e9 * sorted[min(int(quantile*float64(len(sorted))), len(sorted)-1)])
	}
	return results.Latency{
		Count: uint64(len(sorted)), P50Ns: at(0.5), P90Ns: at(0.9), P99Ns: at(0.99), P999Ns: at(0.999), MaxNs: at(1),
	}
}
