package overview

import (
	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
)

// leadingStats returns the large numbers of the page.
func leadingStats(o *Overview) doc.Stats {
	if r := o.Runs[ThroughputID]; r != nil {
		return page.Vetted(r, loadStats(r))
	}
	return nil
}

// loadStats shows the latency of the deploymentVariant and the throughput of the busiestVariant.
func loadStats(r *report.Report) doc.Stats {
	var list doc.Stats
	if v := deploymentVariant(r); v != nil {
		list = append(list, latencyStat(v))
	}
	if v := busiestVariant(r); v != nil {
		throughput := findings.MetricStat(r, v, results.MetricThroughput)
		throughput.Subject = describeRow(v)
		list = append(list, throughput)
	}
	return list
}

// latencyStat shows a variant's p50 and p99 as the overview's table has them.
func latencyStat(v *answer.VariantSummary) doc.Stat {
	isKnown := func(ms string) bool { return ms != doc.Missing && ms != "failed" }
	stat := doc.Stat{Name: "Median latency (p50)", Subject: describeRow(v)}
	if p50 := formatMilliseconds(v, results.MetricP50); isKnown(p50) {
		stat.Value = p50 + " ms"
	}
	if p99 := formatMilliseconds(v, results.MetricP99); isKnown(p99) {
		stat.Detail = "p99 " + p99 + " ms"
	}
	return stat
}
