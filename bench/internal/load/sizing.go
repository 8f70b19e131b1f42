package load

import (
	"math"
	"time"
)

const (
	// A window may end early once it has enoughOperations, which puts 20 of them above the 99.9th
	// percentile, or has moved enoughBytes. It also needs enoughRare operations of the rarest kind, and must
	// last enoughLatencies.
	enoughOperations = 20_000
	enoughBytes      = 1 << 30
	enoughRare       = 200
	enoughLatencies  = 40
	// However long that takes, a window must cover minRare operations of the rarest kind and minSnapshots
	// snapshots, unless these are further apart than maxOperations allows.
	minRare       = 12
	minSnapshots  = 3
	maxOperations = 1_000_000
	// The throughput of a closed loop depends on how many rare operations it draws. rareError limits the
	// relative standard error of that number.
	rareError = 0.1
	// TCP's throughput follows the square root of the losses, so minLosses keep its error below 10%. The
	// warm-up needs as many, because slow start overshoots and each loss takes back only a part of that.
	minLosses = 40
	// A warm-up needs the other amounts divided by warmupDivisor.
	warmupDivisor = 4
	// snapshotError is the fraction of the throughput that one snapshot more or less may make up. It is half
	// of the margin within which two variants are equivalent.
	snapshotError = 0.05

	// These limits suffice for the slowest operations that a histogram can hold.
	maxSizedWarmup = (warmupLatencies + staggerLatencies) * MaxLatency
	maxSizedWindow = WindowLatencies * MaxLatency
	// minSizedLength keeps a length far above the time that it takes to sample the servers.
	minSizedLength = 50 * time.Millisecond
	// sizedIntervals is the number of intervals in a window with Sizing.SetsInterval.
	sizedIntervals = 10
)

// Sizing makes the lengths of a load depend on its operations. That suits virtual time, in which
// operations cost real time and seconds do not.
type Sizing struct {
	// EndsEarly allows lengths below the planned ones.
	EndsEarly bool
	// SetsInterval replaces Config.Interval by a tenth of the window.
	SetsInterval bool
	// MinWarmup is the time before which the warm-up does not end early.
	MinWarmup time.Duration
	// LossesPerOperation is the mean number of packets that an operation loses on one link.
	LossesPerOperation float64
	// BytesPerOperation is the mean size of the values that an operation writes or reads.
	BytesPerOperation float64
	// The target saves a snapshot after every SnapshotOperations, which occupies it for SnapshotTime. Both
	// may be 0.
	SnapshotOperations float64
	SnapshotTime       time.Duration
}

// Pace says how fast a load is.
type Pace struct {
	// Latency is the mean latency of its slowest class, including the think time.
	Latency time.Duration
	// Throughput is in operations per second. It is 0 if none has completed.
	Throughput float64
}

// timeFor returns the time that a number of operations take, up to maxSizedWindow.
func (p Pace) timeFor(operations float64) time.Duration {
	if operations >= p.Throughput*maxSizedWindow.Seconds() {
		return maxSizedWindow
	}
	return time.Duration(operations / p.Throughput * float64(time.Second))
}

// LengthsFor returns the warm-up and the window that a load gets at the given pace.
func (c *Config) LengthsFor(p Pace) (warmup, window time.Duration) {
	if c.Sizing == nil {
		return c.warmupFor(p.Latency), c.WindowFor(p.Latency)
	}
	minWarmup, minWindow := c.minLengths(p)
	enough := c.enoughTime(p)
	warmup = c.Warmup
	if c.ExtendsWarmup && c.Warmup > 0 {
		warmup = c.Sizing.choose(c.Warmup, min(minWarmup, maxSizedWarmup), enough/warmupDivisor)
	}
	window = c.Duration
	if c.ExtendsWindow {
		window = c.Sizing.choose(c.Duration, min(minWindow, maxSizedWindow), enough)
	}
	return warmup, window
}

// choose returns the planned length, unless more is needed or less is enough.
func (s *Sizing) choose(planned, needed, enough time.Duration) time.Duration {
	switch {
	case needed > planned:
		return roundUp(needed)
	case s.EndsEarly:
		return min(planned, roundUp(max(needed, enough, minSizedLength)))
	}
	return planned
}

// minLengths returns the lengths below which the result would depend on where the window falls.
func (c *Config) minLengths(p Pace) (warmup, window time.Duration) {
	share := c.rarestShare()
	count := float64(minRare)
	if !c.isOpenLoop() {
		count = max(count, (1-share)/(rareError*rareError)) // it is binomial
	}
	rare := p.timeFor(min(count/share, maxOperations))
	s := c.Sizing
	var losses time.Duration
	if s.LossesPerOperation > 0 {
		losses = p.timeFor(min(minLosses/s.LossesPerOperation, s.enoughOperations()))
	}
	warmup = max(warmupLatencies*p.Latency, rare/warmupDivisor, losses, s.MinWarmup)
	window = max(WindowLatencies*p.Latency, rare, losses)

	period := p.timeFor(s.SnapshotOperations)
	if precise := time.Duration(float64(s.SnapshotTime) / snapshotError); precise > period {
		// Before its first snapshot, a target is faster than it will ever be again.
		warmup = max(warmup, min(period+s.SnapshotTime, p.timeFor(maxOperations/warmupDivisor)))
		window = max(window, min(max(precise, minSnapshots*period), p.timeFor(maxOperations)))
	}
	return warmup, window
}

func (s *Sizing) enoughOperations() float64 {
	return min(enoughOperations, enoughBytes/max(1, s.BytesPerOperation))
}

// enoughTime returns the window beyond which the result gains little.
func (c *Config) enoughTime(p Pace) time.Duration {
	operations := c.Sizing.enoughOperations()
	return max(p.timeFor(max(operations, enoughRare/c.rarestShare())), enoughLatencies*p.Latency)
}

// rarestShare returns the fraction of the operations that have the rarest type and the rarest size.
func (c *Config) rarestShare() float64 {
	rarest := func(weights ...float64) float64 {
		const roundingError = 1e-9 // of a ratio that the others leave
		lowest := math.Inf(1)
		total := 0.0
		for _, weight := range weights {
			if total += weight; weight > roundingError {
				lowest = min(lowest, weight)
			}
		}
		return min(1, lowest/total)
	}
	var sizes []float64
	for _, part := range c.ValueSizes {
		sizes = append(sizes, part.Weight)
	}
	size := min(rarest(sizes...), rarest(c.Large.ratio(), 1-c.Large.ratio()))
	return size * rarest(c.PutRatio(), c.ReadRatio, c.ScanRatio, c.InsertRatio, c.RMWRatio)
}

// roundUp rounds a length up to two significant digits, and to a multiple of 10 ms.
func roundUp(length time.Duration) time.Duration {
	unit := 10 * time.Millisecond
	for length > 100*unit {
		unit *= 10
	}
	return (length + unit - 1).Truncate(unit)
}

// intervalIn returns the length of the intervals of a window.
func (c *Config) intervalIn(w *window) time.Duration {
	if c.Sizing != nil && c.Sizing.SetsInterval {
		return (w.length() + sizedIntervals - 1) / sizedIntervals
	}
	return c.Interval
}
