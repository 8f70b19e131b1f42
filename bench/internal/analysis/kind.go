package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
)

// ExperimentKind classifies an experiment by what it varies and what it measures.
type ExperimentKind string

// Kinds of experiments.
const (
	ThroughputExperiment ExperimentKind = "throughput" // measures one system under several loads
	ComparisonExperiment ExperimentKind = "comparison" // chooses the best of several variants
	RankingExperiment    ExperimentKind = "ranking"    // changes one setting at a time
	StoresExperiment     ExperimentKind = "stores"     // compares different stores
	SLOExperiment        ExperimentKind = "slo"        // searches for the highest rate that meets an SLO
	DowntimeExperiment   ExperimentKind = "downtime"   // measures the downtime after a fault
	TuningExperiment     ExperimentKind = "tuning"     // searches for the best configuration
)

func (s *summarizer) experimentKind() ExperimentKind {
	switch {
	case s.run.SLO != nil:
		return SLOExperiment
	case s.run.Experiment.Metric == results.MetricDowntime:
		return DowntimeExperiment
	case varies(s.run.MeasuredVariants(), results.ServerBinKey):
		return ComparisonExperiment
	case s.run.Experiment.OneAtATime:
		return RankingExperiment
	case s.comparesStores():
		return StoresExperiment
	case s.measuresThroughput():
		return ThroughputExperiment
	}
	return ComparisonExperiment
}

// measuresThroughput reports whether the primary metric is throughput, and the variants differ only
// in the operations that clients send and in how they send them.
func (s *summarizer) measuresThroughput() bool {
	variants := s.run.MeasuredVariants()
	if len(variants) == 0 || s.loadAxis != "" {
		return false
	}
	for _, axis := range s.run.Experiment.Axes {
		isClientSetting := slices.Contains([]string{"workload", "op", "calls", "clients", "keys"}, axis)
		if !isClientSetting && varies(variants, axis) {
			return false
		}
	}
	usesOtherMetric := func(v *results.Variant) bool { return s.primaryMetric(v) != results.MetricThroughput }
	return !slices.ContainsFunc(variants, usesOtherMetric)
}

// comparesStores reports whether the run compares different stores. The direct, echo and tcp
// targets don't count, since they are only parts of raftkv.
func (s *summarizer) comparesStores() bool {
	stores := slices.DeleteFunc(s.run.MeasuredVariants(), func(v *results.Variant) bool {
		return slices.Contains([]string{results.TargetDirect, results.TargetEcho, results.TargetTCP}, v.Params["target"])
	})
	return varies(stores, "target")
}
