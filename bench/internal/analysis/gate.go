package analysis

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// GateStatus is the result of a regression gate.
type GateStatus string

// Gates.
const (
	// GatePassed: a loss beyond the largest acceptable one is ruled out for every load.
	GatePassed GateStatus = "passed"
	// GateRegression: a variant is surely worse than its baseline, or has violations.
	GateRegression GateStatus = "regression"
	// GateInconclusive: neither is sure.
	GateInconclusive GateStatus = "inconclusive"
	// GateNotCompared: no baseline worked, so the run says nothing about the variants.
	GateNotCompared GateStatus = "not compared"
)

// GateResult is the comparison of a run's variants with their baselines, such as a new build with the
// old one under several loads.
type GateResult struct {
	MaxRegression float64 // the largest acceptable loss: 0.05 is 5 %
	// Rows have the loads, each mixed one followed by its operation types. If the loads have one metric, the last row is
	// their geometric mean. The mean is more precise than a single load, so it can show a regression earlier. It never
	// passes a build: gains under other loads would hide a loss.
	Rows []Comparison
	// Violations are lost writes or wrong reads of variants whose baselines have none.
	Violations []string
	Status     GateStatus
	Incomplete bool // the run was interrupted, or goes on
	// SlowStarts are those of all loads. Like the geometric mean, they can fail a build but not pass it.
	SlowStarts stats.OutlierCounts
	// TooFewStarts tells that a load had too few repetitions to rule out rare slow starts.
	TooFewStarts bool
}

// NeedsRepetitions reports whether the gate is open and more repetitions can decide it. They can't lift a caveat.
func (r *GateResult) NeedsRepetitions() bool {
	hasCaveat := slices.ContainsFunc(r.Rows, func(row Comparison) bool { return row.Caveat != "" })
	return r.Status == GateInconclusive && !hasCaveat || r.Status == GatePassed && r.TooFewStarts
}

// Geomean is the Load of the comparison that averages all loads.
const Geomean = "geomean"

// EvaluateGate tests the variants of a regression gate against its largest acceptable loss. A build passes only if it passes
// under every load. Gated returns nil for other runs.
func EvaluateGate(run *results.Run) *GateResult { return newSummarizer(run).gated() }

func (s *summarizer) gated() *GateResult {
	run, compared := s.run, s.compared()
	r := &GateResult{MaxRegression: run.Experiment.MaxRegression, Status: GatePassed, Incomplete: !run.Complete}
	if r.MaxRegression == 0 || run.SLO != nil || len(compared) == 0 {
		return nil
	}
	gates := map[GateStatus]bool{}
	var loads []Comparison // the rows without those of single operation types
	for _, v := range compared {
		b := s.samples[v.ID]
		baseline := s.samples[v.BaselineID]
		for i, metric := range s.gateMetrics(v) {
			row := s.judge(b, baseline, metric)
			var starts stats.OutlierCounts
			// A load that the baseline can't do, such as too large values, doesn't count beside others.
			if !baseline.cannot() {
				if row.Caveat == "" {
					starts = slowStarts(metric, b.figures[metric], baseline.figures[metric])
					r.judgeStarts(&row, starts)
				}
				gates[row.Gate] = true
			}
			r.Rows = append(r.Rows, row)
			if i == 0 {
				r.SlowStarts.Add(starts)
				loads = append(loads, row)
			}
		}
		if len(run.Violations(v.BaselineID)) == 0 {
			r.Violations = append(r.Violations, run.Violations(v.ID)...)
		}
	}
	if mean := s.overall(loads); mean != nil {
		r.Rows = append(r.Rows, *mean)
		if mean.Gate == GateRegression {
			gates[GateRegression] = true
		}
	}
	extraSlowStarts, _ := r.SlowStarts.ExcessRate()
	switch {
	case gates[GateRegression], len(r.Violations) > 0, extraSlowStarts > 0:
		r.Status = GateRegression
	case len(gates) == 0:
		r.Status = GateNotCompared
	case gates[GateInconclusive]:
		r.Status = GateInconclusive
	}
	return r
}

