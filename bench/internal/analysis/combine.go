package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// series holds what the rule of a metric needs besides the trials' own values.
type series struct {
	rule    results.Rule
	samples map[int]results.Sample // by the index of the repetition

	hidesDowntime bool // in any trial
}

// record adds a trial's sample of a metric, if it has one. All metrics enter the analysis here,
// including those that are not among results.Metrics.
func (s *Samples) record(metric string, rule results.Rule, t *results.Trial) {
	sample, ok := rule.Sample(t)
	if !ok || t.Repetition < 1 {
		return
	}
	if s.series[metric] == nil {
		s.series[metric] = &series{rule: rule, samples: map[int]results.Sample{}}
	}
	s.series[metric].samples[t.Repetition-1] = sample
	s.values.set(metric, t.Repetition, sample.Value)
	s.series[metric].hidesDowntime = s.series[metric].hidesDowntime || s.Variant.HidesDowntime(t, metric)
}

// recordMean records a trial's mean over so many units.
func (s *Samples) recordMean(metric string, t *results.Trial, mean float64, units uint64) {
	s.record(metric, results.SumOverSum(func(*results.Trial) (float64, float64) {
		return mean * float64(units), float64(units)
	}), t)
}

// ruleOf returns the rule of a metric, or the zero rule if no trial has measured it.
func (s *Samples) ruleOf(metric string) results.Rule {
	if series := s.series[metric]; series != nil {
		return series.rule
	}
	return results.Rule{}
}

// statistic combines the trials' samples of a metric by its rule. The value that a report prints
// and every change in it derive from this.
func (s *Samples) statistic(metric string) stats.Statistic {
	statistic, isKnown := s.statistics[metric]
	if !isKnown && s.series[metric] != nil {
		statistic = s.combine(s.series[metric], s.values[metric])
		s.statistics[metric] = statistic
	}
	return statistic
}

func (s *Samples) combine(series *series, values []float64) stats.Statistic {
	switch series.rule.Kind {
	case results.KindSumOverSum:
		weights := make([]float64, len(values))
		for i, sample := range series.samples {
			weights[i] = sample.Weight
		}
		if whole := series.rule.ShareOf; whole != "" {
			return stats.WeightedMean(divide(values, s.values[whole]), weights).Times(s.statistic(whole))
		}
		return stats.WeightedMean(values, weights)
	case results.KindMergedHistogram:
		return series.mergedPercentile(values)
	case results.KindMaximum:
		return stats.Maximum(values)
	case results.KindGeometricMean:
	}
	return stats.Average(values)
}

// mergedPercentile reads a percentile from the merged histograms of the trials.
func (s *series) mergedPercentile(values []float64) stats.Statistic {
	if s.rule.Quantile == 1 { // unlike the histograms, the values include the operations that were waiting at the end
		return stats.Maximum(values)
	}
	var parts []*results.Histogram
	for _, sample := range s.samples {
		parts = append(parts, sample.Histogram)
	}
	if slices.Contains(parts, nil) { // see results.Sample
		return stats.Average(values)
	}
	merged := results.MergeHistograms(parts...)
	return stats.NewStatistic(values, func(without int) float64 {
		h := merged
		if sample, ok := s.samples[without]; ok {
			h = h.Without(sample.Histogram)
		}
		return float64(h.Quantile(s.rule.Quantile))
	})
}
