package gate

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Result is the evaluation of a regression gate, which typically compares a new build with the
// old one under several loads.
type Result struct {
	// Status is the outcome of the gate as a whole.
	Status analysis.GateStatus
	// MaxRegression is the largest acceptable loss: 0.05 is 5%.
	MaxRegression float64
	// Rows has one comparison per load. A mixed load is followed by its operation types. If all loads
	// use the same metric, the last row is their geometric mean. The mean is more precise than a
	// single load, so it can detect a regression earlier. It never passes a build, because gains under
	// some loads could hide a loss under another.
	Rows []analysis.Comparison
	// Violations are the lost writes and incorrect reads of variants whose baselines have none.
	Violations []string
	// Incomplete reports whether the run was interrupted or is still in progress.
	Incomplete bool
	// DependsOnMachine reports whether the load of the machine may have affected any variant.
	DependsOnMachine bool
	// SlowStarts counts, over all loads, the freshly started clusters that were outliers. Like the
	// geometric mean, it can fail a build but not pass it.
	SlowStarts stats.OutlierCounts
	// TooFewStarts reports whether some load had too few repetitions to rule out rare slow starts.
	TooFewStarts bool
}

// NeedsRepetitions reports whether the gate is still open and more repetitions could decide it.
// They cannot if a row has a warning.
func (g *Result) NeedsRepetitions() bool {
	if g.Status == analysis.GatePassed {
		return g.TooFewStarts
	}
	hasWarning := slices.ContainsFunc(g.Rows, func(row analysis.Comparison) bool { return row.Warning != nil })
	return g.Status == analysis.GateInconclusive && !hasWarning
}

// Evaluate tests the variants of a run against its MaxRegression. A build passes only if it passes
// under every load. Evaluate returns nil if no variant has a baseline.
func Evaluate(run *results.Run) *Result { return newEvaluator(analysis.New(run)).evaluate() }

// evaluator compares variants with the limit of a gate.
type evaluator struct {
	analyzer    *analysis.Analyzer
	limit       float64 // the largest acceptable loss
	uncorrected float64 // the confidence level without the correction for the number of rows
}

// newEvaluator raises the confidence level of a to that of the gate's rows. A gate that may stop
// early has recorded a higher level for its interim analysis, so that 95% holds for the run as a
// whole.
func newEvaluator(a *analysis.Analyzer) *evaluator {
	info := &a.Run.Experiment
	e := &evaluator{analyzer: a, limit: info.MaxRegression, uncorrected: cmp.Or(info.Confidence, stats.Confidence)}
	a.Confidence = stats.PerComparisonConfidence(e.uncorrected, e.countRows())
	a.IgnoresOutliers = true
	return e
}

