package findings

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// This file has the large numbers that a page leads with. A study chooses among them for
// Findings.Stats. Each function returns the zero Stat, which is not shown, unless the run supports
// the number.

// statsPerRow is the number of large numbers that fill a row of the page.
const statsPerRow = 4

// MetricStat shows a variant's value of a metric, which is the one in the table of variants.
func MetricStat(r *report.Report, v *answer.VariantSummary, metric string) doc.Stat {
	m := results.MetricByKey(metric)
	cell := tables.MetricCell(v, metric)
	e := v.Metrics[metric]
	if !v.Worked() || cell.Text == "" || results.IsFailedLatency(metric, e.Center) {
		return doc.Stat{}
	}
	stat := doc.Stat{Name: phrase.Capitalize(m.Quantity), Value: cell.Text, Subject: r.TitleOf(v)}
	if phrase.IsRate(m) {
		stat.Unit = m.Name
	}
	if cell.Range != "" {
		stat.Detail = phrase.IntervalHeading([]stats.Estimate{e}) + " " + cell.Range
	}
	if metric == results.MetricDowntime && v.NoDowntime {
		stat.Value = "none"
		stat.Detail = "longest wait " + formatLongestWait(v)
	}
	if metric == results.MetricLeaderCPU {
		stat.Name += " per operation"
	}
	return stat
}

// variantStats shows a variant's primary metric, followed by its throughput, latency and CPU time
// unless its load is only the background of a fault.
func variantStats(r *report.Report, v *answer.VariantSummary, primary string) doc.Stats {
	all := doc.Stats{MetricStat(r, v, primary)}
	if primary == results.MetricDowntime || primary == results.MetricCatchUp {
		return all.Shown()
	}
	others := []string{results.MetricThroughput, results.MetricP50, results.MetricP99, results.MetricLeaderCPU}
	for _, metric := range others {
		if results.MetricByKey(metric).Quantity != results.MetricByKey(primary).Quantity {
			all = append(all, MetricStat(r, v, metric))
		}
	}
	return all.Shown()
}

// changeStat shows the change of a comparison, provided that it is significant and that no operation
// type or tail pays for a gain. It reads as a phrase: "Throughput with batching=none", "-41%",
// "compared with batching=greedy".
func changeStat(r *report.Report, c *answer.Comparison) doc.Stat {
	isDecided := c.Verdict == stats.Worse || c.Improves()
	if !isDecided || c.Problem != nil || c.Warning != nil {
		return doc.Stat{}
	}
	variant, baseline := phrase.OrBaseline(c.Name), answer.TheBaseline
	var conditions string
	if c.Variant != "" {
		pair := []*answer.VariantSummary{r.Variant(c.Variant), r.Variant(c.Baseline)}
		labels := r.Labels(pair)
		variant, baseline = phrase.InSentence(labels[0]), phrase.InSentence(labels[1])
		if shared := r.SharedLabel(pair...); shared != "" {
			conditions = " (" + shared + ")"
		}
	}
	return doc.Stat{
		Name:    phrase.Capitalize(results.MetricByKey(c.Metric).Quantity) + " with " + variant,
		Value:   phrase.Delta(c.Ratio),
		Unit:    phrase.Bound(c),
		Subject: "compared with " + baseline + conditions,
		Detail:  phrase.CI(c.Ratio),
		Tone:    tables.VerdictTones[c.Verdict],
	}
}

// changeStats shows the significant changes of a result: first that of the deciding pair, and then
// the others from large to small. There are none if a warning or a lack of repetitions withholds
// all advice.
func changeStats(r *report.Report, result *answer.Result) doc.Stats {
	if result.Kind == answer.Inconclusive && (result.Warning() != nil || result.Repetitions < result.MinRepetitions) {
		return nil
	}
	if result.Kind == answer.TradeOff && result.MainTradeOff() != nil {
		return nil // there may be no room for both sides, and either would mislead alone
	}
	var changes doc.Stats
	if pair := result.Pair; pair != nil {
		changes = append(changes, changeStat(r, pair))
	}
	for _, c := range slices.SortedStableFunc(slices.Values(result.Comparisons()), answer.OrderComparisons) {
		if stat := changeStat(r, &c); !slices.Contains(changes, stat) {
			changes = append(changes, stat)
		}
	}
	return changes.Shown()
}
