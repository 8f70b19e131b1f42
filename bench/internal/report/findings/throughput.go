package findings

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// throughputHeadline states the peak throughput of each operation for each call mode, and the
// single-client latency.
func throughputHeadline(r *report.Report) string {
	working := report.WorkingVariants(r)
	peaks := describePeaks(working)
	if peaks == "" {
		return ""
	}

	label := "Peak throughput"
	if len(r.Summary.Failures) > 0 { // the store's limits were exceeded, not found
		label = "Throughput of the successful operations"
	}
	lacksVariants := len(working) < len(r.Run.MeasuredVariants())
	if lacksVariants && !r.Run.Complete { // the fastest variant may be among the missing ones
		label += " so far"
	}
	return phrase.Join(" ", label+": "+peaks+".", stateSingleClientLatency(working))
}

// describePeaks lists the highest throughput of each operation, in a clause for each call mode.
func describePeaks(variants []*answer.VariantSummary) string {
	type workload struct{ calls, op string }
	throughput := results.MetricByKey(results.MetricThroughput)
	peak := map[workload]stats.Estimate{}
	var ops []string
	for _, v := range variants {
		op := v.Variant.LoadName()
		if !slices.Contains(ops, op) {
			ops = append(ops, op)
		}
		key := workload{calls: param.Calls.Of(v.Variant.Params), op: op}
		if e := v.Metrics[throughput.Key]; e.Center > peak[key].Center {
			peak[key] = e
		}
	}

	var clauses []string
	otherStores := phrase.CallMode{} // they don't have the setting
	for _, mode := range append([]phrase.CallMode{otherStores}, phrase.CallModes...) {
		var rates []string
		for _, op := range ops {
			if rate := peak[workload{calls: mode.Value, op: op}]; rate.Center > 0 {
				rates = append(rates, phrase.Join(" ", phrase.Estimate(throughput, rate), op))
			}
		}
		if len(rates) > 0 {
			clauses = append(clauses, phrase.Join(" with ", humanize.List(rates)+" ops/s", mode.Noun))
		}
	}
	return strings.Join(clauses, "; ")
}

// stateSingleClientLatency gives the p50 of the first variant that has one client, or returns "".
func stateSingleClientLatency(variants []*answer.VariantSummary) string {
	for _, v := range variants {
		p50 := v.Metrics[results.MetricP50]
		hasP50 := p50.Center > 0 && !results.IsFailedLatency(results.MetricP50, p50.Center)
		if param.Clients.Of(v.Variant.Params) == 1 && hasP50 {
			subject := phrase.Join(" ", "Single-client", v.Variant.LoadName(), "latency")
			return fmt.Sprintf("%s: %s (p50).", subject, phrase.Estimate(results.MetricByKey(results.MetricP50), p50))
		}
	}
	return ""
}
