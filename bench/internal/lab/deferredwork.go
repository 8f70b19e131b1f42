package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
)

// A store that defers work can catch up between its time slices, and then looks faster than it is.
// The observation of its warm-up has run it alone and without pause, so the first slices of a variant
// are compared with that. If the two differ widely, one more cluster is measured alone, because the
// machine may merely have changed its speed. If that confirms the difference, all trials that share a
// batch with the variant are measured one at a time, and it gets the warm-up that it had when it was
// observed.

// measureTogether measures a batch interleaved, unless that turns out to mislead.
func (l *Lab) measureTogether(ctx context.Context, b *Batch) ([]results.Trial, error) {
	began := time.Now()
	pilotTime := l.planner.pilotTime
	trials, err := l.measureInterleaved(ctx, b)
	hasViolations := func(t results.Trial) bool { return len(t.Violations) > 0 }
	if err != nil || len(trials) < len(b.Jobs) || slices.ContainsFunc(trials, hasViolations) {
		return trials, err // a violation is a result, and is never discarded
	}
	for i, j := range b.Jobs {
		reason, err := l.checkSlices(ctx, b, j, &trials[i])
		if err != nil {
			return nil, err
		}
		if reason != "" {
			l.planner.discardedTime += time.Since(began) - (l.planner.pilotTime - pilotTime)
			l.notes.warnFirst([]string{reason + ", so it was measured without interleaving, as was anything compared with it"})
			l.listener.CostsChanged(reason)
			return l.measureInTurn(ctx, b)
		}
	}
	return trials, nil
}

// checkSlices decides whether slices mislead for a job's variant, if the given trial is the first one
// that can be compared with an observation. If they do, it returns the evidence. It returns an error
// only if the run must stop.
func (l *Lab) checkSlices(ctx context.Context, b *Batch, j Job, sliced *results.Trial) (reason string, err error) {
	p := l.planner
	key := p.warmupKey(j.Variant, b.Policy)
	estimate := p.warmups[key]
	pilot := estimate.last
	_, isChecked := p.misleadsInSlices[key]
	isComparable := pilot.opsPerS > 0 && !estimate.neverSteady && maps.Equal(estimate.config, j.Variant.Config)
	if isChecked || !isComparable || sliced.Outcome != results.OutcomeOK {
		return "", nil
	}
	p.misleadsInSlices[key] = false

	// Both measurements have noise, so they may differ by twice the tolerance.
	factor := 1 + 2*pilot.tolerance
	isFaster := func(opsPerS float64) bool { return opsPerS > factor*sliced.OpsPerS }
	isSlower := func(opsPerS float64) bool { return opsPerS < sliced.OpsPerS/factor }
	if !isFaster(pilot.opsPerS) && !isSlower(pilot.opsPerS) {
		return "", nil
	}
	alone, err := l.measureThroughput(ctx, b.alone(j), pilot.firstHalf)
	if err != nil { // the pilot stands, and the variant's own trials will record the failure
		alone = pilot.opsPerS
	}
	isConfirmed := isFaster(alone) == isFaster(pilot.opsPerS) && isSlower(alone) == isSlower(pilot.opsPerS)
	if ctx.Err() != nil || !isConfirmed {
		return "", ctx.Err()
	}

	p.misleadsInSlices[key] = true
	return fmt.Sprintf("%s reached %s ops/s in time slices but %s ops/s alone and without pause",
		p.matrix.NameOf(j.Variant), humanize.Count(sliced.OpsPerS), humanize.Count(alone)), nil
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
		return p.misleadsInSlices[p.warmupKey(j.Variant, b.Policy)]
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
