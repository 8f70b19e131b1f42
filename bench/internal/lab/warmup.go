package lab

import (
	"cmp"
	"context"
	"math"
	"time"

	"raftlab/bench/internal/lab/generator"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

const (
	// Steady-state detection observes between minWarmupIntervals and maxWarmupIntervals intervals.
	// A JIT compiler or a cache may take several seconds to show any effect.
	minWarmupIntervals = 16
	maxWarmupIntervals = 60

	// Latencies count as steady within a relative tolerance that scales with their noise, clamped to
	// this range.
	minTolerance = 0.05
	maxTolerance = 0.25
)

// warmupInterval is the sampling interval of steady-state detection. Tests shorten it.
var warmupInterval = 500 * time.Millisecond

// observation is what steady-state detection has seen of one start.
type observation struct {
	warmup    time.Duration     // until the steady state began
	isSteady  bool              // it began within the first half of the observation
	slowdown  *results.Slowdown // nil unless the servers were faster at first
	tolerance float64           // the relative change of latency that counts as noise

	firstHalf time.Duration // of the observation; the remaining fields describe its second half
	latency   time.Duration // the median
	opsPerS   float64
}

// noiseFactor returns the largest ratio of two speeds that noise explains. Both have noise, so they may
// differ by twice the tolerance.
func (o observation) noiseFactor() float64 { return 1 + 2*o.tolerance }

// detectSteadyState runs the load until the servers have been in a steady state for as long as they
// took to reach it, or else for as long as observationLimits allows.
func (t *trial) detectSteadyState(ctx context.Context) (observation, error) {
	cfg := t.loadConfig()
	cfg.Warmup = 0
	cfg.Duration = 4 * warmupInterval
	cfg.Interval = warmupInterval
	cfg.SampledKeys = 0
	cfg.MaxCompletions = 0
	cfg.RecoveryTimeout = 0

	minIntervals, maxIntervals := t.planner.observationLimits()
	var intervals []load.Interval
	for {
		result, err := t.run(ctx, t.newTask(generator.Measure, cfg))
		if err != nil {
			return observation{}, err
		}
		t.insertedKeys = result.Recording.InsertedKeys // the next load must insert other keys
		cfg.InsertedKeys = t.insertedKeys
		for _, iv := range result.Recording.Intervals {
			if !iv.Drain {
				intervals = append(intervals, iv)
			}
		}
		observed := newObservation(intervals)
		if (observed.isSteady && len(intervals) >= minIntervals) || len(intervals) >= maxIntervals {
			return observed, nil
		}
	}
}

// observationLimits returns the range of the number of intervals that a pilot is observed for. A warm-up
// of the user's choice replaces both limits.
func (p *Planner) observationLimits() (minIntervals, maxIntervals int) {
	if measure := p.experiment.Measure; measure.FixedWarmup {
		intervals := int(measure.Warmup / warmupInterval)
		return intervals, intervals
	}
	return minWarmupIntervals, maxWarmupIntervals
}

// newObservation evaluates intervals of warmupInterval that begin with the first operation.
func newObservation(intervals []load.Interval) observation {
	half := len(intervals) / 2
	var latencies []time.Duration
	var lateOperations uint64
	for i, iv := range intervals {
		latencies = append(latencies, cmp.Or(iv.P50, warmupInterval))
		if i >= half {
			lateOperations += iv.Operations
		}
	}
	o := observation{
		tolerance: steadyTolerance(latencies),
		firstHalf: time.Duration(half) * warmupInterval,
		latency:   stats.UpperMedian(latencies[half:]),
		opsPerS:   float64(lateOperations) / (time.Duration(len(intervals)-half) * warmupInterval).Seconds(),
	}
	start := steadyStateStart(latencies)
	o.warmup = time.Duration(start) * warmupInterval
	o.isSteady = start <= half
	o.slowdown = o.findSlowdown(intervals, latencies)
	return o
}

// steadyTolerance returns the relative change of the latencies that counts as noise.
func steadyTolerance(latencies []time.Duration) float64 {
	// The median absolute deviation of the successive log ratios estimates the noise. It is robust to a
	// level shift, and does not mistake a trend for noise.
	var steps []float64
	for i := range len(latencies) - 1 {
		steps = append(steps, math.Log(float64(latencies[i+1])/float64(latencies[i])))
	}
	trend := stats.UpperMedian(steps)
	for i := range steps {
		steps[i] = math.Abs(steps[i] - trend)
	}
	return min(max(3*stats.UpperMedian(steps), minTolerance), maxTolerance)
}

// steadyStateStart returns the number of intervals that precede the steady state. The steady level
// is the median of the last quarter of the series, and the steady state starts where a moving
// median of three intervals first comes within the tolerance of that level, from above or below.
func steadyStateStart(latencies []time.Duration) int {
	tolerance := steadyTolerance(latencies)
	level := float64(stats.UpperMedian(latencies[len(latencies)*3/4:]))
	// Noise mostly adds latency, so a disturbance of the last quarter makes everything before it look
	// fast. That side gets more room.
	lowest := level / (1 + 2*tolerance)
	highest := level * (1 + tolerance)
	for i := range len(latencies) - 2 {
		if median := float64(stats.UpperMedian(latencies[i : i+3])); median >= lowest && median <= highest {
			return i + min(i, 1) // the first of the three may still be off
		}
	}
	return len(latencies)
}
