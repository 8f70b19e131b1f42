package runner

import (
	"time"

	"raftlab/bench/internal/stats"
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

// isStoreRanking reports whether the run ranks the settings of another store in interleaved trials.
func (o *Options) isStoreRanking() bool {
	isRanking := o.Experiment.OneAtATime && o.MaxRegression == 0
	return isRanking && startsStore(&o.Matrix.Variants[0]) && !o.needsSequentialTrials()
}

// adaptStoreRanking chooses the repetitions and the window of a ranking of another store, as far as
// the user has not.
func (o *Options) adaptStoreRanking() {
	measure := &o.Experiment.Measure
	if measure.FixedDuration {
		if !measure.FixedRepetitions {
			measure.Repetitions = max(measure.Repetitions, stats.MinRepetitions)
		}
		return
	}
	if !measure.FixedRepetitions {
		measure.Repetitions = stats.MinRepetitions
	}
	o.fitsWindow = true
	o.fitWindow()
}

// fitWindow sets the longest window with which a ranking is expected to take storeRankingTime. More
// repetitions than the minimum are meant to narrow the intervals, so they don't shorten the window.
func (o *Options) fitWindow() {
	const step = 100 * time.Millisecond
	measure := &o.Experiment.Measure
	repetitions := measure.Repetitions
	defer func() { measure.Repetitions = repetitions }()

	measure.Repetitions = stats.MinRepetitions
	for measure.Duration = maxStoreWindow; measure.Duration > minStoreWindow; measure.Duration -= step {
		if _, total := Estimate(*o); total <= storeRankingTime {
			return
		}
	}
}
