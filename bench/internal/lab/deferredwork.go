package lab

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/lab/external"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
)

// A store that defers work catches up between its time slices or its trials, and then looks faster than
// it is. The observation of its warm-up has run it alone and without pause, so the first short trial of a
// variant is compared with that. If the two differ widely, both measurements are repeated, because the
// machine may merely have changed its speed during either. If that confirms the difference, the variant
// keeps that warm-up, and all trials that share a batch with it are measured one at a time.

// measureChecked measures a batch as its study has asked, unless that turns out to mislead.
func (l *Lab) measureChecked(ctx context.Context, b *Batch) ([]results.Trial, error) {
	measure := l.measureInterleaved
	kind := results.WarnNotInterleaved
	if len(b.Jobs) == 1 {
		measure = l.measureWhole
		kind = results.WarnWarmupExtended
	}
	isFinal := func(trials []results.Trial, err error) bool {
		// A violation is a result, and is never discarded.
		hasViolations := func(t results.Trial) bool { return len(t.Violations) > 0 }
		return err != nil || len(trials) < len(b.Jobs) || slices.ContainsFunc(trials, hasViolations)
	}
	p := l.planner
	began, pilotTime, discardedTime := time.Now(), p.pilotTime, p.discardedTime
	trials, err := measure(ctx, b)
	if isFinal(trials, err) {
		return trials, err
	}
	for i, j := range b.Jobs {
		d, err := l.checkShortTrial(ctx, b, j, &trials[i])
		if err != nil {
			// The measurements are under suspicion, but the failures stand.
			isMeasured := func(t results.Trial) bool { return t.Outcome != results.OutcomeFailed }
			return slices.DeleteFunc(trials, isMeasured), err
		}
		if d == nil {
			continue
		}
		repeatedAt := time.Now()
		l.closeSpares(anySpare) // they are warmer than those of the first attempt were
		again := *b
		again.AdjustWindow = nil // the window has been chosen
		repeated, err := measureAgain(ctx, measure, again, trials)
		if isFinal(repeated, err) {
			return repeated, err
		}
		if repeated[i].Outcome == results.OutcomeOK && !d.holdsFor(repeated[i].OpsPerS) {
			// The first attempt was disturbed, and its histogram logs have been overwritten.
			trials = repeated
			p.discardedTime += time.Since(repeatedAt)
			continue
		}

		p.shortTrialsMislead[p.warmupKey(j.Variant, b.Policy)] = true
		p.discardedTime = discardedTime + time.Since(began) - (p.pilotTime - pilotTime)
		w := kind.New("variant", p.matrix.NameOf(j.Variant),
			"short", humanize.Count(trials[i].OpsPerS), "long", humanize.Count(d.aloneOpsPerS))
		l.notes.warn(w.About(j.Variant.ID))
		l.listener.CostsChanged(w.Fact())
		return measureAgain(ctx, l.measureInTurn, *b, repeated)
	}
	return trials, nil
}

// measureFunc measures a batch and returns its trials in the order of the jobs. Some may be missing.
type measureFunc func(context.Context, *Batch) ([]results.Trial, error)

// measureAgain repeats a batch of which earlier has one trial per job. The trials that have failed are
// returned as they are, and their jobs are not started: a crash may not happen again, and another trial
// would overwrite its logs.
func measureAgain(ctx context.Context, measure measureFunc, b Batch, earlier []results.Trial) ([]results.Trial, error) {
	b.Jobs = slices.Clone(b.Jobs)
	for i, e := range earlier {
		if e.Outcome == results.OutcomeFailed {
			b.Jobs[i].Failure = e.Problem
		}
	}
	repeated, err := measure(ctx, &b)

	var trials []results.Trial
	for _, e := range earlier {
		isRepeated := len(repeated) > 0 && repeated[0].Variant == e.Variant
		switch {
		case e.Outcome == results.OutcomeFailed:
			trials = append(trials, e)
		case isRepeated:
			trials = append(trials, repeated[0])
		}
		if isRepeated {
			repeated = repeated[1:]
		}
	}
	return trials, err
}

// discrepancy is the claim that a variant is faster or slower alone than in a short trial.
type discrepancy struct {
	aloneOpsPerS  float64
	isFasterAlone bool
	// noiseFactor is the largest ratio of the two throughputs that noise explains.
	noiseFactor float64
}

// holdsFor reports whether a short trial with the given throughput supports the claim.
func (d *discrepancy) holdsFor(shortOpsPerS float64) bool {
	if d.isFasterAlone {
		return d.aloneOpsPerS > d.noiseFactor*shortOpsPerS
	}
	return d.aloneOpsPerS < shortOpsPerS/d.noiseFactor
}

