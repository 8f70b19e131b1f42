package lab

import (
	"context"

	"raftlab/bench/internal/lab/fault"
	"raftlab/bench/internal/lab/lag"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
)

// catchUpInterval gives ten points to the time series of the shortest window that a catch-up can end.
const catchUpInterval = lag.StayTime / 10

// endsAtCatchUp reports whether the window of a job ends as soon as its events are over and its nodes
// have caught up. The window of the batch is then only a limit.
func (p *Planner) endsAtCatchUp(b *Batch, j Job) bool {
	isJudged := j.Focus == results.FocusCatchUpTime && j.Variant.Spec().Events.HasCatchUp()
	return isJudged && !p.experiment.Measure.DurationRange.IsFixed() && b.Policy.Lengths != EqualLengths
}

// metric returns the experiment's metric, or the catch-up time if the trial is judged by that.
func (t *trial) metric() string {
	if t.job.Focus == results.FocusCatchUpTime {
		return results.MetricCatchUp
	}
	return t.planner.experiment.Metric
}

// earlyEnd ends a window after its catch-up.
type earlyEnd struct {
	// served is closed once the window has an acknowledged operation, without which the trial would fail.
	served chan struct{}
	// reached is closed to end the window.
	reached chan struct{}
}

// await closes e.reached if the nodes catch up before the window is over.
func (e earlyEnd) await(window context.Context, events *fault.Injector) {
	if !events.AwaitCatchUps(window) {
		return
	}
	select {
	case <-e.served:
		close(e.reached)
	case <-window.Done():
	}
}

// meterCatchUp is a [fault.Meter].
func (t *trial) meterCatchUp(ctx context.Context, node uint64) fault.Usage {
	before := t.sample(ctx)
	busyBefore := t.bed.BusyTimes(ctx)
	return func(ctx context.Context) *results.CatchUpUsage {
		var busy testbed.BusyPeriods
		busy.Add(busyBefore, t.bed.BusyTimes(ctx))
		after := t.sample(ctx)
		busy.Keep(func(r results.Resource) bool { return r.ServesCatchUp(after.Leader(), node) })
		processes, _ := after.Since(before)
		period := &results.Trial{NodeResult: results.NodeResult{Processes: processes}}
		return &results.CatchUpUsage{
			Node:        node,
			Utilization: t.utilization(period, after.At.Sub(before.At), &busy),
			RSSBytes:    after.Usage[testbed.NodeName(node)].GetPeakRssBytes(),
		}
	}
}
