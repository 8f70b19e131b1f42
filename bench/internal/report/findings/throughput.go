package findings

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// throughputHeadline states the peak throughput of each operation for each call mode, and the
// single-client latency.
func throughputHeadline(r *report.Report) string {
	type workload struct{ calls, op string }
	peak := map[workload]stats.Estimate{}
	var ops []string
	var singleClient string
	label := "Peak throughput"
	if len(r.Summary.Failures) > 0 { // the store's limits were exceeded, not found
		label = "Throughput of the successful operations"
	}
	throughput := results.MetricByKey(results.MetricThroughput)
	separator := ": "
	for _, variant := range r.Run.MeasuredVariants() {
		v := r.Variant(variant.ID)
		if !v.Worked() {
			if !r.Run.Complete { // the fastest variant may be among the missing ones
				separator = " so far: "
			}
			continue
		}
		op := variant.LoadName()
		if !slices.Contains(ops, op) {
			ops = append(ops, op)
		}
		key := workload{calls: param.Calls.Of(variant.Params), op: op}
		if e := v.Metrics[throughput.Key]; e.Center > peak[key].Center {
			peak[key] = e
		}

		p50 := v.Metrics[results.MetricP50].Center
		hasP50 := p50 > 0 && !results.IsFailedLatency(results.MetricP50, p50)
		if singleClient == "" && param.Clients.Of(variant.Params) == 1 && hasP50 {
			subject := phrase.Join(" ", "Single-client", op, "latency")
			singleClient = fmt.Sprintf(" %s: %s (p50).", subject, humanize.Latency(p50))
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
	if len(clauses) == 0 {
		return ""
	}
	return label + separator + strings.Join(clauses, "; ") + "." + singleClient
}
