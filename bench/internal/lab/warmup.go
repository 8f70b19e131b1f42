package lab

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

// warmupEstimate is what a run has learned about how long one kind of server takes to reach a
// steady state.
type warmupEstimate struct {
	durations   []time.Duration // one for each start that was observed
	spent       time.Duration   // on observing them
	neverSteady bool            // in all of these starts, latency was still changing when the observation ended

	last   observation       // of the last of these starts
	config map[string]string // the settings of its variant
}

// observation is what steady-state detection has seen of one start.
type observation struct {
	warmup    time.Duration // until the steady state began
	isSteady  bool          // it began within the first half of the observation
	slowsDown bool          // latency was lower before than in the steady state
	tolerance float64       // the relative change of latency that counts as noise

	firstHalf time.Duration // of the observation; the remaining fields describe its second half
	latency   time.Duration // the median
	opsPerS   float64
}

// isConclusive reports whether enough starts have been observed. Noise can look like a slow start,
// so a second start must confirm one.
func (w warmupEstimate) isConclusive() bool {
	return len(w.durations) == 2 || slices.Contains(w.durations, 0)
}

// warmupKey returns a key that is equal for variants that share a warmupEstimate. It returns "" if
// the experiment's fixed warm-up is enough, as it is for the raftkv build that comes with
// raftbench, which has neither a JIT compiler nor a cache.
func (p *Planner) warmupKey(v *experiment.Variant, policy Policy) string {
	s := &v.Settings
	isSteady := s.Driver().SteadyOnStart
	switch {
	case isSteady && s.StartsServer() && slices.Contains(p.matrix.Axes, results.ServerBinKey):
		return results.ServerBinKey + "=" + s.Cluster.ServerBin
	case isSteady:
		return ""
	case s.Cluster.Topology == cluster.External: // all variants use the same servers
		return s.Target
	case p.measuresDowntime(): // it depends on timeouts, and hardly on speed
		return s.Target
	case v.Role == results.RoleAA: // an A/A control is identical to its baseline
		return v.BaselineID
	case policy.SharedWarmup && p.hasOnlyImplicitChanges(v):
		return v.BaselineID
	}
	return v.ID
}

// hasOnlyImplicitChanges reports whether a variant has a baseline, and differs from it in no setting
// that the user asked for.
func (p *Planner) hasOnlyImplicitChanges(v *experiment.Variant) bool {
	baseline := p.matrix.Variant(v.BaselineID)
	return baseline != nil && !slices.ContainsFunc(p.matrix.Axes, func(name string) bool {
		return p.experiment.IsExplicit(name) && v.Settings.Get(name) != baseline.Settings.Get(name)
	})
}

// DetectsWarmup reports whether the next cluster of a variant has to be observed until it is steady.
func (p *Planner) DetectsWarmup(v *experiment.Variant, policy Policy) bool {
	key := p.warmupKey(v, policy)
	return key != "" && !p.experiment.Measure.FixedWarmup && !p.warmups[key].isConclusive()
}

// extraWarmup returns the warm-up time that has been learned for a variant.
func (p *Planner) extraWarmup(v *experiment.Variant, policy Policy) time.Duration {
	key := p.warmupKey(v, policy)
	var extra time.Duration
	for other, estimate := range p.warmups {
		if estimate.isConclusive() && (other == key || policy.EqualWarmup) {
			extra = max(extra, slices.Min(estimate.durations))
			if p.shortTrialsMislead[other] { // a backlog can fill up too early for the detection to notice
				extra = max(extra, estimate.last.firstHalf)
			}
		}
	}
	return extra
}

// steadyLatency returns the median latency of a variant in its steady state, or 0 if it is unknown.
func (p *Planner) steadyLatency(v *experiment.Variant, policy Policy) time.Duration {
	return p.warmups[p.warmupKey(v, policy)].last.latency
}

// Calibrate determines the warm-up of a batch's first job on pilot clusters, and measures nothing
// else. It fails if the first pilot does.
func (l *Lab) Calibrate(ctx context.Context, b Batch) error {
	if err := l.runPilot(ctx, &b, b.Jobs[0]); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	l.runPilots(ctx, &b, b.Jobs[:1]) // a slow start has to be confirmed by a second one
	return ctx.Err()
}

