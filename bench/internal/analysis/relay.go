package analysis

import (
	"slices"

	"raftlab/bench/internal/humanize"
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
func checkRelay(run *results.Run) []results.Warning {
	var saturated, delayed []string
	var maxShare float64
	for _, v := range run.MeasuredVariants() {
		var shares, utilizations []float64
		for _, t := range run.Trials {
			p50 := t.Service[results.AllOperations].P50Ns
			if t.Variant != v.ID || t.Relay == nil || t.Outcome != results.OutcomeOK || t.Superseded || p50 == 0 {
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
			saturated = append(saturated, v.ID)
		case stats.UpperMedian(shares) > maxRelayLatencyShare && !isTimingEvents:
			delayed = append(delayed, v.ID)
			maxShare = max(maxShare, stats.UpperMedian(shares))
		}
	}
	throughput := results.WarnRelayThroughput.New("variants", nameSome(run, saturated))
	latency := results.WarnRelayLatency.New("variants", nameSome(run, delayed), "share", humanize.Percent(maxShare))
	latency.Estimate.Center = maxShare
	warnings := []results.Warning{throughput.About(saturated...), latency.About(delayed...)}
	return slices.DeleteFunc(warnings, func(w results.Warning) bool { return len(w.Variants) == 0 })
}

// nameSome names the measured variants that have the given IDs. It returns "" if all of them do.
func nameSome(run *results.Run, ids []string) string {
	const maxNamed = 3
	var names []string
	for _, v := range run.MeasuredVariants() {
		if slices.Contains(ids, v.ID) {
			names = append(names, v.Label())
		}
	}
	if len(names) == len(run.MeasuredVariants()) {
		return ""
	}
	return humanize.ShortList(names, maxNamed)
}
