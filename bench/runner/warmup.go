package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/generator"
	"raftlab/bench/load"
	"raftlab/bench/target"
	"raftlab/transport/timer"
)

// awaitAnswer waits until a started service has answered a put: its port may be open long before.
func (t *trial) awaitAnswer(ctx context.Context) error {
	task := t.task(generator.Preload, t.loadConfig())
	task.Load.Clients, task.Load.Keys = 1, 1
	for last := error(nil); ; {
		on, err := target.New(task.Target, task.Options)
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
		if t.r.unstarted > 1 || timer.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("target %s does not answer: %w. If it needs more time, set StartTime of its System", t.system.Name, last)
		}
	}
}

// A compiler at run time or a cache may take seconds before it shows any effect.
const shortestLook, longestLook = 16, 60 // intervals

var speedInterval = 500 * time.Millisecond // tests shorten it

// awaitSpeed runs the load on the first servers of a foreign system until they don't get faster any more. Those of
// later trials are warmed up for as long. Noise may look like it once, so the second servers have to confirm it.
func (t *trial) awaitSpeed(ctx context.Context) error {
	m, name := &t.r.Experiment.Measure, t.system.Name
	seen := t.r.cold[name]
	if t.system.Open != nil || m.Exact || m.Warmup == 0 {
		return nil
	}
	if len(seen) == 2 || slices.Contains(seen, 0) {
		t.cold = slices.Min(seen)
		return nil
	}
	cfg := t.loadConfig()
	cfg.Warmup, cfg.Duration, cfg.Interval, cfg.Sample, cfg.Completions = 0, 4*speedInterval, speedInterval, 0, 0
	cfg.Recovery = 0
	var times []time.Duration // median response times
	for {
		r, err := t.generator.Run(ctx, t.task(generator.Measure, cfg))
		if err != nil {
			return err
		}
		for _, iv := range r.Recording.Intervals {
			if !iv.Drain {
				times = append(times, cmp.Or(iv.P50, speedInterval))
			}
		}
		intervals := settled(times)
		steady := 2*intervals <= len(times)
		if !steady && len(times) < longestLook || len(times) < shortestLook {
			continue
		}
		cold := time.Duration(intervals) * speedInterval
		if !steady && len(seen) == 0 {
			t.r.warn(fmt.Sprintf("target %s was still getting faster after %v: use a longer --warmup",
				name, time.Duration(len(times))*speedInterval))
		}
		if t.keyPrefix != "" { // it runs on
			cold = 0
		}
		t.r.cold[name] = append(seen, cold)
		return nil
	}
}

// settled returns the number of intervals before response times were near those of the last quarter.
func settled(times []time.Duration) int {
	median := func(some []time.Duration) time.Duration {
		some = slices.Sorted(slices.Values(some))
		return some[len(some)/2]
	}
	last := median(times[len(times)*3/4:])
	for i := range len(times) - 2 {
		if median(times[i:i+3]) <= last*5/4 {
			return i + min(i, 1) // the first of three may be slow
		}
	}
	return len(times)
}
