package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// Calibration precedes the planning of the trials. It starts pilot clusters, one at a time on an
// otherwise idle machine, and finds out three things about each variant: how long its store takes to
// start, how long it must be warmed up, and whether it may be interleaved. No metric comes from a
// pilot, which keeps its extra load out of the comparisons.

// minObservedWarmup is the shortest warm-up of the user's choice for which a pilot still checks that a
// variant may be interleaved.
const minObservedWarmup = time.Second

// calibration is what the pilots have shown about the variants that share a calibrationKey.
type calibration struct {
	target string
	starts []observation // one for each pilot
	// sliceFactor is the throughput in time slices relative to that without pause, or 0 unless the two
	// were found to differ.
	sliceFactor float64
	runsAlone   bool // the variants may not be interleaved
}

// isConclusive reports whether enough starts have been observed. Noise can look like a change of speed,
// so a second start must confirm one.
func (c calibration) isConclusive() bool {
	return len(c.starts) == 2 || len(c.starts) == 1 && c.starts[0].warmup == 0 && c.starts[0].slowdown == nil
}

// neverSteady reports whether latency was still changing at the end of every observation.
func (c calibration) neverSteady() bool {
	return len(c.starts) > 0 && !slices.ContainsFunc(c.starts, func(o observation) bool { return o.isSteady })
}

// warmup returns the time that the servers need to reach a steady state.
func (c calibration) warmup() time.Duration {
	if len(c.starts) == 0 {
		return 0
	}
	first, last := c.starts[0], c.starts[len(c.starts)-1]
	if c.slowdown() != nil { // a warm-up that is too short would flatter the store
		return max(first.warmup, first.firstHalf, last.warmup, last.firstHalf)
	}
	return min(first.warmup, last.warmup)
}

// Calibrate runs pilots for the jobs of a batch, as far as earlier calls have not covered their
// variants. The batch may have any size, and its slicing is the one that the study intends to use.
// Afterwards, the lab's [Planner] knows how to measure these variants, and those that share their
// warm-up.
//
// Calibrate returns the pilots that failed. A variant whose pilots keep failing is given up, so that
// its trials fail without being started. The error is as in [Lab.Measure].
func (l *Lab) Calibrate(ctx context.Context, b Batch) (failed []results.Trial, err error) {
	p := l.planner
	log := pilotLog{attempts: map[string]int{}, problems: map[string]string{}, targets: map[string]targetPilots{}}
	mayTry := func(v *experiment.Variant) bool { return l.failures.permanent[v.ID] == "" && log.mayTry(v) }
	// A variant whose pilot fails gets its next one after the others have had theirs.
	for _, v := range slices.Repeat(pilotOrder(b.Jobs), results.MaxConsecutiveFailures) {
		if owner := p.matrix.Variant(p.calibrationKey(v, b.Policy)); owner != nil && mayTry(owner) {
			v = owner // variants that share a calibration take it from their baseline, if that works
		}
		for p.needsPilot(v, &b) && mayTry(v) {
			b.Attempt = log.attempts[v.ID]
			pilot, err := l.runPilot(ctx, &b, Job{Variant: v, Kind: results.TrialPilot})
			if err != nil {
				return failed, err
			}
			log.add(v, pilot.Problem, l.failures.permanent[v.ID] != "")
			if pilot.Outcome != results.OutcomeOK {
				failed = append(failed, pilot)
				break
			}
		}
	}

	for _, j := range b.Jobs {
		if v := j.Variant; p.needsPilot(v, &b) {
			l.failures.permanent[v.ID] = log.problemOf(v)
		}
		l.recordCalibration(j.Variant, b.Policy)
	}
	return failed, l.failures.checkAll()
}

// pilotOrder returns the variants that may get a pilot. Loads that write come first, because several
// loads can share a calibration, and a store defers little work for reads.
func pilotOrder(jobs []Job) []*experiment.Variant {
	var writers, readers []*experiment.Variant
	for _, j := range jobs {
		switch v := j.Variant; {
		case v.Role == results.RoleAA:
		case v.Settings.Op == "get" || v.Settings.Op == "scan":
			readers = append(readers, v)
		default:
			writers = append(writers, v)
		}
	}
	return append(writers, readers...)
}

// needsPilot reports whether another pilot of a variant would tell anything new.
func (p *Planner) needsPilot(v *experiment.Variant, b *Batch) bool {
	_, isTimed := p.startTimes[v.Settings.Target]
	return StartsStore(v) && !isTimed || p.needsObservation(v, b)
}

// needsObservation reports whether the next pilot of a variant must also run its load.
func (p *Planner) needsObservation(v *experiment.Variant, b *Batch) bool {
	if measure := p.experiment.Measure; measure.FixedWarmup && (b.Slicing == Whole || measure.Warmup < minObservedWarmup) {
		return false
	}
	return p.calibrationKey(v, b.Policy) != "" && !p.calibrationOf(v, b.Policy).isConclusive()
}

