package report

import (
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// This file has the large numbers that a page leads with. A study chooses among them for
// Findings.Stats. Each function returns the zero Stat, which is not shown, unless the run supports
// the number.

// StatsPerRow is the number of large numbers that fill a row of the page.
const StatsPerRow = 4

// Vetted returns the large numbers that a page may show of a run. There are none after a
// consistency violation, and a notable share of failed operations precedes them.
func Vetted(r *Report, all doc.Stats) doc.Stats {
	if len(r.Run.Violations()) > 0 {
		return nil
	}
	failures := analysis.NotableFailures(r.Run)
	if len(failures) == 0 {
		return all
	}
	worst := mostFailures(failures)
	return slices.Concat(doc.Stats{{
		Name:    "Failed operations",
		Value:   humanize.Percent(worst.Share),
		Subject: r.titleOf(r.Variant(worst.Variant)),
		Tone:    doc.Bad,
	}}, all)
}

// MetricStat shows a variant's value of a metric, which is the one in the table of variants.
func MetricStat(r *Report, v *analysis.VariantSummary, metric string) doc.Stat {
	c := columnOf(metric)
	cell := c.cell(v)
	e := v.Metrics[metric]
	isUnreliable := !v.Supports(metric, e) || analysis.IsFailedLatency(metric, e.Center)
	if !v.Worked() || cell.Text == "" || isUnreliable {
		return doc.Stat{}
	}
	stat := doc.Stat{Name: phrase.Capitalize(c.Quantity), Value: cell.Text, Subject: r.titleOf(v)}
	if phrase.IsRate(&c.Metric) {
		stat.Unit = c.Name
	}
	if cell.Range != "" {
		stat.Detail = phrase.IntervalHeading([]stats.Estimate{e}) + " " + cell.Range
	}
	if metric == results.MetricLeaderCPU {
		stat.Name += " per operation"
	}
	return stat
}

// VariantStats shows a variant's primary metric, followed by its throughput, latency and CPU time
// unless its load is only the background of a fault.
func VariantStats(r *Report, v *analysis.VariantSummary, primary string) doc.Stats {
	all := doc.Stats{MetricStat(r, v, primary)}
	if primary == results.MetricDowntime || primary == results.MetricCatchUp {
		return all.Shown()
	}
	others := []string{results.MetricThroughput, results.MetricP50, results.MetricP99, results.MetricLeaderCPU}
	for _, metric := range others {
		if columnOf(metric).Quantity != columnOf(primary).Quantity {
			all = append(all, MetricStat(r, v, metric))
		}
	}
	return all.Shown()
}

// ChangeStat shows the change of a comparison, provided that it is significant and that no operation
// type or tail pays for a gain. It reads as a phrase: "Throughput with batching=none", "-41%",
// "compared with batching=greedy".
func ChangeStat(r *Report, c *analysis.Comparison) doc.Stat {
	isDecided := c.Verdict == stats.Worse || c.Improves()
	if !isDecided || c.Problem != nil || c.Warning != nil {
		return doc.Stat{}
	}
	variant, baseline := phrase.OrBaseline(c.Name), analysis.TheBaseline
	var conditions string
	if c.Variant != "" {
		pair := []*analysis.VariantSummary{r.Variant(c.Variant), r.Variant(c.Baseline)}
		labels := r.Labels(pair)
		variant, baseline = inSentence(labels[0]), inSentence(labels[1])
		if shared := r.sharedLabel(pair...); shared != "" {
			conditions = " (" + shared + ")"
		}
	}
	return doc.Stat{
		Name:    phrase.Capitalize(results.MetricByKey(c.Metric).Quantity) + " with " + variant,
		Value:   phrase.Delta(c.Ratio),
		Unit:    phrase.Bound(c),
		Subject: "compared with " + baseline + conditions,
		Detail:  phrase.CI(c.Ratio),
		Tone:    verdictTones[c.Verdict],
	}
}

// ChangeStats shows the significant changes of a result: first that of the deciding pair, and then
// the others from large to small. There are none if a warning or a lack of repetitions withholds
// all advice.
func ChangeStats(r *Report, result *judge.Result) doc.Stats {
	if result.Kind == judge.Inconclusive && (result.Warning() != nil || result.Repetitions < result.MinRepetitions) {
		return nil
	}
	if result.Kind == judge.TradeOff && result.MainTradeOff() != nil {
		return nil // there may be no room for both sides, and either would mislead alone
	}
	var changes doc.Stats
	if pair := result.Pair; pair != nil {
		changes = append(changes, ChangeStat(r, pair))
	}
	for _, c := range slices.SortedStableFunc(slices.Values(result.Comparisons()), analysis.OrderComparisons) {
		if stat := ChangeStat(r, &c); !slices.Contains(changes, stat) {
			changes = append(changes, stat)
		}
	}
	return changes.Shown()
}

// GoodValuesStat shows the good values on a curve.
func GoodValuesStat(r *Report, c *analysis.Curve) doc.Stat {
	var values []string
	for _, p := range c.Points {
		if r.Answer.Row(p.Variant).Advice == judge.Use {
			values = append(values, c.Field(&p).Cell())
		}
	}
	return doc.Stat{
		Name:    "Recommended " + c.Setting,
		Value:   humanize.Alternatives(values),
		Subject: r.sharedLabel(r.variantsOf(c)...),
	}
}
