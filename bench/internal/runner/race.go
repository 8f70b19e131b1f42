package runner

import (
	"slices"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// adaptSchedule changes the turns to come by the results of those that are done.
func (r *runner) adaptSchedule(done int) {
	r.interimAnalysis(done)
	r.eliminateVariants(done)
	if done == len(r.groups) {
		r.scheduleConfirmation()
	}
}

// completedRepetition returns the block that has ended with so many turns; 0 for none, and for those of confirm.
func (r *runner) completedRepetition(done int) int {
	repetition := r.groups[done-1][0].repetition
	if repetition > r.run.Experiment.Repetitions || done < len(r.groups) && r.groups[done][0].repetition == repetition {
		return 0
	}
	return repetition
}

// interimAnalysis ends a regression gate after a block if it is decided.
func (r *runner) interimAnalysis(done int) {
	repetition := r.completedRepetition(done)
	looks := stats.InterimAnalyses(r.Experiment.Measure.Repetitions)
	i := slices.IndexFunc(looks, func(l stats.InterimAnalysis) bool { return l.Repetitions == repetition })
	if r.MaxRegression == 0 || i < 0 {
		return
	}
	info := &r.run.Experiment
	info.Repetitions, info.Confidence = repetition, looks[i].Confidence
	gate := analysis.EvaluateGate(r.run)
	if gate == nil || gate.NeedsRepetitions() {
		info.Repetitions = r.Experiment.Measure.Repetitions
		return
	}
	r.groups = slices.DeleteFunc(r.groups, func(group []job) bool { return group[0].repetition > repetition })
	r.run.TrialsPlanned = len(slices.Concat(r.groups...))
}

const (
	// minClearLoss and maxLossHalfWidth decide when a bad setting leaves a ranking: it costs at least so much, and is
	// known so well.
	minClearLoss, maxLossHalfWidth = 0.1, 0.1
	// maxMinorEffect is the most that a setting may gain or cost if it leaves because it hardly matters. In simulated
	// rankings this saves a third of the measurements, and effects of 9 % are found as often as before.
	maxMinorEffect = 0.1
	// confirmationRepetitions measure advised settings together.
	confirmationRepetitions = 8
)

// eliminateVariants lets settings leave a ranking once they are clearly worse, or hardly matter. The former leave their time to the
// others, which get as many further blocks as the planned time allows.
func (r *runner) eliminateVariants(done int) {
	repetition := r.completedRepetition(done)
	if !r.Experiment.OneAtATime || r.MaxRegression > 0 || repetition < stats.MinRepetitions || done == len(r.groups) {
		return // too early to say, or too late to gain time
	}
	left, minor, open := map[string]bool{}, map[string]bool{}, false
	for _, answer := range analysis.Summarize(r.run).Results {
		for _, e := range answer.Comparisons {
			width := (e.Ratio.Hi - e.Ratio.Lo) / 2 / max(1, e.Ratio.Center)
			costly := e.Verdict == stats.Worse && max(e.Ratio.Lo, 1/e.Ratio.Hi) >= 1+minClearLoss
			minor[e.Variant] = e.Ratio.HasInterval() && e.Ratio.MaxFactor() <= 1+maxMinorEffect
			left[e.Variant] = e.Problem != "" || costly && width <= maxLossHalfWidth || minor[e.Variant]
			open = open || !left[e.Variant]
		}
	}
	later := r.groups[done:]
	profiles := slices.DeleteFunc(slices.Clone(later), func(group []job) bool { return group[0].repetition > 0 })
	rest := 0
	for _, j := range slices.Concat(later...) {
		if open && j.repetition > 0 && !minor[r.run.Variants[j.variant].ID] {
			rest++
		}
	}
	spent := time.Since(r.run.Started) // slow operations take longer than was planned
	rest = min(rest, int(float64(r.plannedDuration-spent)/float64(spent)*float64(len(r.run.Trials))))
	r.groups = r.groups[:done:done]
	for trials := 0; ; {
		next := scheduleRepetition(r.Matrix, repetition+1, r.Seed, r.groupMemory, left)
		if trials += len(slices.Concat(next...)); trials > rest {
			break
		}
		repetition++
		r.groups = append(r.groups, next...)
	}
	r.groups = append(r.groups, profiles...)
	r.run.Experiment.Repetitions = repetition
	r.run.TrialsPlanned = len(r.run.Trials) + len(slices.Concat(r.groups[done:]...))
}

// scheduleConfirmation adds blocks in which the settings that a ranking would advise are measured together, beside their
// baseline.
func (r *runner) scheduleConfirmation() {
	for _, set := range analysis.UnconfirmedCombinations(r.run) {
		i := slices.IndexFunc(r.run.Variants, func(v results.Variant) bool { return v.ID == set.Baseline })
		v, err := r.Matrix.AddCombined(i, set.Params)
		if err != nil {
			r.warn(err.Error())
			continue
		}
		r.run.Variants = append(r.run.Variants, v.Variant)
		for n := range confirmationRepetitions {
			repetition := r.run.Experiment.Repetitions + 1 + n
			group := []job{{i, repetition, results.TrialMeasured, 0}, {len(r.Matrix.Variants) - 1, repetition, results.TrialMeasured, 0}}
			if r.groupMemory == 0 {
				r.groups = append(r.groups, group[:1], group[1:])
			} else {
				r.groups = append(r.groups, group)
			}
			r.run.TrialsPlanned += len(group)
		}
	}
}
