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
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/internal/timer"
)

// waitUntilServing waits until a started service has answered a put: its port may be open long before.
func (t *trial) waitUntilServing(ctx context.Context) error {
	task := t.newTask(remote.Preload, t.loadConfig())
	task.Load.Clients, task.Load.Keys = 1, 1
	for last := error(nil); ; {
		on, err := driver.NewClient(task.Target, task.Options)
		if err != nil {
			return err
		}
		_, err = task.Run(ctx, on)
		if err = errors.Join(err, on.Close()); err == nil {
			return nil
		}
		if load.IsPermanent(err) {
			return err
		}
		if last == nil || ctx.Err() == nil { // else it only tells that time is over
			last = err
		}
		// If it never answers, one trial is enough to find out.
		if t.runner.failedStarts > 1 || timer.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("target %s does not answer: %w. If it needs more time, set System.StartTimeout", t.system.Name, last)
		}
	}
}

// A compiler at run time or a cache may take seconds before it shows any effect.
const minWarmupIntervals, maxWarmupIntervals = 16, 60 // intervals

var warmupInterval = 500 * time.Millisecond // tests shorten it

// warmupEstimate is what a run has learned about the time that servers of one kind take to reach their full speed.
type warmupEstimate struct {
	durations []time.Duration // by each start that was watched
	// neverSteady tells that all of these were still getting faster when the watch ended.
	neverSteady bool
}

// isConclusive reports whether enough starts were watched. Noise can look like a slow start, so a second one has to confirm it.
func (w warmupEstimate) isConclusive() bool {
	return len(w.durations) == 2 || slices.Contains(w.durations, 0)
}

// warmupKey names the variants that share what is learned about their warm-up. It is empty for those that need only
// the experiment's warm-up: the build of raftkv that comes with raftbench has no just-in-time compiler and no cache.
func warmupKey(m *experiment.Matrix, v *experiment.Variant) string {
	s := &v.Settings
	foreign := driver.LookupSystem(s.Target) != nil
	switch {
	case !foreign && s.StartsServer() && slices.Contains(m.Axes, results.ServerBinKey):
		return results.ServerBinKey + "=" + s.Cluster.ServerBin
	case !foreign:
		return ""
	case s.Cluster.Topology == cluster.External: // the same servers run on
		return s.Target
	case v.Role == results.RoleAA:
		return v.BaselineID
	}
	return v.ID
}

// minCalibrationTime returns the least time that a run spends on learning warm-ups.
func minCalibrationTime(m *experiment.Matrix, measure experiment.Measure) time.Duration {
	keys := map[string]bool{}
	for i := range m.Variants {
		if key := warmupKey(m, &m.Variants[i]); key != "" && !measure.FixedWarmup {
			keys[key] = true
		}
	}
	return time.Duration(len(keys)) * minWarmupIntervals * warmupInterval
}

// ensureWarm makes sure that a trial's servers are warm when they are measured. The first servers of each variant run
// the load until they stop getting faster, and those of later trials are warmed up for as long.
func (t *trial) ensureWarm(ctx context.Context) error {
	r := t.runner
	key := warmupKey(r.Matrix, &t.variant)
	if key == "" {
		return nil
	}
	if m := r.Experiment.Measure; m.FixedWarmup {
		warning := fmt.Sprintf("warmup=%v was given, so nothing checked that the servers were warm by then; "+
			"without it, each variant runs until its speed is steady", m.Warmup)
		if m.Warmup < minWarmupIntervals*warmupInterval && !slices.Contains(r.run.Warnings, warning) {
			r.warn(warning)
		}
		return nil
	}
	w := r.warmups[key]
	if w.isConclusive() {
		t.extraWarmup = r.extraWarmup(key)
	} else {
		took, steady, err := t.detectSteadyState(ctx)
		if err != nil {
			return err
		}
		if steady && t.keyPrefix != "" { // these servers stay warm
			took = 0
		}
		w.neverSteady = !steady && (len(w.durations) == 0 || w.neverSteady)
		w.durations = append(w.durations, took)
		r.warmups[key] = w
	}
	r.run.Variants[t.job.variant].WarmupIncomplete = w.neverSteady
	return nil
}

// extraWarmup returns the learned warm-up of a key. In a gate all builds get the longest, because servers of different
// ages, with different amounts of data, may differ by more than the gate's limit.
func (r *runner) extraWarmup(key string) (extra time.Duration) {
	for other, w := range r.warmups {
		if w.isConclusive() && (other == key || r.MaxRegression > 0) {
			extra = max(extra, slices.Min(w.durations))
		}
	}
	return extra
}

// detectSteadyState runs the load until the servers have been at their full speed for as long as they took to reach it, and
// returns the latter time. If that doesn't happen within maxWarmupIntervals, they are not steady.
func (t *trial) detectSteadyState(ctx context.Context) (took time.Duration, steady bool, err error) {
	cfg := t.loadConfig()
	cfg.Warmup = 0
	cfg.Duration = 4 * warmupInterval
	cfg.Interval = warmupInterval
	cfg.SampledKeys = 0
	cfg.MaxCompletions = 0
	cfg.RecoveryTimeout = 0
	var times []time.Duration // median response times
	for {
		r, err := t.generator.Run(ctx, t.newTask(remote.Measure, cfg))
		if err != nil {
			return 0, false, err
		}
		for _, iv := range r.Recording.Intervals {
			if !iv.Drain {
				times = append(times, cmp.Or(iv.P50, warmupInterval))
			}
		}
		intervals := steadyStateStart(times)
		steady = 2*intervals <= len(times)
		if steady && len(times) >= minWarmupIntervals || len(times) >= maxWarmupIntervals {
			return time.Duration(intervals) * warmupInterval, steady, nil
		}
	}
}

// Response times count as settled within a tolerance that follows their noise, between these shares.
const minTolerance, maxTolerance = 0.05, 0.25

// steadyStateStart returns the number of intervals before response times were near those of the last quarter.
func steadyStateStart(times []time.Duration) int {
	var steps []float64 // their median is the noise, even if the level changes
	for i := range len(times) - 1 {
		steps = append(steps, math.Abs(math.Log(float64(times[i+1])/float64(times[i]))))
	}
	tolerance := min(max(3*median(steps), minTolerance), maxTolerance)
	limit := float64(median(times[len(times)*3/4:])) * (1 + tolerance)
	for i := range len(times) - 2 {
		if float64(median(times[i:i+3])) <= limit {
			return i + min(i, 1) // the first of three may be slow
		}
	}
	return len(times)
}

func median[T cmp.Ordered](values []T) T {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}
