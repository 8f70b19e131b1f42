package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

const (
	// minSustained is the shortest window of a sustained batch.
	minSustained = 2 * time.Second
	// maxQuotaUse is the fraction of its own quota that a store may fill in a sustained trial.
	maxQuotaUse = 0.9
	// shortenedFraction is the fraction of the time until a trial ran out of storage that the next attempt
	// gets.
	shortenedFraction = 0.8
)

// errStorageLimit is wrapped by the reason for stopping a sustained trial before storage runs out.
var errStorageLimit = errors.New("storage limit")

// measureSustained measures a batch with the slicing Sustained.
//
// What an external store may take is known in advance, and cannot be had back. The servers that the
// run starts are watched instead, and if one of them nears a limit, all jobs start over with a
// window that ends before then.
func (l *Lab) measureSustained(ctx context.Context, b *Batch) ([]results.Trial, error) {
	planned := b.Window
	b.Window = l.store.TimeLeft(len(b.Jobs), planned)
	limit := "the run may use only half of the store's free space"

	var trials []results.Trial
	for len(trials) < len(b.Jobs) && b.Window >= minSustained {
		t, err := l.sustain(ctx, b.alone(b.Jobs[len(trials)]))
		trials = append(trials, t)
		switch {
		case errors.Is(err, errStorageLimit):
			limit = t.Problem
			b.Window = time.Duration(shortenedFraction*min(t.LoadS, b.Window.Seconds())) * time.Second
			// A lost write is a result, even if its trial is not compared with any other.
			if slices.ContainsFunc(trials, func(t results.Trial) bool { return len(t.Violations) > 0 }) {
				return trials, nil
			}
			trials = nil
		case err != nil:
			return slices.DeleteFunc(trials, func(t results.Trial) bool { return len(t.Timeline) == 0 }), err
		}
	}

	switch {
	case b.Window < minSustained:
		l.notes.warn(results.WarnSustainedOmitted.New("limit", limit))
	case b.Window < planned:
		l.notes.warn(results.WarnSustainedShortened.New("planned", planned, "actual", b.Window, "limit", limit))
	}
	return trials, nil
}

// sustain measures the only job of a sustained batch. If an error ends the trial early, it still
// returns the trial with its timeline.
func (l *Lab) sustain(ctx context.Context, b *Batch) (results.Trial, error) {
	before := readCPUTimes()
	t := l.newTrial(b, b.Jobs[0])
	if err := l.open(ctx, t); err != nil || !t.isRunnable() {
		return t.result, errors.Join(err, ctx.Err())
	}

	limited, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	t.timeline = &timeline{trial: t, stop: stop}
	err := l.finish(limited, t, t.measureWindow(limited))

	r := &t.result
	r.Series = nil
	r.Timeline = t.timeline.points
	if n := len(r.Timeline); r.LoadS == 0 && n > 0 {
		r.LoadS = r.Timeline[n-1].EndS
	}
	if len(l.config.Endpoints) == 0 && l.config.Pods == nil {
		r.BackgroundCPU = readCPUTimes().since(before).backgroundFraction()
		r.EarlierBackgroundCPU = before.since(l.machine.start).backgroundFraction()
	}
	if err == nil {
		return *r, nil
	}
	r.Stopped = true
	r.Outcome = results.OutcomeInvalid
	r.Problem = "the run was stopped"
	if limit := t.timeline.limit; limit != "" && ctx.Err() == nil {
		r.Problem = fmt.Sprintf("%s after %s", limit, humanize.Seconds(r.LoadS))
		err = errStorageLimit
	}
	return *r, err
}

// timeline records the intervals of a sustained trial, and stops it before storage runs out.
type timeline struct {
	trial *trial
	stop  context.CancelCauseFunc

	points  []results.TimelinePoint
	elapsed time.Duration
	limit   string // the one at which the trial was stopped, or ""
}

// add records an interval that has just ended.
func (tl *timeline) add(ctx context.Context, iv load.Interval) {
	if iv.Length <= 0 || iv.Drain {
		return
	}
	tl.elapsed += iv.Length
	point := results.TimelinePoint{
		EndS:    tl.elapsed.Seconds(),
		OpsPerS: float64(iv.Operations) / iv.Length.Seconds(),
		Errors:  iv.Errors,
		P99Ns:   int64(iv.P99),
	}
	t := tl.trial
	if t.variant.Settings.Cluster.Topology != cluster.External {
		used := t.launch.bed.Storage()
		point.MemoryBytes = used.Memory
		point.DiskBytes = used.Disk
		if tl.limit = tl.findLimit(ctx, &point, used.FreeDisk); tl.limit != "" {
			tl.stop(errStorageLimit)
		}
	}
	tl.points = append(tl.points, point)
}

// findLimit describes the limit that the servers have reached at a point, or returns "".
func (tl *timeline) findLimit(ctx context.Context, point *results.TimelinePoint, freeDisk uint64) string {
	t := tl.trial
	switch {
	case point.DiskBytes > freeDisk && freeDisk > 0:
		return "the servers had filled half of the free disk space"
	case point.MemoryBytes > uint64(t.planner.memory):
		return "the servers had used " + humanize.Bytes(float64(point.MemoryBytes)) + " of memory"
	// raftkv's client silently retries puts that a full node rejects, so ask the nodes.
	case (point.Errors > 0 || point.OpsPerS == 0) && t.launch.bed.CheckFull(ctx) != nil:
		return "a node was full"
	case t.generator.target == nil:
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond) // a stalled store must not delay the next interval
	defer cancel()
	space, err := driver.ReadSpace(ctx, t.generator.target)
	if err == nil && space.Quota > 0 && float64(space.Used) > maxQuotaUse*float64(space.Quota) {
		return "the store had nearly reached its quota of " + humanize.Bytes(float64(space.Quota))
	}
	return ""
}
