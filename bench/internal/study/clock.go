package study

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
)

// clock estimates when a run will end from the time that its trials have taken so far, as hyperfine does. It
// only informs the user, and never decides what is measured.
type clock struct {
	pending []plannedTrial // have not begun
	running []plannedTrial
	began   time.Time // when those did
	// projectedEnd is when they will end, if their own progress tells.
	projectedEnd time.Time

	// took has a moving average of the duration of each kind of trial. It forgets quickly, because the first
	// repetition loads the keys of an external store.
	took map[plannedTrial]time.Duration
}

// plannedTrial is a kind of trial. All trials of one kind are expected to take equally long.
type plannedTrial struct {
	variant *experiment.Variant
	load    time.Duration // the planned warm-up and window, or 0 if they take no real time
}

// plannedTrials returns the trials of some batches.
func (r *Runner) plannedTrials(batches ...lab.Batch) []plannedTrial {
	var trials []plannedTrial
	for _, b := range batches {
		for _, j := range b.Jobs {
			t := plannedTrial{variant: j.Variant}
			window := b.Window
			if j.Profile != nil {
				window = j.Profile.Window
			}
			if !j.Variant.IsSimulated() {
				t.load = r.Experiment.Measure.Warmup + window +
					r.Planner.PhaseShift(j.Variant.Spec(), j.Repetition, window)
			}
			trials = append(trials, t)
		}
	}
	return trials
}

// take removes trials from the pending ones.
func (c *clock) take(trials []plannedTrial) {
	for _, t := range trials {
		if i := slices.Index(c.pending, t); i >= 0 {
			c.pending = slices.Delete(c.pending, i, i+1)
		}
	}
}

// begin notes that the trials of a batch begin.
func (c *clock) begin(trials []plannedTrial) {
	c.running = trials
	c.began = time.Now()
	c.projectedEnd = time.Time{}
}

// observe notes the progress of the running trials.
func (c *clock) observe(a lab.Activity) {
	rest := func(elapsed time.Duration, fraction float64) time.Duration {
		return time.Duration(float64(elapsed) * (1 - fraction) / fraction)
	}
	switch {
	case len(c.running) != 1: // an activity says little about the others in its batch
	case a.Keys != nil && a.Keys.Done > 0:
		c.projectedEnd = time.Now().Add(rest(a.Keys.Elapsed, float64(a.Keys.Done)/float64(a.Keys.Total)) + c.running[0].load)
	case a.Interim != nil && a.Interim.Fraction > 0:
		c.projectedEnd = time.Now().Add(rest(a.Interim.Elapsed, a.Interim.Fraction))
	case a.Interval.Remaining > 0 && c.running[0].load > 0:
		c.projectedEnd = time.Now().Add(a.Interval.Remaining)
	}
}

// end notes that the running trials have ended.
func (c *clock) end() {
	for _, t := range c.running {
		latest := time.Since(c.began) / time.Duration(len(c.running))
		c.took[t] = (cmp.Or(c.took[t], latest) + latest) / 2
	}
	c.running = nil
}

// remaining returns the time until the run ends, or 0 if that is unknown.
func (c *clock) remaining() time.Duration {
	took := c.took
	if len(c.running) == 1 && !c.projectedEnd.IsZero() {
		if _, isKnown := took[c.running[0]]; !isKnown {
			took = maps.Clone(took)
			took[c.running[0]] = max(c.projectedEnd.Sub(c.began), time.Since(c.began))
		}
	}
	return max(0, expectedTime(c.running, took)-time.Since(c.began)) + expectedTime(c.pending, took)
}

// expectedTime returns how long some trials will take. One of a new kind gets its planned load, and the
// mean time that the others took beyond theirs.
func expectedTime(trials []plannedTrial, took map[plannedTrial]time.Duration) time.Duration {
	var overhead, total time.Duration
	for t, d := range took {
		overhead += (d - t.load) / time.Duration(len(took))
	}
	for _, t := range trials {
		d, isKnown := took[t]
		if !isKnown {
			d = max(0, t.load+overhead)
		}
		total += d
	}
	return total
}
