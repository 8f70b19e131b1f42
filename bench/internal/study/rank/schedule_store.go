package rank

import (
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study"
)

// The measurement options of the built-in rankings suit raftkv, whose clusters start in a fraction of
// a second and can be measured in short slices. Another store needs more time per variant for the
// same precision, and each repetition costs it a start. So its ranking has as few repetitions as an
// interval needs, and windows as long as a fixed time allows.

const (
	// storeRankingTime is the time that a ranking of another store divides among its starts, warm-ups and
	// windows. With its pilot, its profiles and the changes between slices, it takes about four minutes.
	storeRankingTime = 140 * time.Second
	// The window stays within these limits, even if the ranking then takes more or less time.
	minStoreWindow = time.Second
	maxStoreWindow = 4 * time.Second
)

// storeOptions chooses the repetitions and the window of a ranking of another store, as far as the user
// has not.
func storeOptions(r *study.Repetitions) experiment.Measure {
	options := r.Options
	switch {
	case options.Repetitions < stats.MinPooledRepetitions: // the user wants no intervals
	case options.FixedDuration:
		if !options.FixedRepetitions {
			options.Repetitions = max(options.Repetitions, stats.MinRepetitions)
		}
	default:
		if !options.FixedRepetitions {
			options.Repetitions = stats.MinRepetitions
		}
		options.Duration = storeWindow(r)
	}
	return options
}

// storeWindow returns the window that the calibrated starts and warm-ups leave of storeRankingTime. More
// repetitions than the minimum are meant to narrow the intervals, so they don't shorten the window.
func storeWindow(r *study.Repetitions) time.Duration {
	const step = 100 * time.Millisecond
	batches := r.Repetition(1, nil)
	spare := storeRankingTime/stats.MinRepetitions - nominalTime(r.Runner.Planner, batches)
	window := r.Options.Duration + spare/time.Duration(study.CountTrials(batches...))
	return min(max(window.Truncate(step), minStoreWindow), maxStoreWindow)
}
