package shaper

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	// z99 is the 99th percentile of the standard normal distribution.
	z99 = 2.3263478740408408
	// MaxTailRatio is the largest ratio of the p99 of a [LogNormal] to its mean. That ratio is
	// exp(z99·σ - σ²/2), which peaks at 14.97, where σ is z99.
	MaxTailRatio = 14.9
)

// LogNormal is a source of delays with a log-normal distribution, such as those of a disk's fsyncs. It is
// safe for concurrent use.
type LogNormal struct {
	mean  time.Duration
	sigma float64 // the standard deviation of the delay's logarithm

	mu   sync.Mutex
	rand *rand.Rand
}

// NewLogNormal returns a source of delays with the given mean and 99th percentile. p99 must lie between the
// mean and [MaxTailRatio] times the mean, or be 0. With 0 or the mean, every delay is the mean. The seed and
// the stream determine the sequence, which is independent of that of any other pair.
func NewLogNormal(mean, p99 time.Duration, seed, stream uint64) *LogNormal {
	l := &LogNormal{mean: mean}
	if p99 <= mean {
		return l
	}
	// Two values of σ give this ratio. With the larger one, most of the mean would come from beyond the p99.
	l.sigma = z99 - math.Sqrt(z99*z99-2*math.Log(float64(p99)/float64(mean)))

	// A load or a network may give the same two numbers to a PCG, whose sequence this must not repeat.
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	binary.LittleEndian.PutUint64(key[8:], stream)
	l.rand = rand.New(rand.NewChaCha8(key)) //nolint:gosec // must be reproducible, not secret
	return l
}

// Draw returns the next delay.
func (l *LogNormal) Draw() time.Duration {
	if l.rand == nil {
		return l.mean
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Duration(float64(l.mean) * math.Exp(l.sigma*l.rand.NormFloat64()-l.sigma*l.sigma/2))
}

// Quantile returns the delay that the share q of the draws stays below, for q between 0 and 1.
func (l *LogNormal) Quantile(q float64) time.Duration {
	z := math.Sqrt2 * math.Erfinv(2*q-1)
	return time.Duration(float64(l.mean) * math.Exp(l.sigma*z-l.sigma*l.sigma/2))
}
