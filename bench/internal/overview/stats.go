package overview

import (
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// leadingStats returns the large numbers of the page.
func leadingStats(o *Overview) doc.Stats {
	var list doc.Stats
	if r := o.Runs[ThroughputID]; r != nil {
		list = report.Vetted(r, loadStats(r))
	}
	if r := o.Runs[BatchingID]; r != nil {
		list = append(list, report.Vetted(r, batchingStats(r))...)
	}
	if r := o.Runs[ChunkSizeID]; r != nil {
		list = append(list, report.Vetted(r, chunkSizeStats(r))...)
	}
	return list
}

// batchingStats shows the change that batching=adaptive makes, with the conditions that decide it.
func batchingStats(r *report.Report) doc.Stats {
	var list doc.Stats
	for _, result := range r.Summary.Results {
		for _, change := range report.ChangeStats(r, &result) {
			disk := phrase.Setting("disk-delay", r.Run.Variant(result.Baseline).Config["disk-delay"])
			change.Subject += ", " + disk + ", if the clients return at once"
			list = append(list, change)
		}
	}
	return list
}

// loadStats shows the latency of the deploymentVariant and the throughput of the busiestVariant.
func loadStats(r *report.Report) doc.Stats {
	var list doc.Stats
	if v := deploymentVariant(r); v != nil {
		list = append(list, latencyStat(v))
	}
	if v := busiestVariant(r); v != nil {
		throughput := report.MetricStat(r, v, results.MetricThroughput)
		throughput.Subject = describeRow(v)
		list = append(list, throughput)
	}
	return list
}

// latencyStat shows a variant's p50 and p99 as the overview's table has them.
func latencyStat(v *analysis.VariantSummary) doc.Stat {
	isKnown := func(ms string) bool { return ms != doc.Missing && ms != "failed" }
	stat := doc.Stat{Name: "p50 latency", Subject: describeRow(v)}
	if p50 := formatMilliseconds(v, results.MetricP50); isKnown(p50) {
		stat.Value = p50 + " ms"
	}
	if p99 := formatMilliseconds(v, results.MetricP99); isKnown(p99) {
		stat.Detail = "p99 " + p99 + " ms"
	}
	return stat
}

func chunkSizeStats(r *report.Report) doc.Stats {
	var list doc.Stats
	for _, c := range r.Summary.Curves {
		var sizes []string
		for _, p := range c.Points {
			if r.ResultOf(p.Variant).Advice.Avoids(p.Variant) {
				sizes = append(sizes, p.Value)
			}
		}
		list = append(list, doc.Stat{
			Name:    "Chunk sizes to avoid",
			Value:   strings.Join(sizes, ", "),
			Subject: describeTransfer(r, &c),
		})
	}
	return list
}
