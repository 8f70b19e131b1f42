package runner

import (
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

// The typical time that a trial spends outside its warm-up and window, on starting the servers,
// preloading, reading back and shutting down.
const (
	processOverhead = 180 * time.Millisecond  // three raftkv processes on two cores
	storeOverhead   = 1500 * time.Millisecond // other stores, such as etcd
	podOverhead     = 4 * time.Second         // new pods on machines that have already pulled the image
)

// Estimate returns the expected number of trials of a run and its duration, rounded to seconds. For
// an SLO search (slo is not nil), both are upper bounds.
func Estimate(
	m *experiment.Matrix, measure experiment.Measure, profiles bool, slo *results.SLO,
) (trials int, duration time.Duration) {
	repetitions := measure.Repetitions
	if slo != nil {
		repetitions = slo.MaxTrials + 1
		profiles = false
	}
	jobs := slices.Concat(schedule(m, repetitions, 0, profiles && measure.ProfileDuration > 0, 0)...)
	if slo != nil {
		// Each time a search adds clients, it runs another closed-loop trial.
		for i := range m.Variants {
			v := &m.Variants[i]
			for n := v.Settings.Load.Clients; n < m.MaxSearchClients(v); n *= analysis.ClientGrowthFactor {
				jobs = append(jobs, job{variant: i, kind: results.TrialSearch})
			}
		}
	}

	duration = minCalibrationTime(m, measure)
	for _, j := range jobs {
		duration += estimateTrial(&m.Variants[j.variant], j.kind, measure)
	}
	return len(jobs), duration.Round(time.Second)
}

// estimateTrial returns the expected duration of one trial of the given kind.
func estimateTrial(v *experiment.Variant, kind string, measure experiment.Measure) time.Duration {
	window := measure.Duration
	if kind == results.TrialProfile {
		window = measure.ProfileDuration
	}
	overhead := processOverhead
	switch {
	case v.Settings.Cluster.Topology == cluster.Kubernetes:
		overhead = podOverhead
	case driver.LookupSystem(v.Settings.Target) != nil:
		overhead = storeOverhead
	}
	return measure.Warmup + window + overhead
}
