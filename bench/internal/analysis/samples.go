package analysis

import (
	"cmp"
	"math"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
)

// sampleTable holds one value per repetition for each key. A missing value is NaN, so that two
// slices can be paired by index.
type sampleTable map[string][]float64

// set stores the value of a repetition. Repetitions are numbered from 1.
func (t sampleTable) set(key string, repetition int, value float64) {
	for len(t[key]) < repetition {
		t[key] = append(t[key], math.NaN())
	}
	if repetition >= 1 {
		t[key][repetition-1] = value
	}
}

// divide returns the quotient for each repetition. It is NaN where either value is missing.
func divide(numerators, denominators []float64) []float64 {
	var quotients []float64
	for i := range min(len(numerators), len(denominators)) {
		quotients = append(quotients, numerators[i]/denominators[i])
	}
	return quotients
}

// Samples holds the measurements of one variant, from which its estimates are computed.
type Samples struct {
	answer.VariantSummary // without Metrics

	// UnusableTrials is the number of trials that failed or are invalid.
	UnusableTrials int
	// OverloadedTrials is the number of valid trials that were overloaded.
	OverloadedTrials int

	values           sampleTable        // by metric
	series           map[string]*series // by metric
	halves           sampleTable        // speed in the firstHalf and secondHalf of trials without events
	timeSeries       [][]results.Point  // of each valid trial
	shortSliceTrials []*results.Trial   // the valid trials that were measured in short slices
	emptyTrials      []*results.Trial   // those whose window was too short for any operation
	censoredMetrics  []string           // metrics for which some trial has only a bound
	optimisticRates  []string           // see results.Variant.IsOptimistic
	shortWindows     []warning.Warning  // one of each trial whose window was too short
	spentBudgets     []warning.Warning  // one of each trial whose window ended before it had its counts
	followerWarnings []warning.Warning  // one of each valid trial that ended with a follower behind
	latentFailure    *warning.Warning   // see checkLatentStall and checkControlWorks

	trials        []*results.Trial           // the valid ones
	statistics    map[string]stats.Statistic // by metric; filled on demand
	anchored      map[string]float64         // by metric; see anchorThroughputs
	slowestStages map[string]stats.Estimate  // by the key of the stage
}

// newSamples collects a variant's measured trials. failed is run.FailedVariants().
func newSamples(run *results.Run, v *results.Variant, failed map[string]string) *Samples {
	s := &Samples{
		VariantSummary: answer.VariantSummary{Variant: *v},
		values:         sampleTable{},
		series:         map[string]*series{},
		halves:         sampleTable{},
		statistics:     map[string]stats.Statistic{},
		anchored:       map[string]float64{},
		slowestStages:  map[string]stats.Estimate{},
	}
	s.Key = run.KeyBesideBaseline(v)
	s.Name = s.Key.Flags()
	s.KeyInGroup = run.KeyInGroup(v)
	s.Error, s.Failed = failed[v.ID]
	s.Limit = run.LimitOf(v.ID)

	var metrics []*results.Metric
	for i := range results.Metrics {
		if m := &results.Metrics[i]; isReported(run, v, m) {
			metrics = append(metrics, m)
		}
	}

	for _, t := range run.AttemptsOf(v.ID, results.TrialMeasured) {
		s.addAttempt(t, metrics)
	}
	s.judgeRate()
	s.mergeHistograms()
	s.Utilization, s.UtilizationIsOfCatchUp = medianUtilization(s.trials)
	s.LimitsHit = limitsHit(s.trials)
	s.addAllStages(run.Design.GroupOf(v.ID).Goal)
	return s
}

// addAttempt counts the failures of a trial, and takes its values unless a later attempt has superseded it.
func (s *Samples) addAttempt(t *results.Trial, metrics []*results.Metric) {
	s.Error = cmp.Or(s.Error, t.Problem)
	s.Errors += t.AllFailed()
	s.NotDurable = s.NotDurable || t.Fsyncs.HasFailed()
	if t.Outcome == results.OutcomeFailed || t.Outcome == results.OutcomeInvalid {
		s.UnusableTrials++
	}
	if t.Superseded {
		return
	}
	for _, w := range t.Warnings {
		if w.Kind == warning.BudgetSpent && w.Values["phase"] == "window" {
			s.spentBudgets = append(s.spentBudgets, w)
		}
		// A downtime or a catch-up can be compared without a throughput.
		if w.Kind == warning.ShortWindow || w.Kind == warning.NoThroughput && len(t.Events) == 0 {
			s.shortWindows = append(s.shortWindows, w)
		}
	}
	switch {
	case t.Outcome == results.OutcomeEmpty:
		s.emptyTrials = append(s.emptyTrials, t)
	case t.Outcome == results.OutcomeOK && t.Operations > 0:
		s.addTrial(t, metrics)
	}
}

// mergeHistograms sets Latency and OperationLatency. It leaves out a histogram that some trial
// lacks, because that would not describe the same operations as the other metrics.
func (s *Samples) mergeHistograms() {
	byOperation := map[string][]*results.Histogram{}
	for _, t := range s.trials {
		for op := range t.Response {
			byOperation[op] = append(byOperation[op], t.HistogramOf(op))
		}
	}
	for op, parts := range byOperation {
		if slices.Contains(parts, nil) {
			continue
		}
		if op == results.AllOperations {
			s.Latency = results.MergeHistograms(parts...)
		} else if slices.Contains(s.Variant.ReportedOperations(), op) {
			if s.OperationLatency == nil {
				s.OperationLatency = map[string]*results.Histogram{}
			}
			s.OperationLatency[op] = results.MergeHistograms(parts...)
		}
	}
}

