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
type schedule struct{ *study.Repetitions }

// Schedule implements study.Study.
func (Study) Schedule(runner *study.Runner) study.Schedule {
	r := study.NewRepetitions(runner)
	if r.Slicing != lab.Whole && lab.StartsStore(&runner.Matrix.Variants[0]) {
		r.Slicing = lab.Medium
		r.Options = storeOptions(r)
	} else {
		r.Options = r.AdaptedOptions()
	}
	return &schedule{Repetitions: r}
}

// Run implements study.Schedule.
func (s *schedule) Run(ctx context.Context) error {
	var eliminated map[string]bool
	for n, last := 1, s.Options.Repetitions; n <= last; n++ {
		if err := s.Measure(ctx, s.Repetition(n, eliminated)); err != nil {
			return err
		}
		// Before that it is too early to tell, and afterwards too late to save time.
		if n >= stats.MinRepetitions && n < last {
			var pending int
			eliminated, pending = s.eliminate(eliminated, last-n)
			last = n + pending
			s.Runner.Run.Experiment.Repetitions = last
			s.Runner.Expect(pending * study.CountTrials(s.Repetition(n+1, eliminated)...))
		}
	}
	if err := s.confirm(ctx); err != nil {
		return err
	}
	return s.Finish(ctx)
}

// eliminate returns the variants that are clearly worse than their baseline or have only a minor effect,
// and the number of further repetitions of the others. These replace the pending repetitions, which
// would have left out the variants in omitted. The time that was planned for the clearly worse variants
// goes to the remaining ones.
func (s *schedule) eliminate(omitted map[string]bool, pending int) (eliminated map[string]bool, repetitions int) {
	runner := s.Runner
	eliminated, minor, anyRemain := classifyVariants(runner.Summarize().Results)
	if !anyRemain {
		return eliminated, 0
	}
	// The time of variants with a minor effect is saved. Other stores are measured less precisely,
	// without short slices, so they need that time too.
	saved := map[string]bool{}
	for i := range runner.Matrix.Variants {
		v := &runner.Matrix.Variants[i]
		saved[v.ID] = omitted[v.ID] || minor[v.ID] && !lab.StartsStore(v)
	}
	budget := time.Duration(pending) * nominalTime(runner.Planner, s.Repetition(1, saved))
	return eliminated, int(budget / nominalTime(runner.Planner, s.Repetition(1, eliminated)))
}

// nominalTime returns the sum of the starts, warm-ups and windows of some batches. It follows from the
// plan and the calibration alone, so a ranking measures the same however fast the machine is.
func nominalTime(planner *lab.Planner, batches []lab.Batch) time.Duration {
	var total time.Duration
	for _, b := range batches {
		total += planner.StartTime(b.Jobs...)
		for _, j := range b.Jobs {
			total += planner.Warmup(j.Variant, b.Policy) + b.Window
		}
	}
	return total
}

// classifyVariants returns the IDs of the variants that a ranking need not measure any further, the
// subset of those whose effect is minor, and whether any compared variant remains.
func classifyVariants(ranked []analysis.Result) (eliminated, minor map[string]bool, anyRemain bool) {
	eliminated = map[string]bool{}
	minor = map[string]bool{}
	for _, result := range ranked {
		for _, u := range result.Unexercised {
			for _, id := range u.Variants {
				minor[id] = true
				eliminated[id] = true
			}
		}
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
	runner := s.Runner
	first := runner.Run.Experiment.Repetitions + 1
	for _, combined := range s.addCombinations() {
		pair := []*experiment.Variant{runner.Matrix.Variant(combined.BaselineID), combined}
		repetitions := confirmationRepetitions
		if s.HasShortSlices(pair[0]) { // these trials are longer and more precise
			repetitions = stats.MinRepetitions
		}
		runner.Expect(repetitions * len(pair))
		if err := runner.Calibrate(ctx, s.Calibration(s.Batches(first, pair))); err != nil {
			return err
		}
		for n := range repetitions {
			if err := s.Measure(ctx, s.Batches(first+n, pair)); err != nil {
				return err
			}
		}
	}
	return nil
}

// addCombinations adds a variant to the run for each combination that is yet to be confirmed.
func (s *schedule) addCombinations() []*experiment.Variant {
	run := s.Runner.Run
	matrix := s.Runner.Matrix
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
