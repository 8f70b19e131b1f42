package report

import (
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// ChangeSinceLastRun states how throughput changed since the last comparable run. It returns "" if
// there is no such run, or if this run compares builds and so has a baseline of its own.
func ChangeSinceLastRun(r *Report) string {
	comparesBuilds := slices.Contains(r.Run.Experiment.Axes, results.ServerBinKey)
	if r.Dir == "" || !r.Run.Complete || r.Run.Noisy() || comparesBuilds {
		return ""
	}
	earlier := results.EarlierRun(r.Dir, r.Run)
	if earlier == nil {
		return ""
	}
	mean, lowest := analysis.ChangeSince(earlier, r.Run)
	if math.IsNaN(mean) {
		return ""
	}

	text := fmt.Sprintf("Since %s (commit %s): %s throughput relative to the echo server",
		phrase.Time(earlier.Started), ShortCommit(earlier.Environment), phrase.PercentChange(mean))
	if math.Abs(mean-1) <= analysis.RunToRunNoise {
		text += ", which is within run-to-run noise"
	}
	if lowest < min(1, mean)-analysis.RunToRunNoise {
		text += ". That is the average; the worst variant changed by " + phrase.PercentChange(lowest)
	}
	return text + "."
}
