package overview

import (
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// leadingStats returns the large numbers of the page.
func leadingStats(o *Overview) doc.Stats {
	if r := o.Runs[ThroughputID]; r != nil {
		return page.Vetted(r, loadStats(r))
	}
	return nil
}

// loadStats shows the latency of the deploymentVariant and the throughput of the busiestVariant. Each comes with
// the other figure of its own load, because no load has both that latency and that throughput.
func loadStats(r *report.Report) doc.Stats {
	var list doc.Stats
	if v := deploymentVariant(r); v != nil {
		list = append(list, latencyStat(v))
	}
	if v := busiestVariant(r); v != nil {
		list = append(list, throughputStat(r, v))
	}
	return list
}

func latencyStat(v *answer.VariantSummary) doc.Stat {
	return doc.Stat{
		Name:    "Median latency (p50)",
		Value:   formatLatency(v, results.MetricP50),
		Subject: listFigures("at "+value(v, results.MetricThroughput), namePercentile(v, results.MetricP99)),
		Detail:  describeRow(v),
	}
}

func throughputStat(r *report.Report, v *answer.VariantSummary) doc.Stat {
	stat := findings.MetricStat(r, v, results.MetricThroughput)
	stat.Subject = listFigures(namePercentile(v, results.MetricP50), namePercentile(v, results.MetricP99))
	stat.Detail = describeRow(v)
	return stat
}

// listFigures joins the figures that are not empty, so that a narrow page breaks the line only between them.
func listFigures(figures ...string) string {
	const noBreakSpace = "\u00a0"
	var unbroken []string
	for _, figure := range figures {
		unbroken = append(unbroken, strings.ReplaceAll(figure, " ", noBreakSpace))
	}
	return phrase.Join(", ", unbroken...)
}

// formatLatency formats a percentile as the overview's table has it, with its unit. It returns "" if the table has
// no number.
func formatLatency(v *answer.VariantSummary, metric string) string {
	if ms := formatMilliseconds(v, metric); ms != doc.Missing && ms != "failed" {
		return ms + " ms"
	}
	return ""
}

// namePercentile is like formatLatency, but also names the percentile: "p99 15.70 ms".
func namePercentile(v *answer.VariantSummary, metric string) string {
	if latency := formatLatency(v, metric); latency != "" {
		return results.MetricByKey(metric).Name + " " + latency
	}
	return ""
}