// addTrial records a valid trial.
func (s *Samples) addTrial(t *results.Trial, metrics []*results.Metric) {
	s.Trials++
	s.Samples += t.Operations
	s.NotBehind = (s.Trials == 1 || s.NotBehind) && t.CatchUpSource == results.NotBehind
	s.NoDowntime = (s.Trials == 1 || s.NoDowntime) && t.NoDowntime
	s.HidesDowntime = s.HidesDowntime || s.Variant.HidesDowntime(t, results.MetricP99)
	s.countOperations(t)
	if t.Overloaded {
		s.OverloadedTrials++
	}
	if doubt := t.FollowerDoubt(); doubt != nil {
		s.followerWarnings = append(s.followerWarnings, *doubt)
	}
	s.timeSeries = append(s.timeSeries, t.Series)
	if t.ShortSlices != nil {
		s.shortSliceTrials = append(s.shortSliceTrials, t)
	}
	s.trials = append(s.trials, t)
	for _, m := range metrics {
		s.record(m.Key, m.Rule, t)
		if s.Variant.IsOptimistic(t, m) {
			s.optimisticRates = append(s.optimisticRates, m.Key)
		}
		if t.Censored(m.Key) {
			s.censoredMetrics = append(s.censoredMetrics, m.Key)
		}
	}
	s.addHalves(t)
	s.addNodeHistograms(t)
}

// Values returns the value of a metric in each repetition, with NaN for those that have none. The
// caller must not modify it.
func (s *Samples) Values(metric string) []float64 { return s.values[metric] }

// IsCensored reports whether any repetition has only a bound for a metric.
func (s *Samples) IsCensored(metric string) bool {
	return slices.Contains(s.censoredMetrics, metric)
}

// NeverWorked reports whether the variant was tried and no trial was valid.
func (s *Samples) NeverWorked() bool { return s.Trials == 0 && s.UnusableTrials > 0 }

// recurs reports whether something has happened in at least half of the valid trials. Fewer may be due to the
// machine.
func (s *Samples) recurs(trials int) bool { return trials > 0 && 2*trials >= s.Trials }

// judgeRate sets what the valid trials say about the rate of an open loop.
func (s *Samples) judgeRate() {
	var sustained, outOfClients int
	for _, t := range s.trials {
		if !t.Overloaded && !t.Inconclusive {
			sustained++
		}
		if t.OutOfClients {
			outOfClients++
		}
	}
	s.Overloaded = s.recurs(s.OverloadedTrials)
	s.OutOfClients = s.recurs(outOfClients)
	s.Inconclusive = s.Trials > 0 && !s.MissesRate() && !s.recurs(sustained)
	if s.MissesRate() {
		s.Overloads = s.findOverloads()
	}
}

// LacksByOverload reports whether the variant has no value to compare for a metric, because it does not keep
// up with its rate.
func (s *Samples) LacksByOverload(metric string) bool {
	return s.MissesRate() && !results.HoldsUnderOverload(metric)
}

// PercentileFailed reports whether so many operations failed that the metric falls on one of them.
func (s *Samples) PercentileFailed(metric string) bool {
	return results.IsFailedLatency(metric, s.Estimate(metric).Center)
}

// errorRate returns the fraction of the operations in valid trials that failed. op is an operation
// type or results.AllOperations.
func (s *Samples) errorRate(op string) float64 {
	if op != results.AllOperations {
		counts := s.Operations[op]
		return float64(counts.Errors) / max(1, float64(counts.Errors+counts.Samples))
	}
	failed := 0.0
	for _, t := range s.trials {
		failed += float64(t.Failed())
	}
	return failed / max(1, failed+float64(s.Samples))
}

// ErrorRates returns a variant's error rate in each repetition, for one operation type or for
// [results.AllOperations]. A trial that failed or is invalid has an error rate of 1 if
// countUnusable is set, and of NaN otherwise. Another attempt can make up for an invalid trial, but
// not for a failure, so a repetition has the highest rate of its attempts.
func ErrorRates(run *results.Run, variantID, op string, countUnusable bool) []float64 {
	rates := sampleTable{}
	for _, t := range run.AttemptsOf(variantID, results.TrialMeasured) {
		rate := math.NaN()
		switch {
		case t.Outcome == results.OutcomeOK:
			acknowledged, failed := t.Counts(op)
			rate = float64(failed) / max(1, float64(failed+acknowledged))
		case t.Superseded && t.Outcome == results.OutcomeInvalid:
		case countUnusable && t.Outcome != results.OutcomeLate && t.Outcome != results.OutcomeEmpty:
			rate = 1
		}
		if earlier := rates[op]; t.Attempt == 0 || len(earlier) < t.Repetition || cmp.Less(earlier[t.Repetition-1], rate) {
			rates.set(op, t.Repetition, rate)
		}
	}
	return rates[op]
}