// checkShortTrial compares a job's short trial with the observation of its variant, if it is the first
// that can be compared. It returns a discrepancy if one more cluster that is measured alone confirms it,
// and otherwise nil. It returns an error only if the run must stop.
func (l *Lab) checkShortTrial(ctx context.Context, b *Batch, j Job, short *results.Trial) (d *discrepancy, err error) {
	p := l.planner
	key := p.warmupKey(j.Variant, b.Policy)
	estimate := p.warmups[key]
	pilot := estimate.last
	_, isChecked := p.shortTrialsMislead[key]
	hasSameLoad := maps.Equal(estimate.config, j.Variant.Config) && j.Rate == 0 && j.Variant.Settings.Load.Rate == 0
	isUndisturbed := short.Outcome == results.OutcomeOK && len(short.Events) == 0 && j.Profile == nil
	// The window of such a trial was no earlier than that of the observation.
	isLong := len(b.Jobs) == 1 && short.LoadS-short.WindowS >= pilot.firstHalf.Seconds()
	if isChecked || pilot.opsPerS == 0 || estimate.neverSteady || !hasSameLoad || !isUndisturbed || isLong {
		return nil, nil
	}
	p.shortTrialsMislead[key] = false

	// Both measurements have noise, so they may differ by twice the tolerance.
	d = &discrepancy{
		aloneOpsPerS:  pilot.opsPerS,
		isFasterAlone: pilot.opsPerS > short.OpsPerS,
		noiseFactor:   1 + 2*pilot.tolerance,
	}
	if !d.holdsFor(short.OpsPerS) {
		return nil, nil
	}
	alone, err := l.measureThroughput(ctx, b.alone(j), pilot.firstHalf)
	if errors.Is(err, external.ErrSpaceLimit) {
		return nil, err
	}
	if err == nil { // otherwise the pilot stands, and the variant's own trials will record the failure
		d.aloneOpsPerS = alone
	}
	if ctx.Err() != nil || !d.holdsFor(short.OpsPerS) {
		return nil, ctx.Err()
	}
	return d, nil
}

// observesFixedWarmup reports whether the second half of a variant's next warm-up stands in for the
// observation that a warm-up of the user's choice rules out.
func (p *Planner) observesFixedWarmup(v *experiment.Variant, policy Policy) bool {
	const minWarmup = time.Second
	measure := &p.experiment.Measure
	key := p.warmupKey(v, policy)
	return measure.FixedWarmup && measure.Warmup >= minWarmup && key != "" && p.warmups[key].config == nil
}

// observeFixedWarmup records the mean latency of a closed loop at the end of such a warm-up.
func (p *Planner) observeFixedWarmup(v *experiment.Variant, policy Policy, meanLatency time.Duration) {
	if meanLatency > 0 {
		opsPerS := float64(v.Settings.Load.Clients) / meanLatency.Seconds()
		last := observation{tolerance: maxTolerance, opsPerS: opsPerS}
		p.warmups[p.warmupKey(v, policy)] = warmupEstimate{last: last, config: v.Config}
	}
}

// measureThroughput returns the throughput of a batch's only job in one uninterrupted window after at
// least the given warm-up. It records nothing.
func (l *Lab) measureThroughput(ctx context.Context, b *Batch, warmup time.Duration) (opsPerS float64, err error) {
	t := l.newTrial(b, b.Jobs[0])
	defer func() { err = errors.Join(err, t.close(ctx)) }()
	if err := l.prepare(ctx, t); err != nil {
		return 0, err
	}
	t.extraWarmup = max(t.extraWarmup, warmup)
	result, err := t.run(ctx, t.newTask(remote.Measure, t.loadConfig()))
	if err != nil {
		return 0, err
	}
	return result.Recording.OpsPerSecond(), nil
}

// slicesMislead reports whether a batch has several jobs, and one that must not be interleaved.
func (p *Planner) slicesMislead(b *Batch) bool {
	return len(b.Jobs) > 1 && slices.ContainsFunc(b.Jobs, func(j Job) bool {
		return p.shortTrialsMislead[p.warmupKey(j.Variant, b.Policy)]
	})
}

// measureInTurn measures the jobs of a batch one after another, each in one uninterrupted window.
func (l *Lab) measureInTurn(ctx context.Context, b *Batch) ([]results.Trial, error) {
	l.closeSpares(anySpare)
	b.adjustWindow(len(b.Jobs))
	var trials []results.Trial
	for _, j := range b.Jobs {
		measured, err := l.measureWhole(ctx, b.alone(j))
		if err != nil {
			return trials, err
		}
		trials = append(trials, measured...)
	}
	return trials, nil
}
