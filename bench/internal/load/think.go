package load

import (
	"context"
	"math/rand/v2"
	"time"

	"raftlab/internal/timer"
)

// thinker makes the pauses of one client; see "Think time" in the package comment.
type thinker struct {
	mean   time.Duration
	random *rand.Rand
	clock  *timer.Timer
	// overslept is how late the previous pause ended. The next one makes up for it, or the time that a
	// wakeup takes would add to the mean.
	overslept time.Duration
}

// newThinker returns a thinker whose pauses end when ctx is done. The caller must close its clock.
func newThinker(ctx context.Context, c *Config, client int) *thinker {
	source := newWyrand(c.Seed, ^uint64(client)) // the streams of the workloads count up from 0
	return &thinker{
		mean:   c.ThinkTime,
		random: rand.New(&source), //nolint:gosec // the pauses must be reproducible
		clock:  timer.New(ctx, true),
	}
}

// pause waits for one think time, or returns the error of the thinker's context.
func (t *thinker) pause() error {
	length := time.Duration(float64(t.mean)*t.random.ExpFloat64()) - t.overslept
	start := time.Now()
	err := t.clock.Wait(length)
	t.overslept = min(time.Since(start)-length, t.mean) // a stalled generator must not cause a burst
	return err
}

// waitForWindowEnd blocks until the window is over or ctx is done.
func (e *execution) waitForWindowEnd(ctx context.Context) {
	select {
	case <-e.hasWindow:
		e.sleepUntil(ctx, e.windowEnd(), e.cut.Done())
	case <-ctx.Done():
	}
}
