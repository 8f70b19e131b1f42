package compare

import (
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// Kinds of comparisons.
const (
	Throughput analysis.ExperimentKind = "throughput" // measures one system under several loads
	Comparison analysis.ExperimentKind = "comparison" // chooses the best of several variants
	Stores     analysis.ExperimentKind = "stores"     // compares different stores
	Downtime   analysis.ExperimentKind = "downtime"   // measures the downtime after a fault
)

// classify returns the kind of an experiment, given its results.
func classify(run *results.Run, all []analysis.Result) analysis.ExperimentKind {
	switch {
	case run.Experiment.Metric == results.MetricDowntime:
		return Downtime
	case analysis.Varies(run.MeasuredVariants(), results.ServerBinKey):
		return Comparison
	case analysis.ComparesStores(run):
		return Stores
	case measuresThroughput(run, all):
		return Throughput
	}
	return Comparison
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
