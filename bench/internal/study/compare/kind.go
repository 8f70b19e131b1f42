package compare

import (
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// Classify returns the kind of an experiment, given its results.
func Classify(run *results.Run, all []analysis.Result) analysis.ExperimentKind {
	switch {
	case run.Experiment.Metric == results.MetricDowntime:
		return analysis.DowntimeExperiment
	case analysis.Varies(run.MeasuredVariants(), results.ServerBinKey):
		return analysis.ComparisonExperiment
	case analysis.ComparesStores(run):
		return analysis.StoresExperiment
	case measuresThroughput(run, all):
		return analysis.ThroughputExperiment
	}
	return analysis.ComparisonExperiment
}

// measuresThroughput reports whether the primary metric is throughput, and the variants differ only
// in the operations that clients send and in how they send them.
func measuresThroughput(run *results.Run, all []analysis.Result) bool {
	variants := run.MeasuredVariants()
	if len(variants) == 0 || analysis.LoadAxis(run) != "" {
		return false
	}
	for _, axis := range run.Experiment.Axes {
		isClientSetting := slices.Contains([]string{"workload", "op", "calls", "clients", "keys"}, axis)
		if !isClientSetting && analysis.Varies(variants, axis) {
			return false
		}
	}
	return !slices.ContainsFunc(all, func(r analysis.Result) bool { return r.Metric != results.MetricThroughput })
}