// runPilot starts one cluster, and tells the planner what it has shown. It returns an error only if the
// run must stop.
func (l *Lab) runPilot(ctx context.Context, b *Batch, j Job) (results.Trial, error) {
	defer configureRuntime([]Job{j})()
	t := l.newTrial(b.with(j), j)
	t.result.Started = time.Now()
	t.report(load.Interval{})

	err := l.start(ctx, t)
	if _, isTimed := l.planner.startTimes[t.variant.Settings.Target]; err == nil && !isTimed && StartsStore(j.Variant) {
		l.planner.startTimes[t.variant.Settings.Target] = time.Since(t.launch.began)
	}
	if err == nil && l.planner.needsObservation(j.Variant, b) {
		err = l.observe(ctx, t)
	}
	err = errors.Join(err, t.close(ctx))
	if fatal := cmp.Or(ctx.Err(), t.fatal(err)); fatal != nil {
		return t.result, fatal
	}
	if err != nil {
		t.fail(err)
	}
	t.keepOutput()
	return t.result, nil
}

// observe runs a pilot's load, and adds the outcome to the calibration of its variant.
func (l *Lab) observe(ctx context.Context, t *trial) error {
	if err := l.provideData(ctx, t); err != nil {
		return err
	}
	var observed observation
	err := t.unlessServerExits(ctx, func(ctx context.Context) (err error) {
		observed, err = t.detectSteadyState(ctx)
		return err
	})
	if err != nil {
		return err
	}
	// An external cluster stays warm for the following trials, but works off its backlog between them.
	if observed.isSteady && observed.slowdown == nil && t.keys != nil {
		observed.warmup = 0
	}

	key := l.planner.calibrationKey(t.job.Variant, t.batch.Policy)
	c := l.planner.calibrations[key]
	c.target = t.variant.Settings.Target
	c.starts = append(c.starts, observed)
	if t.batch.Slicing != Whole && c.isConclusive() {
		err = l.checkInterleaving(ctx, t, &c)
	}
	if err == nil && t.isRunnable() {
		l.planner.calibrations[key] = c
	}
	return err
}

// recordCalibration records what the reader of a run must know about the warm-up of a variant.
func (l *Lab) recordCalibration(v *experiment.Variant, policy Policy) {
	p := l.planner
	key := p.calibrationKey(v, policy)
	measure := p.experiment.Measure
	switch {
	case key == "":
		return
	case measure.FixedWarmup && measure.Warmup < minWarmupIntervals*warmupInterval:
		l.notes.warn(results.WarnFixedWarmup.New("warmup", measure.Warmup))
	case !measure.FixedWarmup && v.Role != results.RoleAA && key == v.BaselineID:
		l.notes.warn(results.WarnSharedWarmup.New())
	}

	c := p.calibrations[key]
	listed := l.notes.run.Variant(v.ID)
	if key != v.BaselineID { // otherwise it is that of the baseline
		listed.Slowdown = c.slowdown()
	}
	listed.WarmupIncomplete = c.neverSteady() && !measure.FixedWarmup
	listed.SlowingDown = listed.WarmupIncomplete && c.starts[len(c.starts)-1].slowdown != nil
}

func (p *Planner) calibrationOf(v *experiment.Variant, policy Policy) calibration {
	return p.calibrations[p.calibrationKey(v, policy)]
}

// calibrationKey returns a key that is equal for variants that share a calibration. It returns "" if
// the experiment's fixed warm-up is enough, as it is for the raftkv build that comes with
// raftbench, which has neither a JIT compiler nor a cache.
func (p *Planner) calibrationKey(v *experiment.Variant, policy Policy) string {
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

// Warmup returns the time for which each trial of a variant is warmed up. If one variant of a store
// slows down, the others may do so unnoticed, so all of them get its warm-up.
func (p *Planner) Warmup(v *experiment.Variant, policy Policy) time.Duration {
	measure := p.experiment.Measure
	key := p.calibrationKey(v, policy)
	if measure.FixedWarmup || key == "" {
		return measure.Warmup
	}
	var extra time.Duration
	for other, c := range p.calibrations {
		if other == key || policy.EqualWarmup || c.target == v.Settings.Target && c.slowdown() != nil {
			extra = max(extra, c.warmup())
		}
	}
	return measure.Warmup + extra
}

// steadyLatency returns the median latency of a variant in its steady state, or 0 if it is unknown.
func (p *Planner) steadyLatency(v *experiment.Variant, policy Policy) time.Duration {
	if starts := p.calibrationOf(v, policy).starts; len(starts) > 0 {
		return starts[len(starts)-1].latency
	}
	return 0
}

// DescribeCalibration returns a clause about the longest start and the longest warm-up of a batch's
// jobs.
func (p *Planner) DescribeCalibration(b Batch) string {
	var warmup time.Duration
	for _, j := range b.Jobs {
		warmup = max(warmup, p.Warmup(j.Variant, b.Policy))
	}
	if start := p.StartTime(b.Jobs...).Round(100 * time.Millisecond); start > 0 {
		return fmt.Sprintf("a cluster takes up to %v to start and %v to warm up", start, warmup)
	}
	return fmt.Sprintf("a cluster takes up to %v to warm up", warmup)
}
