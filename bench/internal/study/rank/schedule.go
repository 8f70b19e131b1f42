package rank

import (
	"context"
	"slices"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study"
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

// schedule measures a ranking as a racing algorithm does: it eliminates the variants whose effect is
// known well enough. It then confirms the combination of the settings that help.
type schedule struct {
	*study.Repetitions

	measured []lab.Batch // all batches so far
}

// Schedule implements study.Study.
func (Study) Schedule(s *study.Session) study.Schedule {
	r := study.NewRepetitions(s)
	if r.Slicing != lab.Whole && lab.StartsStore(&s.Matrix.Variants[0]) {
		adaptToStore(r)
	} else {
		r.Adapt()
	}
	return &schedule{Repetitions: r}
}

// Run implements study.Schedule.
func (s *schedule) Run(ctx context.Context) error {
	var pending [][]lab.Batch // by repetition
	for n := 1; n <= s.Session.Experiment.Measure.Repetitions; n++ {
		pending = append(pending, s.Repetition(n, nil))
	}
	for done := 1; len(pending) > 0; done++ {
		if err := s.Measure(ctx, pending[0]); err != nil {
			return err
		}
		s.measured = append(s.measured, pending[0]...)
		pending = pending[1:]
		// Before that it is too early to tell, and afterwards too late to save time.
		if done >= stats.MinRepetitions && len(pending) > 0 {
			pending = s.eliminate(done, pending)
		}
	}
	if err := s.confirm(ctx); err != nil {
		return err
	}
	return s.Finish(ctx)
}

// eliminate returns the repetitions that replace the pending ones after the first done. They omit the
// variants that are clearly worse than their baseline or have only a minor effect. The trials that
// were planned for the clearly worse variants go to the remaining ones, which get as many further
// repetitions as fit into the planned duration.
func (s *schedule) eliminate(done int, pending [][]lab.Batch) (revised [][]lab.Batch) {
	session := s.Session
	run := session.Run
	eliminated, minor, anyRemain := classifyVariants(session.Summarize().Results)

	// The budget consists of the trials still planned, except those of variants with a minor effect.
	// Other stores are measured less precisely, without short slices, so they need those trials too.
	budget := 0
	for _, b := range slices.Concat(pending...) {
		for _, j := range b.Jobs {
			if anyRemain && (!minor[j.Variant.ID] || lab.StartsStore(j.Variant)) {
				budget++
			}
		}
	}
	// Trials with slow operations take longer than planned, so the remaining time limits it too. A
	// batch waits for its clusters however few trials it has.
	timeLeft := session.TimeLeft()
	inTrials := time.Since(run.Started) - session.Planner.PilotTime() - s.startTime(s.measured)
	perTrial := max(0, inTrials) / time.Duration(len(run.Trials))

	for {
		next := s.Repetition(done+len(revised)+1, eliminated)
		trials := study.CountTrials(next...)
		budget -= trials
		timeLeft -= s.startTime(next) + perTrial*time.Duration(trials)
		if budget < 0 || timeLeft < 0 {
			break
		}
		revised = append(revised, next)
	}
	run.Experiment.Repetitions = done + len(revised)
	session.Expect(study.CountTrials(slices.Concat(revised...)...))
	return revised
}

// startTime returns how long batches wait for other stores, if each starts its own clusters.
func (s *schedule) startTime(batches []lab.Batch) time.Duration {
	var total time.Duration
	for _, b := range batches {
		total += s.Session.Planner.StartTime(b.Jobs...)
	}
	return total
}

// classifyVariants returns the IDs of the variants that a ranking need not measure any further, the
// subset of those whose effect is minor, and whether any compared variant remains.
func classifyVariants(ranked []analysis.Result) (eliminated, minor map[string]bool, anyRemain bool) {
	eliminated = map[string]bool{}
	minor = map[string]bool{}
	for _, result := range ranked {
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

// confirm compares each combination of the settings that the ranking would recommend with its
// baseline, in further repetitions. Settings that help one at a time may not help together.
func (s *schedule) confirm(ctx context.Context) error {
	session := s.Session
	var pending [][]lab.Batch // by combination and repetition
	for _, combined := range s.addCombinations() {
		pair := []*experiment.Variant{session.Matrix.Variant(combined.BaselineID), combined}
		repetitions := confirmationRepetitions
		if s.HasShortSlices(pair[0]) { // these trials are longer and more precise
			repetitions = stats.MinRepetitions
		}
		for n := 1; n <= repetitions; n++ {
			pending = append(pending, s.Batches(session.Run.Experiment.Repetitions+n, pair))
		}
	}

	session.Expect(study.CountTrials(slices.Concat(pending...)...))
	for _, batches := range pending {
		if err := s.Measure(ctx, batches); err != nil {
			return err
		}
	}
	return nil
}

// addCombinations adds a variant to the run for each combination that is yet to be confirmed.
func (s *schedule) addCombinations() []*experiment.Variant {
	run := s.Session.Run
	matrix := s.Session.Matrix
	known := len(matrix.Variants)
	for _, combination := range UnconfirmedCombinations(run) {
		baseline := slices.IndexFunc(run.Variants, func(v results.Variant) bool { return v.ID == combination.Baseline })
		v, err := matrix.AddCombined(baseline, combination.Params)
		if err != nil {
			run.Warnings.Add(results.WarnNotCombined.New("error", err))
			continue
		}
		run.Variants = append(run.Variants, v.Variant)
	}

	var added []*experiment.Variant // only now, because adding a variant may move the others
	for i := known; i < len(matrix.Variants); i++ {
		added = append(added, &matrix.Variants[i])
	}
	return added
}
