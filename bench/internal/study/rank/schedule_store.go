package rank

import (
	"time"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study"
)

// The measurement options of the built-in rankings suit raftkv, whose clusters start in a fraction of
// a second and can be measured in short slices. Another store needs more time per variant for the
// same precision, and each repetition costs it a start. So its ranking has as few repetitions as an
// interval needs, and windows as long as a fixed time allows.

const (
	// storeRankingTime is the time that a ranking of another store aims for, including its profiles.
	storeRankingTime = 225 * time.Second
	// The window stays within these limits, even if the ranking then takes more or less time.
	minStoreWindow = time.Second
	maxStoreWindow = 4 * time.Second
)

// adaptToStore chooses the slices of a ranking of another store, and its repetitions and window as far
// as the user has not.
func adaptToStore(r *study.Repetitions) {
	r.Slicing = lab.Medium
	s := r.Session
	measure := &s.Experiment.Measure
	switch {
	case measure.Repetitions < stats.MinPooledRepetitions: // the user wants no intervals
	case measure.FixedDuration:
		if !measure.FixedRepetitions {
			measure.Repetitions = max(measure.Repetitions, stats.MinRepetitions)
		}
	default:
		if !measure.FixedRepetitions {
			measure.Repetitions = stats.MinRepetitions
		}
		s.Refit = func() { fitWindow(r) }
		s.Refit()
	}
}

// fitWindow sets the longest window with which a ranking is expected to take storeRankingTime. More
// repetitions than the minimum are meant to narrow the intervals, so they don't shorten the window.
func fitWindow(r *study.Repetitions) {
	const step = 100 * time.Millisecond
	measure := &r.Session.Experiment.Measure
	repetitions := measure.Repetitions
	defer func() { measure.Repetitions = repetitions }()

	measure.Repetitions = stats.MinRepetitions
	for measure.Duration = maxStoreWindow; measure.Duration > minStoreWindow; measure.Duration -= step {
		plan := r.Plan()
		plan.Sustained = nil // it comes on top
		if r.Session.Duration(plan) <= storeRankingTime {
			return
		}
	}
}