func (e *evaluator) evaluate() *Result {
	run := e.analyzer.Run
	variants := e.variantsWithBaseline()
	if len(variants) == 0 {
		return nil
	}

	g := &Result{MaxRegression: e.limit, Incomplete: !run.Complete}
	g.DependsOnMachine = len(run.MachineDependentVariants()) > 0
	statuses := map[analysis.GateStatus]bool{}
	var loads []analysis.Comparison // the rows, without those of single operation types
	for _, variant := range variants {
		v := e.analyzer.Samples(variant.ID)
		baseline := e.analyzer.Samples(variant.BaselineID)
		for i, metric := range e.metricsOf(variant) {
			row := e.evaluateRow(v, baseline, metric)
			var starts stats.OutlierCounts
			// A load that the baseline cannot handle, such as oversized values, doesn't count.
			if !baseline.NeverWorked() {
				if row.Warning == nil {
					starts = countSlowStarts(metric, v.Values(metric), baseline.Values(metric))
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
	if mean, ratios := e.analyzer.Geomean(loads); mean != nil {
		e.applyLimit(mean, ratios, slices.Repeat([]float64{1}, len(ratios)))
		g.Rows = append(g.Rows, *mean)
		if mean.Gate == analysis.GateRegression {
			statuses[analysis.GateRegression] = true
		}
	}

	minExcessSlowStarts, _ := g.SlowStarts.ExcessRate()
	switch {
	case statuses[analysis.GateRegression], len(g.Violations) > 0, minExcessSlowStarts > 0:
		g.Status = analysis.GateRegression
	case len(statuses) == 0:
		g.Status = analysis.GateNotCompared
	case statuses[analysis.GateInconclusive]:
		g.Status = analysis.GateInconclusive
	default:
		g.Status = analysis.GatePassed
	}
	return g
}

// variantsWithBaseline returns the measured variants that have a baseline.
func (e *evaluator) variantsWithBaseline() []*results.Variant {
	return slices.DeleteFunc(e.analyzer.Run.MeasuredVariants(), func(v *results.Variant) bool {
		return e.analyzer.Samples(v.BaselineID) == nil
	})
}

// metricsOf returns the metrics on which a variant must pass: the requested one and, under a
// mixed load, one for each operation type that its baseline also has.
func (e *evaluator) metricsOf(v *results.Variant) []string {
	metrics := []string{e.analyzer.RequestedMetric(v)}
	if e.analyzer.Samples(v.ID).NeverWorked() || e.analyzer.Samples(v.BaselineID).NeverWorked() {
		return metrics
	}
	for _, metric := range e.analyzer.OperationMetrics(v) {
		if e.analyzer.Samples(v.BaselineID).Variant.Reports(results.MetricByKey(metric)) {
			metrics = append(metrics, metric)
		}
	}
	return metrics
}

// countRows returns the number of comparisons that can fail a build.
func (e *evaluator) countRows() int {
	variants := e.variantsWithBaseline()
	rows := 0
	for _, v := range variants {
		rows += len(e.metricsOf(v))
	}
	if len(variants) > 1 {
		rows++ // the geometric mean
	}
	return rows
}

// evaluateRow compares a variant with its baseline by one metric and by their failures.
func (e *evaluator) evaluateRow(v, baseline *analysis.Samples, metric string) analysis.Comparison {
	row := analysis.Comparison{
		Variant:  v.Variant.ID,
		Baseline: baseline.Variant.ID,
		Metric:   metric,
		Gate:     analysis.GateInconclusive,
	}
	row.Load, row.Name = analysis.SplitSettings(e.analyzer.Run.Experiment.Axes, &v.Variant, &baseline.Variant)
	percentileFailed := v.PercentileFailed(metric)
	baselinePercentileFailed := baseline.PercentileFailed(metric)
	if !percentileFailed || !baselinePercentileFailed {
		e.applyLimit(&row, v.Values(metric), baseline.Values(metric))
		e.applyWarning(&row, v, baseline)
	}

	// A small slowdown may be acceptable, but failures that the baseline doesn't have are not. A
	// single trial can fail by chance, though, because processes start slowly on a busy machine.
	failsRepeatedly := v.UnusableTrials >= baseline.UnusableTrials+results.MaxConsecutiveFailures
	op := results.MetricByKey(metric).Operation()
	extraErrors := stats.PairedDifference(
		analysis.ErrorRates(e.analyzer.Run, v.Variant.ID, op, failsRepeatedly),
		analysis.ErrorRates(e.analyzer.Run, baseline.Variant.ID, op, failsRepeatedly),
		e.analyzer.Confidence)
	mayFailTooOften := extraErrors.Hi > e.limit
	switch {
	case v.NeverWorked() && baseline.NeverWorked():
		row.Problem = v.ErrorProblem(analysis.ProblemBothFailed)
	case baseline.NeverWorked():
		row.Gate = analysis.GatePassed
		row.Problem = baseline.ErrorProblem(analysis.ProblemBaselineFailed)
	case extraErrors.Lo > 0:
		row.Gate = analysis.GateRegression
		row.Problem = failureProblem(v, op, failsRepeatedly)
	case v.NeverWorked(), mayFailTooOften && row.Gate != analysis.GateRegression:
		row.Gate = analysis.GateInconclusive
		row.Problem = failureProblem(v, op, failsRepeatedly)
	case v.Limit != nil && baseline.Limit == nil && row.Gate != analysis.GateRegression: // even one stall must not pass
		row.Gate = analysis.GateInconclusive
		row.Problem = v.LimitProblem()
	case percentileFailed:
		row.Problem = &analysis.Problem{Kind: analysis.ProblemPercentileFailed}
	case baselinePercentileFailed:
		row.Problem = &analysis.Problem{Kind: analysis.ProblemBaselinePercentileFailed}
	case row.Warning != nil:
		row.Problem = &analysis.Problem{Kind: analysis.ProblemNotComparable}
	case row.Ratio.N < stats.MinRepetitions:
		row.Problem = &analysis.Problem{Kind: analysis.ProblemTooFewRepetitions}
	}
	return row
}

// applyLimit sets a row's ratio and status. The row passes once a one-sided confidence bound rules
// out a loss above the limit. It fails if the loss is significant and its estimate exceeds the
// limit.
//
// Any row can fail a build, so failing uses a confidence level that is corrected for the number of
// rows. Passing needs no correction: all rows must pass, so a regression passes no more often than
// its own row does (an intersection-union test).
func (e *evaluator) applyLimit(row *analysis.Comparison, values, baseline []float64) {
	row.Ratio = stats.PairedRatio(values, baseline, e.analyzer.Confidence)
	row.Verdict = row.Ratio.Verdict(analysis.Direction(row.Metric))
	row.Gate = analysis.GateInconclusive
	if !row.Ratio.HasInterval() {
		return
	}

	oneSided := stats.PairedRatio(values, baseline, 2*e.uncorrected-1)
	loss := row.Ratio.Center - 1
	maxLoss := oneSided.Hi - 1
	if analysis.Direction(row.Metric) == stats.HigherIsBetter {
		loss = 1/row.Ratio.Center - 1
		maxLoss = 1/oneSided.Lo - 1
	}
	row.MaxLoss = new(max(0, maxLoss))

	switch {
	case maxLoss <= e.limit:
		row.Gate = analysis.GatePassed
	case row.Ratio.ExcludesOne() && loss > e.limit:
		row.Verdict = stats.Worse // the limit can be below what other comparisons call equivalent
		row.Gate = analysis.GateRegression
	}
}

// applyWarning withdraws a row's ratio if its two sides are not comparable. The row is then
// inconclusive, unless it is a regression even in the best case for the variant.
func (e *evaluator) applyWarning(row *analysis.Comparison, v, baseline *analysis.Samples) {
	warning := analysis.CheckComparable(row.Metric, v, baseline)
	if warning == nil {
		return
	}
	bestCase := *row
	ratios := analysis.BestCaseRatios(row.Metric, v, baseline)
	e.applyLimit(&bestCase, ratios, slices.Repeat([]float64{1}, len(ratios)))
	isRegression := bestCase.Gate == analysis.GateRegression

	row.MaxLoss = nil
	if isRegression && !v.IsCensored(row.Metric) {
		if row.Gate != analysis.GateRegression { // too few trials have completed an operation
			row.Ratio = bestCase.Ratio
			row.MakeBound()
		}
	} else {
		row.Warning = warning
		row.Ratio = stats.Estimate{}
	}
	row.Gate = analysis.GateInconclusive
	row.Verdict = stats.Inconclusive
	if isRegression {
		row.Gate = analysis.GateRegression
		row.Verdict = stats.Worse
	}
}

// failureProblem says how the variant fails: in all trials, in some, or in single operations.
func failureProblem(v *analysis.Samples, op string, failsRepeatedly bool) *analysis.Problem {
	switch {
	case v.NeverWorked():
		return v.ErrorProblem(analysis.ProblemFailed)
	case failsRepeatedly:
		problem := v.ErrorProblem(analysis.ProblemFailedTrials)
		problem.FailedTrials = v.UnusableTrials
		problem.Trials = v.UnusableTrials + v.Trials
		return problem
	}
	return v.ErrorRateProblem(op)
}

// countSlowStarts counts the repetitions in which either side was much worse than usual.
func countSlowStarts(metric string, values, baseline []float64) stats.OutlierCounts {
	if analysis.Direction(metric) == stats.HigherIsBetter {
		return stats.CountOutliers(values, baseline)
	}
	return stats.CountOutliers(baseline, values)
}

// checkSlowStarts fails a row whose variant has significantly more slow starts than the baseline.
// It also keeps a row from passing while the excess may be too large. Acceptable is one start in
// ten or, if that is more, as many starts at half speed as add up to MaxRegression.
func (g *Result) checkSlowStarts(row *analysis.Comparison, starts stats.OutlierCounts) {
	acceptable := max(0.1, 2*g.MaxRegression)
	minExcess, maxExcess := starts.ExcessRate()
	noOutliers := stats.OutlierCounts{Repetitions: starts.Repetitions}
	_, resolution := noOutliers.ExcessRate()
	tooFew := resolution > acceptable
	g.TooFewStarts = g.TooFewStarts || tooFew

	switch {
	case minExcess > 0 && row.Gate != analysis.GateRegression:
		row.Gate = analysis.GateRegression
	case row.Gate == analysis.GatePassed && maxExcess > acceptable && !tooFew:
		row.Gate = analysis.GateInconclusive
	default:
		return
	}
	row.Problem = &analysis.Problem{Kind: analysis.ProblemSlowStarts, SlowStarts: starts}
}