// runPilots determines the warm-up of all jobs for which it is unknown. If a pilot fails, the job's
// own trials take over the detection, and record their failures.
func (l *Lab) runPilots(ctx context.Context, b *Batch, jobs []Job) {
	p := l.planner
	began := time.Now()
	defer func() { p.pilotTime += time.Since(began) }()
	for _, j := range jobs {
		// Variants that share a warm-up take it from their baseline, whichever of them comes first.
		key := p.warmupKey(j.Variant, b.Policy)
		j.Variant = cmp.Or(p.matrix.Variant(key), j.Variant)
		for p.DetectsWarmup(j.Variant, b.Policy) && !l.failures.pilots[key] && ctx.Err() == nil {
			if err := l.runPilot(ctx, b, j); err != nil && ctx.Err() == nil {
				l.failures.pilots[key] = true
				l.notes.warn(results.WarnPilotFailed.New("variant", j.Variant.Name, "error", err).About(j.Variant.ID))
			}
		}
	}
}

// runPilot observes one start of a job's cluster.
func (l *Lab) runPilot(ctx context.Context, b *Batch, j Job) error {
	t := l.newTrial(b, j)
	t.report(load.Interval{})
	return errors.Join(l.prepare(ctx, t), t.close(ctx))
}

// ensureWarm makes sure that a trial's servers are in a steady state when they are measured. The
// first trials of a variant run the load until latency stops changing. Later trials skip the
// detection, and extend their warm-up by the time that it took.
func (l *Lab) ensureWarm(ctx context.Context, t *trial) error {
	p := l.planner
	v := t.job.Variant
	key := p.warmupKey(v, t.batch.Policy)
	if key == "" {
		return nil
	}
	if measure := p.experiment.Measure; measure.FixedWarmup {
		if measure.Warmup < minWarmupIntervals*warmupInterval {
			l.notes.warn(results.WarnFixedWarmup.New("warmup", measure.Warmup))
		}
		return nil
	}

	if p.warmups[key].isConclusive() {
		t.extraWarmup = p.extraWarmup(v, t.batch.Policy)
	} else if err := l.observeWarmup(ctx, t, key); err != nil {
		return err
	}

	// --vary affects only the variants of the experiment, and not those that a study derives from them.
	if v.Role != results.RoleAA && key == v.BaselineID && p.matrix.Variant(v.ID) != nil {
		l.notes.warn(results.WarnSharedWarmup.New())
	}
	if listed := l.notes.variant(v); listed != nil {
		listed.WarmupIncomplete = p.warmups[key].neverSteady
		listed.SlowingDown = listed.WarmupIncomplete && p.warmups[key].last.slowsDown
	}
	return nil
}

// observeWarmup runs a trial's load until it is steady, and adds the outcome to the estimate for key.
func (l *Lab) observeWarmup(ctx context.Context, t *trial, key string) error {
	began := time.Now()
	observed, err := t.detectSteadyState(ctx)
	if err != nil {
		return err
	}
	// An external cluster stays warm for the following trials, but works off its backlog between them.
	if observed.isSteady && !observed.slowsDown && t.keys != nil {
		observed.warmup = 0
	}

	estimate := l.planner.warmups[key]
	estimate.neverSteady = !observed.isSteady && (len(estimate.durations) == 0 || estimate.neverSteady)
	estimate.durations = append(estimate.durations, observed.warmup)
	estimate.last = observed
	estimate.config = t.variant.Config
	estimate.spent += time.Since(began)
	l.planner.warmups[key] = estimate
	if estimate.isConclusive() {
		l.listener.CostsChanged(describeWarmup(t.variant.Settings.Target, slices.Min(estimate.durations)))
	}
	return nil
}

func describeWarmup(target string, warmup time.Duration) string {
	if warmup == 0 {
		return target + " needs no warm-up"
	}
	return fmt.Sprintf("%s reaches a steady state after %v", target, warmup)
}

// detectSteadyState runs the load until the servers have been in a steady state for as long as they
// took to reach it, or else for maxWarmupIntervals.
func (t *trial) detectSteadyState(ctx context.Context) (observation, error) {
	cfg := t.loadConfig()
	cfg.Warmup = 0
	cfg.Duration = 4 * warmupInterval
	cfg.Interval = warmupInterval
	cfg.SampledKeys = 0
	cfg.MaxCompletions = 0
	cfg.RecoveryTimeout = 0

	var intervals []load.Interval
	for {
		result, err := t.run(ctx, t.newTask(remote.Measure, cfg))
		if err != nil {
			return observation{}, err
		}
		t.loadTime += cfg.Duration
		t.insertedKeys = result.Recording.InsertedKeys // the next load must insert other keys
		cfg.InsertedKeys = t.insertedKeys
		for _, iv := range result.Recording.Intervals {
			if !iv.Drain {
				intervals = append(intervals, iv)
			}
		}
		observed := newObservation(intervals)
		if (observed.isSteady && len(intervals) >= minWarmupIntervals) || len(intervals) >= maxWarmupIntervals {
			return observed, nil
		}
	}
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
	o.slowsDown = start > 0 && stats.UpperMedian(latencies[:3]) < o.latency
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