// gateMetrics returns the metrics by which a variant must pass: the asked one and, in a mixed load, one for each
// operation type.
func (s *summarizer) gateMetrics(v *results.Variant) []string {
	metrics := []string{s.askedMetric(v)}
	if s.samples[v.ID].cannot() || s.samples[v.BaselineID].cannot() {
		return metrics
	}
	return append(metrics, s.operationMetrics(v)...)
}

// gateRows returns the number of comparisons that can fail a build.
func (s *summarizer) gateRows() int {
	compared := s.compared()
	rows := 0
	for _, v := range compared {
		rows += len(s.gateMetrics(v))
	}
	if len(compared) > 1 {
		rows++ // their geometric mean
	}
	return rows
}

// compared returns the measured variants that have a baseline.
func (s *summarizer) compared() []*results.Variant {
	return slices.DeleteFunc(s.run.MeasuredVariants(), func(v *results.Variant) bool { return s.samples[v.BaselineID] == nil })
}

// slowStarts counts the repetitions in which a variant, or its baseline, was much worse than usual.
func slowStarts(metric string, values, baseline []float64) stats.OutlierCounts {
	if direction(metric) == stats.HigherIsBetter {
		return stats.CountOutliers(values, baseline)
	}
	return stats.CountOutliers(baseline, values)
}

// judgeStarts lets no load pass that may be slow in more than one start of ten, or in as many as cost the acceptable
// loss if each is half as fast.
func (r *GateResult) judgeStarts(row *Comparison, starts stats.OutlierCounts) {
	acceptable := max(0.1, 2*r.MaxRegression)
	atLeast, atMost := starts.ExcessRate()
	_, resolution := (&stats.OutlierCounts{Repetitions: starts.Repetitions}).ExcessRate()
	tooFew := resolution > acceptable
	r.TooFewStarts = r.TooFewStarts || tooFew
	switch {
	case atLeast > 0 && row.Gate != GateRegression:
		row.Gate = GateRegression
	case row.Gate == GatePassed && atMost > acceptable && !tooFew:
		row.Gate = GateInconclusive
	default:
		return
	}
	row.Problem = "slow starts: " + starts.String()
}

// judge compares a variant with its baseline, by their failures too.
func (s *summarizer) judge(b, baseline *blockFigures, metric string) Comparison {
	row := Comparison{Variant: b.variant.ID, Baseline: baseline.variant.ID, Metric: metric, Gate: GateInconclusive}
	row.Load, row.Name = s.sides(b.variant, baseline.variant)
	lack, baselineLacks, most := b.fails(metric), baseline.fails(metric), s.run.Experiment.MaxRegression
	if !lack || !baselineLacks {
		s.applyGate(&row, b.figures[metric], baseline.figures[metric])
		s.applyCaveat(&row, b, baseline)
	}
	tooMany := "too many operations failed for a " + results.MetricByKey(metric).Quantity
	// A loss of speed may be acceptable, failures that the baseline lacks are not. A single trial may fail by chance:
	// processes start slowly on a busy machine.
	often := b.void >= baseline.void+results.MaxConsecutiveFailures
	op := results.MetricByKey(metric).Operation()
	switch more := s.moreFailures(b, baseline, op, often); {
	case b.cannot() && baseline.cannot():
		row.Problem = "neither can do the work: " + b.Error
	case baseline.cannot():
		row.Gate, row.Problem = GatePassed, "the baseline cannot do the work: "+baseline.Error
	case more.Lo > 0:
		row.Gate, row.Problem = GateRegression, b.failure(op, often)
	case b.cannot(), more.Hi > most && row.Gate != GateRegression:
		row.Gate, row.Problem = GateInconclusive, b.failure(op, often)
	case lack:
		row.Problem = tooMany
	case baselineLacks:
		row.Problem = tooMany + " of the baseline"
	case row.Caveat != "":
		row.Problem = "no exact comparison: " + row.Caveat
	case !row.Ratio.HasInterval():
		row.Problem = stats.SampleSizeWarning(row.Ratio.N)
	}
	row.Problem, _, _ = strings.Cut(row.Problem, "\n") // the first of many nodes says enough
	return row
}

