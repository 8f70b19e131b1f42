package runner

import (
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// minRecoveryTimeout is the minimum time that a trial waits after its window for a cluster to
// recover from planned events.
const minRecoveryTimeout = 30 * time.Second

// recoveryTimeout returns how long to wait after the window for the cluster to recover from the
// planned events.
func (b *testbed) recoveryTimeout() time.Duration {
	s := &b.variant.Settings
	down := 0
	for _, step := range s.Events {
		switch step.Action {
		case experiment.ActionKill:
			down++
		case experiment.ActionRestart:
			down--
		}
	}
	if 2*down >= s.Cluster.Nodes { // without a quorum, the cluster cannot recover
		return backlogTimeout
	}
	// An election takes up to two election timeouts, and each split vote repeats it.
	electionTimeout := s.Node.Tick * time.Duration(s.Node.ElectionTicks)
	return max(minRecoveryTimeout, 6*electionTimeout)
}

// measureDowntime records the longest gap between two responses since the first planned event. A
// variant without events gets the longest gap of its whole window, for comparison. In an open loop,
// operations are due all the time, so a gap means that no client was served.
//
// Downtime that outlasts the window ends with the first response after it. If there was no such
// response, the recorded downtime is a lower bound.
func measureDowntime(t *results.Trial, rec *load.Recording) {
	if rec.Config.MaxCompletions == 0 || rec.Operations == 0 {
		return
	}
	if len(rec.Completions) == 0 {
		t.Warn("downtime is unknown because there were too many operations to record their completion times: " +
			"set a lower rate")
		return
	}

	var firstEvent time.Duration
	if i := slices.IndexFunc(t.Events, func(e results.Event) bool { return e.Action != "" }); i >= 0 {
		firstEvent = time.Duration(t.Events[i].OffsetS * float64(time.Second))
	}
	windowEnd := time.Duration(t.WindowS * float64(time.Second))
	var previous, start, downtime time.Duration
	for _, completion := range rec.Completions {
		if completion >= windowEnd {
			break
		}
		if completion > firstEvent && completion-previous > downtime {
			start = previous
			downtime = completion - previous
		}
		previous = completion
	}

	resumed := rec.ResumedAt
	if resumed == 0 {
		resumed = windowEnd + rec.Config.RecoveryTimeout
		t.CensoredMetrics = append(t.CensoredMetrics, results.MetricDowntime)
		t.Warn(fmt.Sprintf("the cluster had not recovered %v after the window, so the downtime is a lower bound",
			rec.Config.RecoveryTimeout))
	}
	if resumed-previous > downtime {
		start = previous
		downtime = resumed - previous
	}
	t.DowntimeNs = int64(downtime)
	t.DowntimeStartS = start.Seconds()
}
