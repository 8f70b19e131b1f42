package lab

import (
	"context"
	"errors"
	"math"
	"slices"
	"syscall"
	"time"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/timer"
)

// A store that defers work is fast until its buffers are full, and catches up while it rests. Short
// trials and time slices then flatter it. A pilot looks for both signs: a slowdown after its start, and
// a throughput in slices that differs from that without pause.

const (
	// maxNoiseFactor is the largest ratio of two speeds that is ever put down to noise.
	maxNoiseFactor = 1 + 2*maxTolerance
	// maxIdleFactor is how much slower the slices of a pilot may be because the whole machine is idle
	// between them, which it is not in a batch. raftkv lost up to a third that way.
	maxIdleFactor = 2
	// sliceChecks is the number of times that a pilot alternates between slices and uninterrupted load
	// before a difference counts. The machine may merely have changed its speed between two of them.
	sliceChecks = 2
	// restingSlices is the number of slices for which a pilot rests after each of its own, as it would
	// beside a baseline and an A/A control.
	restingSlices = 2
)

// findSlowdown returns how much faster the first intervals were than the steady state, or nil if noise
// explains that. It also looks at throughput, because stalls hardly show in the median latency.
func (o observation) findSlowdown(intervals []load.Interval, latencies []time.Duration) *results.Slowdown {
	const sigmas = 3 // of a count of random arrivals
	var speeds []float64
	for i, iv := range intervals {
		operations := float64(iv.Operations) - sigmas*math.Sqrt(float64(iv.Operations))
		byThroughput := operations / max(1, o.opsPerS*warmupInterval.Seconds())
		speeds = append(speeds, max(byThroughput, float64(o.latency)/float64(latencies[i])))
	}
	isSettled := func(speed float64) bool { return speed <= o.noiseFactor() }
	fast := slices.IndexFunc(speeds, isSettled)
	if !isSettled(speeds[1]) && !isSettled(speeds[2]) { // the first interval may be slow for other reasons
		fast = max(1+slices.IndexFunc(speeds[1:], isSettled), int(o.warmup/warmupInterval))
	}
	if fast <= 0 {
		return nil
	}
	return &results.Slowdown{Factor: slices.Max(speeds[:fast]), AfterS: float64(fast) * warmupInterval.Seconds()}
}

// slowdown returns the largest and latest slowdown that the pilots have shown, or nil. A pilot without
// one refutes it only if it was calm enough to notice. Nothing refutes a slowdown that is too large for
// noise, because a busy machine can keep the load from filling a buffer.
func (c calibration) slowdown() *results.Slowdown {
	var worst results.Slowdown
	for _, o := range c.starts {
		if o.slowdown != nil {
			worst.Factor = max(worst.Factor, o.slowdown.Factor)
			worst.AfterS = max(worst.AfterS, o.slowdown.AfterS)
		}
	}
	isRefuted := worst.Factor <= maxNoiseFactor && slices.ContainsFunc(c.starts, func(o observation) bool {
		return o.slowdown == nil && o.noiseFactor() < worst.Factor
	})
	switch {
	case worst.Factor > 0 && !isRefuted:
		return &worst
	case c.sliceFactor > 1: // a buffer has filled up unnoticed
		return &results.Slowdown{Factor: c.sliceFactor, AfterS: minWarmupIntervals / 2 * warmupInterval.Seconds()}
	}
	return nil
}

// checkInterleaving decides whether a variant may be interleaved, on the pilot that c has last observed.
func (l *Lab) checkInterleaving(ctx context.Context, t *trial, c *calibration) error {
	name := l.planner.matrix.NameOf(t.job.Variant)
	if c.slowdown() != nil { // on a busy machine, even a suspended store has idle time around its slices
		c.runsAlone = true
		l.notes.warn(results.WarnCatchesUp.New("variant", name).About(t.variant.ID))
		return nil
	}
	if c.neverSteady() {
		return nil
	}

	pilot := newSlicedTrial(t, l.planner.suspendsIdleServers())
	sliced, alone, err := pilot.compareSlices(ctx, c.starts[len(c.starts)-1])
	if sliced > 0 && alone > 0 {
		c.sliceFactor = sliced / alone
		c.runsAlone = true
		w := results.WarnNotInterleaved.New("variant", name, "short", humanize.Count(sliced), "long", humanize.Count(alone))
		l.notes.warn(w.About(t.variant.ID))
	}
	return err
}

// compareSlices alternates between slices and uninterrupted load on a pilot that is in the steady state
// of an observation. If each change moves the throughput by more than the noise, it returns the last
// throughput of either kind, and otherwise zeros.
func (t *slicedTrial) compareSlices(ctx context.Context, o observation) (sliced, alone float64, err error) {
	if t.pool, err = t.trial.generator.newPool(ctx, t.trial.loadConfig()); err != nil {
		return 0, 0, err
	}
	t.followers = t.trial.monitorLag(ctx, nil)
	defer func() { err = errors.Join(err, t.signal(syscall.SIGCONT), t.checkStall(ctx)) }()
	if err := t.signal(syscall.SIGSTOP); err != nil {
		return 0, 0, err
	}

	skip, length, _ := planSlices(t.trial.batch.Slicing, t.trial.batch.Window, o.latency)
	cycle := (1 + restingSlices) * (skip + length)
	alone = o.opsPerS
	isFaster, isSlower := true, true
	for step := range 2 * sliceChecks {
		if step%2 == 0 {
			sliced, err = t.throughput(ctx, minSlices, cycle-skip-length, skip, length)
		} else { // the buffers get as much time to fill again as they had to drain
			alone, err = t.throughput(ctx, 1, 0, minSlices*cycle, minSlices*length)
		}
		isFaster = isFaster && sliced > alone*o.noiseFactor()
		isSlower = isSlower && sliced < alone/maxIdleFactor
		if err != nil || !isFaster && !isSlower {
			return 0, 0, err
		}
	}
	return sliced, alone, nil
}

// throughput runs count slices, each after a rest, and returns their operations per second. It returns
// 0 if the trial cannot run them.
func (t *slicedTrial) throughput(ctx context.Context, count int, rest, skip, length time.Duration) (float64, error) {
	var operations, seconds float64
	for range count {
		if err := timer.Sleep(ctx, rest); err != nil || !t.canRunSlice() {
			return 0, err
		}
		iv, err := t.runSlice(ctx, t.pool.RunSlice, skip, length)
		if err != nil || iv.Length <= 0 {
			return 0, err
		}
		operations += float64(iv.Operations)
		seconds += iv.Length.Seconds()
	}
	return operations / seconds, nil
}
