package lab

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// The speed of a shared machine drifts between two consecutive trials by more than the effect of a
// typical setting. The clusters of a batch are therefore up at the same time, and the load moves
// between them in short time slices, in random order, so that the drift affects all of them alike.
// Idle clusters are suspended, because their heartbeats would take CPU time from the one under
// load.

const (
	// minSliceLength is the minimum length of a time slice, unless the whole window is shorter.
	minSliceLength = 100 * time.Millisecond
	// minSlices is the number of slices that a trial gets, as far as each can hold minSliceLatencies.
	minSlices = 4

	// The first operations of a slice all start at once and find cold caches. A slice therefore
	// skips skipLatencies times the mean latency, but at least minSkip, and then measures for
	// sliceLatencies times the mean latency.
	skipLatencies  = 3
	sliceLatencies = 20
	minSkip        = 15 * time.Millisecond
	// The last operations of a slice are faster, because none follow them. That overstates throughput
	// by about a sixth in a slice of one latency, so not even a short window cuts a slice below
	// minSliceLatencies.
	minSliceLatencies = 6
)

// measureInterleaved starts and warms up the clusters of a batch, interleaves the load between them,
// and evaluates the trials.
func (l *Lab) measureInterleaved(ctx context.Context, b *Batch) (_ []results.Trial, err error) {
	var trials []*slicedTrial
	for _, j := range b.Jobs {
		trials = append(trials, &slicedTrial{trial: l.newTrial(b, j)})
	}
	defer func() {
		for _, t := range trials {
			err = errors.Join(err, t.trial.close())
		}
	}()
	if err := l.warmUp(ctx, trials); err != nil {
		return nil, err
	}

	runnable := runnableTrials(trials)
	order := rand.New(rand.NewPCG(b.Seed, uint64(b.Position))) //nolint:gosec // the order must be reproducible
	if b.usesShortSlices() {
		err = runShortSlices(ctx, b, runnable, order)
	} else {
		err = runSlices(ctx, b, runnable, order)
	}
	if err != nil {
		return nil, err
	}
	return l.finishInterleaved(ctx, b, trials)
}

// warmUp opens the trials and warms their clusters up, one after another.
func (l *Lab) warmUp(ctx context.Context, trials []*slicedTrial) error {
	for _, t := range trials {
		if err := l.open(ctx, t.trial); err != nil {
			return err
		}
		if t.trial.isRunnable() {
			if err := t.warmUp(ctx); err != nil {
				t.abandon(err)
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// finishInterleaved evaluates and verifies the trials of a batch after their last slice.
func (l *Lab) finishInterleaved(ctx context.Context, b *Batch, trials []*slicedTrial) ([]results.Trial, error) {
	var finished []results.Trial
	shortSlices := map[string][]stats.Slice{} // by variant ID
	for _, t := range trials {
		var measureErr error
		if t.trial.isRunnable() {
			if l.failures.checkAll() != nil { // t is an A/A control, whose slices have been skipped
				continue
			}
			measureErr = t.evaluate(ctx)
		}
		if err := l.finish(ctx, t.trial, measureErr); err != nil {
			return finished, err
		}
		finished = append(finished, t.trial.result)
		shortSlices[t.trial.variant.ID] = t.shortSlices
	}
	if b.usesShortSlices() {
		l.shortSliceBatches++
		applyShortSlices(l.shortSliceBatches, finished, shortSlices)
	}
	return finished, nil
}

func runnableTrials(trials []*slicedTrial) []*slicedTrial {
	return slices.DeleteFunc(slices.Clone(trials), func(t *slicedTrial) bool { return !t.trial.isRunnable() })
}

// medianLatency returns the median of the trials' mean latencies, or 0 if none is known.
func medianLatency(trials []*slicedTrial) time.Duration {
	var latencies []time.Duration
	for _, t := range trials {
		if t.meanLatency > 0 {
			latencies = append(latencies, t.meanLatency)
		}
	}
	if len(latencies) == 0 {
		return 0
	}
	return stats.UpperMedian(latencies)
}

// runSlices gives each trial one time slice per round, in random order, until each has been
// measured for the batch's window.
func runSlices(ctx context.Context, b *Batch, trials []*slicedTrial, order *rand.Rand) error {
	length, rounds := planSlices(b.Window, medianLatency(trials))
	for range rounds {
		if err := runLongRound(ctx, trials, order, length); err != nil {
			return err
		}
	}
	return nil
}

// runLongRound gives each element of trials one long slice, in random order.
func runLongRound(ctx context.Context, trials []*slicedTrial, order *rand.Rand, length time.Duration) error {
	for _, i := range order.Perm(len(trials)) {
		if err := trials[i].runLongSlice(ctx, length); err != nil {
			return err
		}
	}
	return nil
}

// planSlices returns the length and the number of the long slices that make up a window, given the
// typical latency of the batch.
func planSlices(window, latency time.Duration) (length time.Duration, count int) {
	length = max(min(sliceLatencies*latency, window/minSlices), minSliceLength)
	return divideTime(window, int(math.Round(float64(window)/float64(length))), latency)
}

// divideTime divides a time into the wanted number of slices, or into fewer if these would be too short
// for the latency, which is 0 if it is unknown.
func divideTime(total time.Duration, wanted int, latency time.Duration) (length time.Duration, count int) {
	if latency > 0 {
		wanted = min(wanted, int(total/(minSliceLatencies*latency)))
	}
	count = max(1, wanted)
	return total / time.Duration(count), count
}

// longSliceTimes returns the unmeasured and the measured time of a long slice with the planned length.
func longSliceTimes(planned, meanLatency time.Duration) (skip, length time.Duration) {
	return max(minSkip, skipLatencies*meanLatency), max(planned, minSliceLatencies*meanLatency)
}
