package shaper

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

// Ratios of the p99 of a [Latency] to its mean.
const (
	// UsualTailRatio is that of a disk that nothing else keeps busy. Two such disks had 1.9 and 2.5.
	UsualTailRatio = 2
	// maxLogNormalRatio is the most that a log-normal distribution can have. Its ratio is exp(z·σ - σ²/2), which
	// peaks at 14.97, where σ is z, the 99th percentile of the standard normal distribution.
	maxLogNormalRatio = 14.9
	// MaxTailRatio is the largest. The slowest 1% of the delays then take more than half of all time.
	MaxTailRatio = 50
)

// Above maxLogNormalRatio, stallShare of the delays are stalls, which take stallTimeShare of all time. The p99 lies
// among them. Their mean is 60 times that of all delays, which leaves them some spread even at MaxTailRatio.
const (
	stallShare     = 0.0125
	stallTimeShare = 0.75
)

// Latency is a source of delays with a given mean and p99, such as those of a disk's fsyncs. They are log-normal if
// they can be, and otherwise a mixture of short delays and rare stalls. It is safe for concurrent use.
type Latency struct {
	mean         time.Duration
	usual, stall logNormal
	stallShare   float64 // 0 without stalls

	mu   sync.Mutex
	rand *rand.Rand // nil if the delays are constant
}

// NewLatency returns a source of delays with the given mean and 99th percentile. p99 must lie between the
// mean and [MaxTailRatio] times the mean, or be 0. With 0 or the mean, every delay is the mean. The seed and
// the stream determine the sequence, which is independent of that of any other pair.
func NewLatency(mean, p99 time.Duration, seed, stream uint64) *Latency {
	l := &Latency{mean: mean, usual: logNormal{mean: float64(mean)}}
	switch ratio := float64(p99) / float64(mean); {
	case p99 <= mean:
		return l
	case ratio <= maxLogNormalRatio:
		l.usual.sigma = sigmaFor(0.99, ratio)
	default:
		l.stallShare = stallShare
		l.usual.mean *= (1 - stallTimeShare) / (1 - stallShare)
		l.usual.sigma = sigmaFor(0.99, UsualTailRatio)
		l.stall.mean = float64(mean) * stallTimeShare / stallShare
		l.stall.sigma = sigmaFor(1-0.01/stallShare, float64(p99)/l.stall.mean)
	}

	// A load or a network may give the same two numbers to a PCG, whose sequence this must not repeat.
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	binary.LittleEndian.PutUint64(key[8:], stream)
	l.rand = rand.New(rand.NewChaCha8(key)) //nolint:gosec // must be reproducible, not secret
	return l
}

// Draw returns the next delay.
func (l *Latency) Draw() time.Duration {
	if l.rand == nil {
		return l.mean
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stallShare > 0 && l.rand.Float64() < l.stallShare {
		return l.stall.at(l.rand.NormFloat64())
	}
	return l.usual.at(l.rand.NormFloat64())
}

// Quantile returns the delay that the share q of the draws stays below, for q between 0 and 1. It takes every stall
// to be longer than every other delay.
func (l *Latency) Quantile(q float64) time.Duration {
	usualShare := 1 - l.stallShare
	if q > usualShare {
		return l.stall.at(normalQuantile((q - usualShare) / l.stallShare))
	}
	return l.usual.at(normalQuantile(q / usualShare))
}

// Variation returns the standard deviation of the delays, divided by their mean. It is 0 if they are constant.
func (l *Latency) Variation() float64 {
	if l.rand == nil {
		return 0
	}
	mean := float64(l.mean)
	meanSquare := (1-l.stallShare)*l.usual.meanSquare() + l.stallShare*l.stall.meanSquare()
	return math.Sqrt(meanSquare/(mean*mean) - 1)
}

// logNormal is a log-normal distribution of nanoseconds.
type logNormal struct {
	mean  float64
	sigma float64 // the standard deviation of the logarithm
}

// at returns the delay that corresponds to a value of the standard normal distribution.
func (d logNormal) at(z float64) time.Duration {
	return time.Duration(d.mean * math.Exp(d.sigma*z-d.sigma*d.sigma/2))
}

func (d logNormal) meanSquare() float64 { return d.mean * d.mean * math.Exp(d.sigma*d.sigma) }

// sigmaFor returns the σ of a log-normal distribution whose quantile q is ratio times its mean. Above the median, two
// values give that ratio. With the larger one, most of the mean would come from beyond the quantile.
func sigmaFor(q, ratio float64) float64 {
	z := normalQuantile(q)
	return z - math.Copysign(math.Sqrt(z*z-2*math.Log(ratio)), z)
}

func normalQuantile(q float64) float64 { return math.Sqrt2 * math.Erfinv(2*q-1) }
