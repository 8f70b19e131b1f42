package analysis

import (
	"cmp"
	"math"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// GateStatus is the outcome of a regression gate, or of one of its rows.
type GateStatus string

// Outcomes of a regression gate.
const (
	// GatePassed means that a loss above the limit is ruled out under every load.
	GatePassed GateStatus = "passed"
	// GateRegression means that a variant is significantly worse than its baseline, or that it
	// violated consistency.
	GateRegression GateStatus = "regression"
	// GateInconclusive means that a loss above the limit is neither shown nor ruled out.
	GateInconclusive GateStatus = "inconclusive"
	// GateNotCompared means that no baseline worked, so the run says nothing about the variants.
	GateNotCompared GateStatus = "not compared"
)

// GateResult is the evaluation of a regression gate, which typically compares a new build with the
// old one under several loads.
type GateResult struct {
	// Status is the outcome of the gate as a whole.
	Status GateStatus
	// MaxRegression is the largest acceptable loss: 0.05 is 5%.
	MaxRegression float64
	// Rows has one comparison per load. A mixed load is followed by its operation types. If all loads
	// use the same metric, the last row is their geometric mean. The mean is more precise than a
	// single load, so it can detect a regression earlier. It never passes a build, because gains under
	// some loads could hide a loss under another.
	Rows []Comparison
	// Violations are the lost writes and incorrect reads of variants whose baselines have none.
	Violations []string
	// Incomplete reports whether the run was interrupted or is still in progress.
	Incomplete bool
	// SlowStarts counts, over all loads, the freshly started clusters that were outliers. Like the
	// geometric mean, it can fail a build but not pass it.
	SlowStarts stats.OutlierCounts
	// TooFewStarts reports whether some load had too few repetitions to rule out rare slow starts.
	TooFewStarts bool
}

// NeedsRepetitions reports whether the gate is still open and more repetitions could decide it.
// They cannot if a row has a warning.
func (g *GateResult) NeedsRepetitions() bool {
	if g.Status == GatePassed {
		return g.TooFewStarts
	}
	hasWarning := slices.ContainsFunc(g.Rows, func(row Comparison) bool { return row.Warning != nil })
	return g.Status == GateInconclusive && !hasWarning
}

// EvaluateGate tests the variants of a run against its MaxRegression. A build passes only if it
// passes under every load. EvaluateGate returns nil if the run is not a regression gate.
func EvaluateGate(run *results.Run) *GateResult { return newSummarizer(run).evaluateGate() }

func (s *summarizer) evaluateGate() *GateResult {
	run := s.run
	variants := s.variantsWithBaseline()
	if run.Experiment.MaxRegression == 0 || run.SLO != nil || len(variants) == 0 {
		return nil
	}

	g := &GateResult{MaxRegression: run.Experiment.MaxRegression, Incomplete: !run.Complete}
	statuses := map[GateStatus]bool{}
	var loads []Comparison // the rows, without those of single operation types
	for _, variant := range variants {
		v := s.samples[variant.ID]
		baseline := s.samples[variant.BaselineID]
		for i, metric := range s.gateMetrics(variant) {
			row := s.evaluateRow(v, baseline, metric)
			var starts stats.OutlierCounts
			// A load that the baseline cannot handle, such as oversized values, doesn't count.
			if !baseline.neverWorked() {
				if row.Warning == nil {
					starts = countSlowStarts(metric, v.values[metric], baseline.values[metric])
					g.checkSlowStarts(&row, starts)
				}
				statuses[row.Gate] = true
			}
			g.Rows = append(g.Rows, row)
			if i == 0 {
				g.SlowStarts.Add(starts)
				loads = append(loads, row)
			}
		}
		if len(run.Violations(variant.BaselineID)) == 0 {
			g.Violations = append(g.Violations, run.Violations(variant.ID)...)
		}
	}
	if mean := s.geomean(loads); mean != nil {
		g.Rows = append(g.Rows, *mean)
		if mean.Gate == GateRegression {
			statuses[GateRegression] = true
		}
	}

	minExcessSlowStarts, _ := g.SlowStarts.ExcessRate()
	switch {
	case statuses[GateRegression], len(g.Violations) > 0, minExcessSlowStarts > 0:
		g.Status = GateRegression
	case len(statuses) == 0:
		g.Status = GateNotCompared
	case statuses[GateInconclusive]:
		g.Status = GateInconclusive
	default:
		g.Status = GatePassed
	}
	return g
}

// variantsWithBaseline returns the measured variants that have a baseline.
func (s *summarizer) variantsWithBaseline() []*results.Variant {
	return slices.DeleteFunc(s.run.MeasuredVariants(), func(v *results.Variant) bool {
		return s.samples[v.BaselineID] == nil
	})
}

// gateMetrics returns the metrics on which a variant must pass: the requested one and, under a
// mixed load, one for each operation type that its baseline also has.
func (s *summarizer) gateMetrics(v *results.Variant) []string {
	metrics := []string{s.requestedMetric(v)}
	if s.samples[v.ID].neverWorked() || s.samples[v.BaselineID].neverWorked() {
		return metrics
	}
	for _, metric := range s.operationMetrics(v) {
		if s.samples[v.BaselineID].variant.Reports(results.MetricByKey(metric)) {
			metrics = append(metrics, metric)
		}
	}
	return metrics
}

// countGateRows returns the number of comparisons that can fail a build.
func (s *summarizer) countGateRows() int {
	variants := s.variantsWithBaseline()
	rows := 0
	for _, v := range variants {
		rows += len(s.gateMetrics(v))
	}
	if len(variants) > 1 {
		rows++ // the geometric mean
	}
	return rows
}

// evaluateRow compares a variant with its baseline by one metric and by their failures.
func (s *summarizer) evaluateRow(v, baseline *variantSamples, metric string) Comparison {
	row := Comparison{Variant: v.variant.ID, Baseline: baseline.variant.ID, Metric: metric, Gate: GateInconclusive}
	row.Load, row.Name = s.splitSettings(v.variant, baseline.variant)
	percentileFailed := v.percentileFailed(metric)
	baselinePercentileFailed := baseline.percentileFailed(metric)
	if !percentileFailed || !baselinePercentileFailed {
		s.applyGate(&row, v.values[metric], baseline.values[metric])
		s.applyWarning(&row, v, baseline)
	}

	// A small slowdown may be acceptable, but failures that the baseline doesn't have are not. A
	// single trial can fail by chance, though, because processes start slowly on a busy machine.
	failsRepeatedly := v.unusableTrials >= baseline.unusableTrials+results.MaxConsecutiveFailures
	op := results.MetricByKey(metric).Operation()
	extraErrors := s.errorRateDifference(v, baseline, op, failsRepeatedly)
	mayFailTooOften := extraErrors.Hi > s.run.Experiment.MaxRegression
	switch {
	case v.neverWorked() && baseline.neverWorked():
		row.Problem = v.errorProblem(ProblemBothFailed)
	case baseline.neverWorked():
		row.Gate = GatePassed
		row.Problem = baseline.errorProblem(ProblemBaselineFailed)
	case extraErrors.Lo > 0:
		row.Gate = GateRegression
		row.Problem = v.failureProblem(op, failsRepeatedly)
	case v.neverWorked(), mayFailTooOften && row.Gate != GateRegression:
		row.Gate = GateInconclusive
		row.Problem = v.failureProblem(op, failsRepeatedly)
	case v.Limit != nil && baseline.Limit == nil && row.Gate != GateRegression: // even one stall must not pass
		row.Gate = GateInconclusive
		row.Problem = &Problem{Kind: ProblemLimit, Limit: v.Limit}
	case percentileFailed:
		row.Problem = &Problem{Kind: ProblemPercentileFailed}
	case baselinePercentileFailed:
		row.Problem = &Problem{Kind: ProblemBaselinePercentileFailed}
	case row.Warning != nil:
		row.Problem = &Problem{Kind: ProblemNotComparable}
	case row.Ratio.N < stats.MinRepetitions:
		row.Problem = &Problem{Kind: ProblemTooFewRepetitions}
	}
	return row
}

// applyGate sets a row's ratio and status. The row passes once a one-sided confidence bound rules
// out a loss above the limit. It fails if the loss is significant and its estimate exceeds the
// limit.
//
// Any row can fail a build, so failing uses a confidence level that is corrected for the number of
// rows. Passing needs no correction: all rows must pass, so a regression passes no more often than
// its own row does (an intersection-union test).
func (s *summarizer) applyGate(row *Comparison, values, baseline []float64) {
	row.Ratio = stats.PairedRatio(values, baseline, s.confidence)
	row.Verdict = row.Ratio.Verdict(direction(row.Metric))
	row.Gate = GateInconclusive
	if !row.Ratio.HasInterval() {
		return
	}

	uncorrected := cmp.Or(s.run.Experiment.Confidence, confidence)
	oneSided := stats.PairedRatio(values, baseline, 2*uncorrected-1)
	loss := row.Ratio.Center - 1
	maxLoss := oneSided.Hi - 1
	if direction(row.Metric) == stats.HigherIsBetter {
		loss = 1/row.Ratio.Center - 1
		maxLoss = 1/oneSided.Lo - 1
	}
	row.MaxLoss = new(max(0, maxLoss))

	switch limit := s.run.Experiment.MaxRegression; {
	case maxLoss <= limit:
		row.Gate = GatePassed
	case row.Verdict == stats.Worse && loss > limit:
		row.Gate = GateRegression
	}
}

// applyWarning withdraws a row's ratio if its two sides are not comparable. The row is then
// inconclusive, unless even the variant's lower bound is a regression.
func (s *summarizer) applyWarning(row *Comparison, v, baseline *variantSamples) {
	row.Warning = s.checkComparable(row.Metric, v, baseline)
	if row.Warning == nil {
		return
	}
	onlyVariantCensored := v.isCensored(row.Metric) && !baseline.isCensored(row.Metric)
	boundIsRegression := row.Gate == GateRegression && onlyVariantCensored && !v.variant.WarmupIncomplete
	if !boundIsRegression {
		row.Gate = GateInconclusive
		row.Verdict = stats.Inconclusive
	}
	row.Ratio = stats.Estimate{}
	row.MaxLoss = nil
}

// errorRateDifference estimates the variant's error rate minus the baseline's. A trial that failed
// or is invalid has an error rate of 1 if countUnusable is set, and is left out otherwise.
func (s *summarizer) errorRateDifference(v, baseline *variantSamples, op string, countUnusable bool) stats.Estimate {
	rates := sampleTable{}
	for _, id := range []string{v.variant.ID, baseline.variant.ID} {
		for _, t := range s.run.TrialsOf(id, results.TrialMeasured) {
			rate := math.NaN()
			switch {
			case t.Outcome == results.OutcomeOK:
				acknowledged, failed := t.Counts(op)
				rate = float64(failed) / max(1, float64(failed+acknowledged))
			case countUnusable && t.Outcome != results.OutcomeLate:
				rate = 1
			}
			rates.set(id, t.Repetition, rate)
		}
	}
	return stats.PairedDifference(rates[v.variant.ID], rates[baseline.variant.ID], s.confidence)
}

// failureProblem says how the variant fails: in all trials, in some, or in single operations.
func (s *variantSamples) failureProblem(op string, failsRepeatedly bool) *Problem {
	switch {
	case s.neverWorked():
		return s.errorProblem(ProblemFailed)
	case failsRepeatedly:
		problem := s.errorProblem(ProblemFailedTrials)
		problem.FailedTrials = s.unusableTrials
		problem.Trials = s.unusableTrials + s.Trials
		return problem
	}
	return s.errorRateProblem(op)
}

// countSlowStarts counts the repetitions in which either side was much worse than usual.
func countSlowStarts(metric string, values, baseline []float64) stats.OutlierCounts {
	if direction(metric) == stats.HigherIsBetter {
		return stats.CountOutliers(values, baseline)
	}
	return stats.CountOutliers(baseline, values)
}

// checkSlowStarts fails a row whose variant has significantly more slow starts than the baseline.
// It also keeps a row from passing while the excess may be too large. Acceptable is one start in
// ten or, if that is more, as many starts at half speed as add up to MaxRegression.
func (g *GateResult) checkSlowStarts(row *Comparison, starts stats.OutlierCounts) {
	acceptable := max(0.1, 2*g.MaxRegression)
	minExcess, maxExcess := starts.ExcessRate()
	noOutliers := stats.OutlierCounts{Repetitions: starts.Repetitions}
	_, resolution := noOutliers.ExcessRate()
	tooFew := resolution > acceptable
	g.TooFewStarts = g.TooFewStarts || tooFew

	switch {
	case minExcess > 0 && row.Gate != GateRegression:
		row.Gate = GateRegression
	case row.Gate == GatePassed && maxExcess > acceptable && !tooFew:
		row.Gate = GateInconclusive
	default:
		return
	}
	row.Problem = &Problem{Kind: ProblemSlowStarts, SlowStarts: starts}
}
