package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/internal/timer"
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

// waitUntilServing blocks until servers that have just started acknowledge a put. Their ports may
// accept connections long before that.
func (t *trial) waitUntilServing(ctx context.Context) error {
	put := func(cfg load.Config) error {
		task := t.newTask(remote.Preload, cfg)
		tgt, err := t.system.NewClient(task.Options)
		if err != nil {
			return load.Permanent(err)
		}
		_, err = task.Run(ctx, tgt)
		return errors.Join(err, tgt.Close())
	}
	var lastErr error
	for {
		err := put(singlePut(t.loadConfig()))
		if err != nil {
			err = blameValueSize(err, t.loadConfig(), put)
		}
		if err == nil || load.IsPermanent(err) {
			return err
		}
		if lastErr == nil || ctx.Err() == nil { // after the deadline, err says only that time is up
			lastErr = err
		}
		// If the previous trial also failed to start, do not wait for the whole timeout again.
		if t.runner.failedStarts > 1 || timer.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("target %s is not responding: %w; %s", t.system.Name, lastErr, startTimeoutAdvice)
		}
	}
}

// warmupEstimate is what a run has learned about how long one kind of server takes to reach a
// steady state.
type warmupEstimate struct {
	durations   []time.Duration // one for each start that was observed
	spent       time.Duration   // on observing them
	latency     time.Duration   // the median at the end of the last observation
	neverSteady bool            // in all of these starts, latency was still falling when the observation ended
}

// isConclusive reports whether enough starts have been observed. Noise can look like a slow start,
// so a second start must confirm one.
func (w warmupEstimate) isConclusive() bool {
	return len(w.durations) == 2 || slices.Contains(w.durations, 0)
}

// warmupKey returns a key that is equal for variants that share a warmupEstimate. It returns "" if
// the experiment's fixed warm-up is enough, as it is for the raftkv build that comes with
// raftbench, which has neither a JIT compiler nor a cache.
func warmupKey(e *experiment.Experiment, m *experiment.Matrix, v *experiment.Variant) string {
	s := &v.Settings
	isSteady := s.Driver().SteadyOnStart
	switch {
	case isSteady && s.StartsServer() && slices.Contains(m.Axes, results.ServerBinKey):
		return results.ServerBinKey + "=" + s.Cluster.ServerBin
	case isSteady:
		return ""
	case s.Cluster.Topology == cluster.External: // all variants use the same servers
		return s.Target
	case e.Metric == results.MetricDowntime && m.HasEvents(): // it depends on timeouts, and hardly on speed
		return s.Target
	case v.Role == results.RoleAA: // an A/A control is identical to its baseline
		return v.BaselineID
	case sharesBaselineWarmup(e, m, v):
		return v.BaselineID
	}
	return v.ID
}

// sharesBaselineWarmup reports whether a variant is warmed up for as long as its baseline. That is
// so for the values that a ranking tries on its own, of which there are too many to observe each for
// 8 s or more. A setting that the user asked for gets a warm-up of its own.
func sharesBaselineWarmup(e *experiment.Experiment, m *experiment.Matrix, v *experiment.Variant) bool {
	i := slices.IndexFunc(m.Variants, func(other experiment.Variant) bool { return other.ID == v.BaselineID })
	if !e.OneAtATime || i < 0 {
		return false
	}
	baseline := &m.Variants[i].Settings
	return !slices.ContainsFunc(m.Axes, func(name string) bool {
		return e.IsExplicit(name) && v.Settings.Get(name) != baseline.Get(name)
	})
}

// detectsWarmup reports whether the next cluster of a job has to be observed until it is steady.
func (r *runner) detectsWarmup(j job) bool {
	key := warmupKey(r.Experiment, r.Matrix, &r.Matrix.Variants[j.variant])
	return key != "" && !r.Experiment.Measure.FixedWarmup && !r.warmups[key].isConclusive()
}

// calibrationTime returns the time that a run spends on steady-state detection. It assumes the
// minimum for the starts that have not been observed yet.
func (o *Options) calibrationTime() time.Duration {
	var total time.Duration
	seen := map[string]bool{}
	for i := range o.Matrix.Variants {
		key := warmupKey(o.Experiment, o.Matrix, &o.Matrix.Variants[i])
		if key == "" || o.Experiment.Measure.FixedWarmup || seen[key] {
			continue
		}
		seen[key] = true
		total += o.warmups[key].spent
		if !o.warmups[key].isConclusive() {
			total += minWarmupIntervals * warmupInterval
		}
	}
	return total
}

