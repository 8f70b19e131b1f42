package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

const (
	// maxRelayLatencyShare is the fraction of the median latency from which the relay's own delay
	// matters.
	maxRelayLatencyShare = 0.1
	// maxRelayUtilization is the fraction of one core from which its system calls may limit
	// throughput.
	maxRelayUtilization = 0.8
)

// checkRelay warns about the variants for which the relay between the nodes was a bottleneck in at
// least half of the trials.
func checkRelay(run *results.Run) []Warning {
	latency := Warning{Kind: WarnRelayLatency}
	throughput := Warning{Kind: WarnRelayThroughput}
	for _, v := range run.MeasuredVariants() {
		var shares, utilizations []float64
		for _, t := range run.Trials {
			p50 := t.Service[results.AllOperations].P50Ns
			if t.Variant != v.ID || t.Relay == nil || t.Outcome != results.OutcomeOK || p50 == 0 {
				continue
			}
			share := 0.0
			if !t.Relay.OffPath && p50 > t.Relay.RoundTripNs { // otherwise most operations don't cross a link
				share = float64(t.Relay.OverheadNs()) / float64(p50)
			}
			utilization := t.Relay.BusyS / t.WindowS
			if t.Relay.Overflows > 0 {
				utilization = 1
			}
			shares = append(shares, share)
			utilizations = append(utilizations, utilization)
		}
		// Next to an outage or a backlog, the latency of a healthy cluster hardly matters.
		isTimingEvents := run.Experiment.Metric == results.MetricDowntime || run.Experiment.Metric == results.MetricCatchUp
		switch {
		case len(shares) == 0:
		case stats.UpperMedian(utilizations) > maxRelayUtilization:
			throughput.Variants = append(throughput.Variants, v.ID)
		case stats.UpperMedian(shares) > maxRelayLatencyShare && !isTimingEvents:
			latency.Variants = append(latency.Variants, v.ID)
			latency.Estimate.Center = max(latency.Estimate.Center, stats.UpperMedian(shares))
		}
	}
	return slices.DeleteFunc([]Warning{throughput, latency}, func(w Warning) bool { return len(w.Variants) == 0 })
}
