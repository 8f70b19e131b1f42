package runner

import (
	"slices"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/study/gate"
	"raftlab/bench/internal/study/rank"
)

const (
	// A ranking eliminates a variant as clearly worse once it is worse than its baseline by at least
	// minClearLoss and the half-width of its confidence interval is at most maxLossHalfWidth.
	minClearLoss     = 0.1
	maxLossHalfWidth = 0.1
	// A ranking eliminates a variant as unimportant once its whole confidence interval is within
	// maxMinorEffect of the baseline. In simulated rankings, this saves a third of the trials and
	// detects effects of 9% as often as without elimination.
	maxMinorEffect = 0.1
	// confirmationRepetitions is the number of repetitions that measure the recommended settings in
	// combination.
	confirmationRepetitions = 8
)

// adaptSchedule revises the remaining schedule after the first done groups have been measured.
func (r *runner) adaptSchedule(done int) {
	r.interimAnalysis(done)
	r.eliminateVariants(done)
	if done == len(r.groups) {
		r.scheduleConfirmation()
	}
}

// completedRepetition returns the repetition that ends with the first done groups. It returns 0 in
// the middle of a repetition, and for the repetitions that scheduleConfirmation adds.
func (r *runner) completedRepetition(done int) int {
	repetition := r.groups[done-1][0].repetition
	isConfirmation := repetition > r.run.Experiment.Repetitions
	continues := done < len(r.groups) && r.groups[done][0].repetition == repetition
	if isConfirmation || continues {
		return 0
	}
	return repetition
}

// interimAnalysis stops a regression gate early if its result is already conclusive. The gate is a
// group sequential test: it is evaluated only after the repetitions that stats.InterimAnalyses
// prescribes, at confidence levels that account for the repeated testing.
func (r *runner) interimAnalysis(done int) {
	repetition := r.completedRepetition(done)
	analyses := stats.InterimAnalyses(r.Experiment.Measure.Repetitions)
	i := slices.IndexFunc(analyses, func(a stats.InterimAnalysis) bool { return a.Repetitions == repetition })
	if r.MaxRegression == 0 || i < 0 {
		return
	}

	// Evaluate the gate as if the run ended here.
	info := &r.run.Experiment
	info.Repetitions = repetition
	info.Confidence = analyses[i].Confidence
	if g := gate.Evaluate(r.run); g == nil || g.NeedsRepetitions() {
		info.Repetitions = r.Experiment.Measure.Repetitions
		return
	}
	r.groups = slices.DeleteFunc(r.groups, func(group []job) bool { return group[0].repetition > repetition })
	r.run.TrialsPlanned = countTrials(r.groups) + len(r.pendingProfiles)
}

// eliminateVariants removes variants from a ranking once they are clearly worse than their baseline
// or have only a minor effect, as a racing algorithm does. The trials that were planned for the
// clearly worse variants go to the remaining ones, which get as many further repetitions as fit
// into the planned duration.
func (r *runner) eliminateVariants(done int) {
	repetition := r.completedRepetition(done)
	isRanking := r.Experiment.OneAtATime && r.MaxRegression == 0
	if !isRanking || repetition < stats.MinRepetitions || done == len(r.groups) {
		return // it is too early to tell, or too late to save time
	}
	eliminated, minor, anyRemain := classifyVariants(r.run)

	// The budget consists of the trials still planned, except those of variants with a minor effect.
	// Other stores are measured less precisely, without short slices, so they need those trials too.
	budget := 0
	for _, j := range slices.Concat(r.groups[done:]...) {
		v := &r.Matrix.Variants[j.variant]
		if anyRemain && (!minor[v.ID] || startsStore(v)) {
			budget++
		}
	}
	// Trials with slow operations take longer than planned, so the remaining time limits it too. A
	// group waits for its clusters however few trials it has.
	elapsed := time.Since(r.run.Started)
	timeLeft := r.plannedDuration - elapsed
	perTrial := max(0, elapsed-r.pilotTime-r.startTimeOf(r.groups[:done])) / time.Duration(len(r.run.Trials))

	r.groups = r.groups[:done:done]
	for {
		next := scheduleRepetition(r.Matrix, repetition+1, r.Seed, r.groupMemory, eliminated)
		budget -= countTrials(next)
		timeLeft -= r.startTimeOf(next) + perTrial*time.Duration(countTrials(next))
		if budget < 0 || timeLeft < 0 {
			break
		}
		repetition++
		r.groups = append(r.groups, next...)
	}
	r.run.Experiment.Repetitions = repetition
	r.run.TrialsPlanned = len(r.run.Trials) + countTrials(r.groups[done:]) + len(r.pendingProfiles)
}

// startTimeOf returns how long groups wait for other stores, if each starts its own clusters.
func (r *runner) startTimeOf(groups [][]job) time.Duration {
	var total time.Duration
	for _, group := range groups {
		total += r.startTime(group)
	}
	return total
}

// classifyVariants returns the IDs of the variants that a ranking need not measure any further, the
// subset of those whose effect is minor, and whether any compared variant remains.
func classifyVariants(run *results.Run) (eliminated, minor map[string]bool, anyRemain bool) {
	eliminated = map[string]bool{}
	minor = map[string]bool{}
	for _, result := range all.Summarize(run).Results {
		for _, c := range result.Comparisons {
			halfWidth := (c.Ratio.Hi - c.Ratio.Lo) / 2 / max(1, c.Ratio.Center)
			largeLoss := c.Verdict == stats.Worse && max(c.Ratio.Lo, 1/c.Ratio.Hi) >= 1+minClearLoss
			clearlyWorse := largeLoss && halfWidth <= maxLossHalfWidth
			minor[c.Variant] = c.Ratio.HasInterval() && c.Ratio.MaxFactor() <= 1+maxMinorEffect
			eliminated[c.Variant] = c.Problem != nil || clearlyWorse || minor[c.Variant]
			anyRemain = anyRemain || !eliminated[c.Variant]
		}
	}
	return eliminated, minor, anyRemain
}

// scheduleConfirmation adds repetitions that compare the combination of the settings that a ranking
// would recommend with its baseline. Settings that help one at a time may not help together.
func (r *runner) scheduleConfirmation() {
	for _, combination := range rank.UnconfirmedCombinations(r.run) {
		baseline := slices.IndexFunc(r.run.Variants, func(v results.Variant) bool { return v.ID == combination.Baseline })
		v, err := r.Matrix.AddCombined(baseline, combination.Params)
		if err != nil {
			r.warn(err.Error())
			continue
		}
		r.run.Variants = append(r.run.Variants, v.Variant)
		combined := len(r.Matrix.Variants) - 1

		repetitions := confirmationRepetitions
		if r.isShortSliceJob(job{variant: baseline}) { // these trials are longer and more precise
			repetitions = stats.MinRepetitions
		}
		for n := range repetitions {
			repetition := r.run.Experiment.Repetitions + 1 + n
			pair := []job{
				{variant: baseline, repetition: repetition, kind: results.TrialMeasured},
				{variant: combined, repetition: repetition, kind: results.TrialMeasured},
			}
			if r.groupMemory == 0 {
				r.groups = append(r.groups, pair[:1], pair[1:])
			} else {
				r.groups = append(r.groups, pair)
			}
			r.run.TrialsPlanned += len(pair)
		}
	}
}