// ensureWarm makes sure that the trial's servers are in a steady state when they are measured. The
// first trials of a variant run the load until latency stops falling. Later trials skip the
// detection, and extend their warm-up by the time that it took.
func (t *trial) ensureWarm(ctx context.Context) error {
	r := t.runner
	key := warmupKey(r.Experiment, r.Matrix, r.variantByID(t.Variant))
	if key == "" {
		return nil
	}
	if measure := r.Experiment.Measure; measure.FixedWarmup {
		if measure.Warmup < minWarmupIntervals*warmupInterval {
			r.warnOnce(fmt.Sprintf("warmup=%v was given, so the servers may not have reached a steady state; "+
				"omit it to warm up each variant until its latency is steady", measure.Warmup))
		}
		return nil
	}

	estimate := r.warmups[key]
	if estimate.isConclusive() {
		t.extraWarmup = r.extraWarmup(key)
	} else {
		began := time.Now()
		duration, latency, steady, err := t.detectSteadyState(ctx)
		if err != nil {
			return err
		}
		if steady && t.keyPrefix != "" { // an external cluster stays warm for the following trials
			duration = 0
		}
		estimate.neverSteady = !steady && (len(estimate.durations) == 0 || estimate.neverSteady)
		estimate.durations = append(estimate.durations, duration)
		estimate.latency = latency
		estimate.spent += time.Since(began)
		r.warmups[key] = estimate
		if estimate.isConclusive() {
			r.reviseEstimate(fmt.Sprintf("%s reaches a steady state after %v", t.system.Name, slices.Min(estimate.durations)))
		}
	}
	if t.variant.Role != results.RoleAA && key == t.variant.BaselineID && r.stage == nil {
		r.warnOnce("all variants used the warm-up time that was measured for the default settings; " +
			"to measure it for each value of a setting, name that setting in --vary")
	}
	r.run.Variants[t.job.variant].WarmupIncomplete = estimate.neverSteady
	return nil
}

// extraWarmup returns the warm-up time that the run has learned for a key. In a regression gate,
// every build gets the longest warm-up of any, because servers with different uptimes and amounts
// of data may differ by more than the gate's threshold.
func (o *Options) extraWarmup(key string) time.Duration {
	var extra time.Duration
	for other, estimate := range o.warmups {
		if estimate.isConclusive() && (other == key || o.MaxRegression > 0) {
			extra = max(extra, slices.Min(estimate.durations))
		}
	}
	return extra
}

// detectSteadyState runs the load until the servers have been in a steady state for as long as they
// took to reach it, and returns the time they took and their median latency. If that does not happen
// within maxWarmupIntervals, steady is false.
func (t *trial) detectSteadyState(ctx context.Context) (duration, latency time.Duration, steady bool, err error) {
	cfg := t.loadConfig()
	cfg.Warmup = 0
	cfg.Duration = 4 * warmupInterval
	cfg.Interval = warmupInterval
	cfg.SampledKeys = 0
	cfg.MaxCompletions = 0
	cfg.RecoveryTimeout = 0

	var latencies []time.Duration // the median of each interval
	for {
		result, err := t.generator.Run(ctx, t.newTask(remote.Measure, cfg))
		if err != nil {
			return 0, 0, false, err
		}
		t.insertedKeys = result.Recording.InsertedKeys // the next load must insert other keys
		cfg.InsertedKeys = t.insertedKeys
		for _, iv := range result.Recording.Intervals {
			if !iv.Drain {
				latencies = append(latencies, cmp.Or(iv.P50, warmupInterval))
			}
		}
		start := steadyStateStart(latencies)
		steady = 2*start <= len(latencies)
		if (steady && len(latencies) >= minWarmupIntervals) || len(latencies) >= maxWarmupIntervals {
			return time.Duration(start) * warmupInterval, median(latencies[len(latencies)/2:]), steady, nil
		}
	}
}

// steadyStateStart returns the number of intervals that precede the steady state. The steady level
// is the median of the last quarter of the series, and the steady state starts where a moving
// median of three intervals first comes within the tolerance of that level.
func steadyStateStart(latencies []time.Duration) int {
	// The median of the successive log ratios estimates the noise, and is robust to a level shift.
	var steps []float64
	for i := range len(latencies) - 1 {
		steps = append(steps, math.Abs(math.Log(float64(latencies[i+1])/float64(latencies[i]))))
	}
	tolerance := min(max(3*median(steps), minTolerance), maxTolerance)
	threshold := float64(median(latencies[len(latencies)*3/4:])) * (1 + tolerance)

	for i := range len(latencies) - 2 {
		if float64(median(latencies[i:i+3])) <= threshold {
			return i + min(i, 1) // the first of the three may still be slow
		}
	}
	return len(latencies)
}

// median returns the upper median of values, which must not be empty.
func median[T cmp.Ordered](values []T) T {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}
