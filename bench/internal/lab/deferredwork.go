package lab

import (
	"context"
	"errors"
	"fmt"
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
// variant is compared with that. If the two differ widely, one more cluster is measured as it was
// observed, because the machine may merely have changed its speed. If that confirms the difference, the
// variant keeps that warm-up, and all trials that share a batch with it are measured one at a time.

// measureChecked measures a batch as its study has asked, unless that turns out to mislead.
func (l *Lab) measureChecked(ctx context.Context, b *Batch) ([]results.Trial, error) {
	measure := l.measureInterleaved
	change := ", so it was measured without interleaving, as was anything compared with it"
	if len(b.Jobs) == 1 {
		measure = l.measureWhole
		change = ", so its warm-up was extended"
	}
	began := time.Now()
	pilotTime := l.planner.pilotTime
	trials, err := measure(ctx, b)
	hasViolations := func(t results.Trial) bool { return len(t.Violations) > 0 }
	if err != nil || len(trials) < len(b.Jobs) || slices.ContainsFunc(trials, hasViolations) {
		return trials, err // a violation is a result, and is never discarded
	}
	for i, j := range b.Jobs {
		reason, err := l.checkShortTrial(ctx, b, j, &trials[i])
		if err != nil {
			return nil, err
		}
		if reason != "" {
			l.planner.discardedTime += time.Since(began) - (l.planner.pilotTime - pilotTime)
			l.notes.warnFirst([]string{reason + change})
			l.listener.CostsChanged(reason)
			return l.measureInTurn(ctx, b)
		}
	}
	return trials, nil
}

// checkShortTrial decides whether short trials mislead for a job's variant, if the given one is the first
// that can be compared with an observation. If they do, it returns the evidence. It returns an error only
// if the run must stop.
func (l *Lab) checkShortTrial(ctx context.Context, b *Batch, j Job, short *results.Trial) (reason string, err error) {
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
		return "", nil
	}
	p.shortTrialsMislead[key] = false

	// Both measurements have noise, so they may differ by twice the tolerance.
	factor := 1 + 2*pilot.tolerance
	isFaster := func(opsPerS float64) bool { return opsPerS > factor*short.OpsPerS }
	isSlower := func(opsPerS float64) bool { return opsPerS < short.OpsPerS/factor }
	if !isFaster(pilot.opsPerS) && !isSlower(pilot.opsPerS) {
		return "", nil
	}
	alone, err := l.measureThroughput(ctx, b.alone(j), pilot.firstHalf)
	if errors.Is(err, external.ErrSpaceLimit) {
		return "", err
	}
	if err != nil { // the pilot stands, and the variant's own trials will record the failure
		alone = pilot.opsPerS
	}
	isConfirmed := isFaster(alone) == isFaster(pilot.opsPerS) && isSlower(alone) == isSlower(pilot.opsPerS)
	if ctx.Err() != nil || !isConfirmed {
		return "", ctx.Err()
	}

	p.shortTrialsMislead[key] = true
	format := "%s reached %s ops/s in time slices but %s ops/s alone and without pause"
	if len(b.Jobs) == 1 {
		format = "%s reached %s ops/s in a short trial but %s ops/s in a longer one"
	}
	return fmt.Sprintf(format, p.matrix.NameOf(j.Variant), humanize.Count(short.OpsPerS), humanize.Count(alone)), nil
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