// moreFailures returns how much larger the failed part of a variant's operations is than its baseline's. Trials without
// a result count as failed, or are left out.
func (s *summarizer) moreFailures(b, baseline *blockFigures, op string, countVoid bool) stats.Estimate {
	parts := series{}
	for _, side := range []*blockFigures{b, baseline} {
		for _, t := range s.run.TrialsOf(side.variant.ID, results.TrialMeasured) {
			acknowledged, failed := t.Counts(op)
			part := float64(failed) / max(1, float64(failed+acknowledged))
			if t.Outcome != results.OutcomeOK {
				if part = 1; t.Outcome == results.OutcomeLate || !countVoid {
					part = math.NaN()
				}
			}
			parts.set(side.variant.ID, t.Repetition, part)
		}
	}
	return stats.PairedDifference(parts[b.variant.ID], parts[baseline.variant.ID], s.sure)
}

// cannot reports whether no trial worked.
func (b *blockFigures) cannot() bool { return b.Trials == 0 && b.void > 0 }

// failure says how a variant fails: in whole trials or single operations.
func (b *blockFigures) failure(op string, often bool) string {
	switch {
	case b.cannot():
		return "it cannot do the work: " + b.Error
	case often:
		all := results.Plural(b.void+b.Trials, "attempt")
		return fmt.Sprintf("it could not do the work in %d of %s: %s", b.void, all, b.Error)
	}
	percent := Digits(100*b.failedPart(op)) + " %"
	if op != results.AllOperations {
		percent += " of the " + nounOf(op)
	}
	return percent + " failed"
}

// sides returns the common settings of a variant and its baseline, and the variant's own.
func (s *summarizer) sides(v, baseline *results.Variant) (load, variant string) {
	var common, own []string
	for _, axis := range s.run.Experiment.Axes {
		value, ok := v.Params[axis]
		switch {
		case !ok:
		case baseline.Params[axis] == value:
			common = append(common, Setting(v, axis))
		default:
			own = append(own, Setting(v, axis))
		}
	}
	return strings.Join(common, ", "), strings.Join(own, ", ")
}

// overall compares by the geometric mean of the ratios under all loads for each block, which is surer than each of them.
// It returns nil for one load, several changes or metrics, and failures.
func (s *summarizer) overall(rows []Comparison) *Comparison {
	differs := func(r Comparison) bool {
		return r.Metric != rows[0].Metric || r.Name != rows[0].Name || r.Problem != "" || r.Caveat != ""
	}
	if len(rows) < 2 || slices.ContainsFunc(rows, differs) {
		return nil
	}
	ratios := slices.Repeat([]float64{1}, s.run.Experiment.Repetitions)
	for _, r := range rows {
		each := quotients(s.samples[r.Variant].figures[r.Metric], s.samples[r.Baseline].figures[r.Metric])
		ratios = ratios[:min(len(ratios), len(each))]
		for repetition := range ratios {
			ratios[repetition] *= math.Pow(each[repetition], 1/float64(len(rows)))
		}
	}
	if len(ratios) == 0 {
		return nil
	}
	all := Comparison{Load: Geomean, Name: rows[0].Name, Metric: rows[0].Metric}
	s.applyGate(&all, ratios, slices.Repeat([]float64{1}, len(ratios)))
	if s.run.Experiment.MaxRegression == 0 {
		all.Gate = ""
		all.MaxLoss = nil
	}
	return &all
}

// applyGate fills in a row's ratio and result. It passes the row once a one-sided interval rules out a loss above the
// acceptable one. It fails the row if a loss is significant and its estimate is above that limit.
//
// Any row can fail a build, so failing takes a confidence that is corrected for the number of rows. Passing needs no
// correction: all rows must pass, so a regression passes no more often than its own row does (an intersection-union
// test).
func (s *summarizer) applyGate(row *Comparison, values, baseline []float64) {
	row.Ratio = stats.PairedRatio(values, baseline, s.sure)
	row.Verdict = row.Ratio.Verdict(direction(row.Metric))
	row.Gate = GateInconclusive
	if !row.Ratio.HasInterval() {
		return
	}
	oneSided := stats.PairedRatio(values, baseline, 2*cmp.Or(s.run.Experiment.Confidence, confidence)-1)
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
