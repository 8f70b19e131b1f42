package lab

import (
	"context"
	"errors"
	"fmt"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// maxQuotaUse is the fraction of its own quota that a store may fill in a sustained trial.
const maxQuotaUse = 0.9

// errStorageLimit is the reason for stopping a sustained trial before storage runs out.
var errStorageLimit = errors.New("storage limit")

// MaxWindow returns the window of a sustained batch, or a shorter one if an external store has no room
// for it. What such a store may take is known in advance, and cannot be had back. The servers that the
// run starts are watched instead.
func (l *Lab) MaxWindow(b Batch) time.Duration { return l.store.TimeLeft(len(b.Jobs), b.Window) }

// measureSustained measures a batch with the slicing Sustained.
func (l *Lab) measureSustained(ctx context.Context, b *Batch) ([]results.Trial, error) {
	var trials []results.Trial
	for _, j := range b.Jobs {
		t, err := l.sustain(ctx, b.with(j))
		if err == nil || len(t.Timeline) > 0 {
			trials = append(trials, t)
		}
		if err != nil || t.Stopped {
			return trials, err
		}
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
		r.OutOfStorage = true
		return *r, nil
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
