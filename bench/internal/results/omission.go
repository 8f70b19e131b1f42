package results

import (
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
)

// minUnplannedPauseS is the time without any response that counts as a downtime although no event has caused it,
// as when someone stops a node of an external cluster.
const minUnplannedPauseS = 1

// HidesDowntime reports whether a metric is a latency percentile that a downtime has made meaningless in a trial
// of the variant. A closed loop stops sending while its requests wait (coordinated omission). If it has omitted
// enough requests to decide its p99, that holds for all percentiles. The maximum still shows the downtime.
func (v *Variant) HidesDowntime(t *Trial, metric string) bool {
	if v.Rate() > 0 || t.Operations == 0 || !IsLatency(metric) || MetricByKey(metric).Quantile == 1 {
		return false
	}
	var downtimeS float64
	if t.HadOutage() {
		downtimeS = min(float64(t.DowntimeNs)/1e9, t.WindowS-t.DowntimeStartS)
	}
	if pauseS := t.longestPauseS(); pauseS >= minUnplannedPauseS && !v.IsSimulated() {
		downtimeS = max(downtimeS, pauseS)
	}
	// Each client has one request that did wait.
	omitted := downtimeS/t.WindowS - float64(param.Clients.Of(v.Config))/float64(t.Operations)
	return omitted > min(1-MetricByKey(metric).Quantile, SlowestShare)
}

// longestPauseS returns the length of the longest run of intervals without an acknowledged operation, in seconds.
func (r *LoadResult) longestPauseS() float64 {
	var longest, current float64
	for _, p := range r.SeriesInWindow() {
		if p.Operations > 0 || len(r.Series) < 2 {
			current = 0
			continue
		}
		current += r.Series[1].OffsetS
		longest = max(longest, current)
	}
	return longest
}

// OpenLoopRate returns the rate at which to measure the latency of a closed loop that has achieved a throughput.
// It leaves the time to work off the requests that queue up in a stall.
func OpenLoopRate(opsPerS float64) int { return int(max(1, humanize.Round(opsPerS/2))) }
