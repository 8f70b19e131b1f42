package overview

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
)

// leadingStats returns the large numbers of the page: a row about the featured load, and a row
// about batching and chunking.
func leadingStats(o *Overview) []doc.Block {
	var load, advice doc.Stats
	if r := o.Runs[ThroughputID]; r != nil {
		load = report.Vetted(r, loadStats(r))
	}
	if r := o.Runs[ChunkSizeID]; r != nil {
		advice = report.Vetted(r, chunkSizeStats(r))
	}
	// batching=linger is tuned to the load, so there is room for batching=adaptive beside it.
	if r := o.Runs[BatchingID]; r != nil {
		condition := func(v *results.Variant) string { return describeDisk(v) + ", no think time" }
		advice = append(advice, changeStats(r, "batching", 2, condition)...)
	}
	if r := o.Runs[MixedSizesID]; r != nil {
		advice = append(advice, changeStats(r, "chunking", 1, describeLink)...)
	}
	return []doc.Block{load, advice}
}

// changeStats shows up to limit changes of a run that compares the values of a setting. Each names its
// baseline and the condition that decides it, because the page has nothing else nearby that would.
func changeStats(r *report.Report, setting string, limit int, condition func(*results.Variant) string) doc.Stats {
	if len(r.Summary.Results) == 0 {
		return nil
	}
	result := &r.Summary.Results[0]
	changes := report.ChangeStats(r, result)
	changes = changes[:min(len(changes), limit)]
	for i := range changes {
		baseline := r.Run.Variant(result.Baseline)
		changes[i].Subject += " against " + baseline.Config[setting] + ", " + condition(baseline)
	}
	return report.Vetted(r, changes)
}

// loadStats shows the throughput, latency and CPU time of the featured variant, and the
// single-client latency.
func loadStats(r *report.Report) doc.Stats {
	featured := featuredVariant(r)
	if featured == nil {
		return nil
	}
	throughput := report.MetricStat(r, featured, results.MetricThroughput)
	throughput.Subject = featured.Variant.LoadName() + ", " + humanize.Plural(clientsOf(featured), "client")
	throughput.Detail = describeStorage(&featured.Variant)
	list := doc.Stats{throughput, latencyStat(featured)}
	for _, v := range report.WorkingVariants(r) {
		if v != featured && clientsOf(v) == 1 {
			list = append(list, latencyStat(v))
			break
		}
	}
	return append(list, report.MetricStat(r, featured, results.MetricLeaderCPU))
}

// latencyStat shows a variant's p50 and p99 as the overview's table has them.
func latencyStat(v *analysis.VariantSummary) doc.Stat {
	isKnown := func(ms string) bool { return ms != doc.Missing && ms != "failed" }
	stat := doc.Stat{Name: "p50 latency", Subject: humanize.Plural(clientsOf(v), "client")}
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
		stat := report.PlateauStat(r, &c)
		stat.Subject = describeTransfer(r, &c)
		list = append(list, stat)
	}
	return list
}
