package overview

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

const throughputTitle = "Throughput and latency"

// throughputSections presents the first part. The page has in one section what the brief form has in several.
func throughputSections(r *report.Report) []doc.Section {
	section := func(detail doc.Detail, blocks ...doc.Block) doc.Section {
		return doc.Section{
			ID: ThroughputID, Title: heading(throughputTitle, r), Detail: detail, Blocks: append(presetCaveats(r), blocks...),
		}
	}
	legend := doc.Properties{Layout: doc.Legend, Items: tables.Legend(r)}
	return slices.Concat(
		[]doc.Section{section(doc.Brief, briefThroughputTable(r))},
		latencySections(r),
		[]doc.Section{
			leaderCPUSection(r),
			section(doc.Full, fullThroughputTable(r), legend, latencyColumns(r), detailsLink(r)),
		},
	)
}

// briefThroughputTable has a row for each variant of the run that worked, and a column for each of their settings.
func briefThroughputTable(r *report.Report) doc.Table {
	variants := report.WorkingVariants(r)
	if len(variants) == 0 {
		return doc.Table{}
	}
	rates := ratesOf(variants)
	t := doc.Table{
		Title: describeTrials(r, variants[0]),
		Columns: slices.Concat(
			doc.TextColumns("op", "calls", "topology", "storage"),
			doc.NumberColumns("RTT", "clients", "ops/s", phrase.IntervalHeading(rates), "p50 ms", "p99 ms", "p99.9 ms"),
		),
	}
	t.SetPriority(doc.Minor, phrase.IntervalHeading(rates), "p99.9 ms")
	for i, v := range variants {
		config := v.Variant.Config
		rate, spread := rateCells(rates[i], rateFormatter(rates))
		t.AddRow(append([]string{
			v.Variant.LoadName(), cmp.Or(param.Calls.Of(config), doc.Missing),
			cmp.Or(param.Topology.Of(config), doc.Missing), storageCell(&v.Variant),
			cmp.Or(formatRoundTrip(&v.Variant), doc.Missing), param.Clients.In(config).Value, rate, spread,
		}, latencyCells(v)...)...)
	}
	return t
}

// fullThroughputTable has the same for the page. So that a phone shows the main results without scrolling, they
// come first, after a single cell that names the row and can wrap.
func fullThroughputTable(r *report.Report) doc.Table {
	variants := report.WorkingVariants(r)
	if len(variants) == 0 {
		return doc.Table{}
	}
	rates := ratesOf(variants)
	t := doc.Table{
		Title: describeTrials(r, variants[0]),
		Columns: slices.Concat(
			doc.TextColumns("load"),
			doc.NumberColumns("ops/s", "p50 ms", "p99 ms", "p99.9 ms", "ops/s, "+phrase.IntervalHeading(rates)),
		),
		Wrap: true,
	}
	for i, v := range variants {
		rate, spread := rateCells(rates[i], rateFormatter(rates))
		t.AddRow(slices.Concat([]string{nameRow(v, variants[0]), rate}, latencyCells(v), []string{spread})...)
	}
	return t
}

func ratesOf(variants []*answer.VariantSummary) []stats.Estimate {
	var rates []stats.Estimate
	for _, v := range variants {
		rates = append(rates, v.Metrics[results.MetricThroughput])
	}
	return rates
}

// rateCells formats a throughput and its interval.
func rateCells(e stats.Estimate, format func(float64) string) (rate, spread string) {
	rate = format(e.Center)
	switch {
	case e.Scattered:
		rate = format(e.Lo) + "–" + format(e.Hi)
	case e.Optimistic:
		rate = "at most " + rate
	}
	return rate, cmp.Or(phrase.Range(e, format), doc.Missing)
}

// latencyCells formats a variant's p50, p99 and p99.9.
func latencyCells(v *answer.VariantSummary) []string {
	var cells []string
	for _, metric := range []string{results.MetricP50, results.MetricP99, results.MetricP999} {
		cells = append(cells, formatMilliseconds(v, metric))
	}
	return cells
}

// describeTrials states what all rows share with the first.
func describeTrials(r *report.Report, first *answer.VariantSummary) string {
	return phrase.Join(", ", describeValuesAndLoop(&first.Variant), r.Conditions().Trials)
}

// describeValuesAndLoop states the size of a variant's values, and whether it ran in a closed or an open loop.
func describeValuesAndLoop(v *results.Variant) string {
	loop := "closed loop"
	switch {
	case v.Rate() > 0:
		loop = "open loop at " + humanize.Count(v.Rate()) + " ops/s"
	case v.Thinks():
		loop += " with " + param.ThinkTime.In(v.Config).Flag()
	}
	return phrase.Join(", ", param.ValueSize.In(v.Config).Label(), loop)
}

// rateFormatter returns the format for a column of rates. It has one unit, and the three digits that a rate has
// everywhere else.
func rateFormatter(rates []stats.Estimate) func(float64) string {
	if slices.ContainsFunc(rates, func(e stats.Estimate) bool { return e.Center < 1000 }) {
		return func(x float64) string { return humanize.Number(humanize.Round(x)) }
	}
	return func(x float64) string { return humanize.Number(x/1000) + "k" }
}

// describeRow names a row of the first table, as in "put, 8 clients, WAL, 1 ms RTT".
func describeRow(v *answer.VariantSummary) string {
	return phrase.Join(", ", v.Variant.LoadName(), param.Clients.In(v.Variant.Config).Label(),
		describeStorage(&v.Variant), describeLink(&v.Variant))
}

// nameRow is like describeRow, but adds the calls and the topology if they are not those of the first row.
func nameRow(v, first *answer.VariantSummary) string {
	changed := results.ChangedAxes([]string{param.Calls.Name, param.Topology.Name}, &v.Variant, &first.Variant)
	return phrase.Join(", ", describeRow(v), param.Select(v.Variant.Config, changed...).Flags())
}

// storageCell names a variant's storage in a table.
func storageCell(v *results.Variant) string {
	switch {
	case !v.Has(param.StorageWAL):
		return "memory"
	case v.Has(param.SyncNever):
		return "no fsync"
	}
	return "WAL"
}

// formatMilliseconds formats a latency percentile without its unit, if it has enough samples.
func formatMilliseconds(v *answer.VariantSummary, metric string) string {
	e := v.Metrics[metric]
	switch {
	case e.Center == 0:
		return doc.Missing
	case results.IsFailedLatency(metric, e.Center):
		return "failed"
	case e.Censored || e.Optimistic:
		return fmt.Sprintf("at least %.2f", e.Center/float64(time.Millisecond))
	}
	return fmt.Sprintf("%.2f", e.Center/float64(time.Millisecond))
}

// summarizeCalls states the pair that the experiment declares: client-side batching against unary RPCs. It
// returns "" if the run has no such pair.
func summarizeCalls(r *report.Report) string {
	for _, result := range r.Answer.Results {
		for _, pair := range result.Declared {
			v := r.Run.Variant(pair.Variant)
			if !v.Has(param.CallsBatched) {
				continue
			}
			subject := "With " + withCPULimit(param.Clients.In(v.Config).Label(), v) +
				", client-side batching (calls=batched)"
			switch {
			case pair.Significant() && pair.Ratio.DirectionOnly:
				return subject + " " + phrase.Change(&pair) + " than unary RPCs."
			case pair.Significant() && !pair.Ratio.Equivalent() && results.IsThroughput(pair.Metric):
				return fmt.Sprintf("%s has %s the throughput of unary RPCs.", subject, humanize.Factor(pair.Ratio.Center))
			case pair.Ratio.Equivalent():
				return subject + " and unary RPCs are " + phrase.Equivalence(pair.Ratio) + "."
			}
			return "Inconclusive: this run cannot rank client-side batching against unary RPCs."
		}
	}
	return ""
}

// busiestVariant returns the baseline with the most clients among those of the first operation. It
// returns nil if no such variant worked.
func busiestVariant(r *report.Report) *answer.VariantSummary {
	var busiest *answer.VariantSummary
	for _, measured := range r.Run.MeasuredVariants() {
		v := r.Variant(measured.ID)
		switch {
		case !v.Worked() || !measured.Baseline:
		case busiest == nil:
			busiest = v
		case measured.LoadName() != busiest.Variant.LoadName():
		case param.Clients.Of(measured.Config) > param.Clients.Of(busiest.Variant.Config):
			busiest = v
		}
	}
	return busiest
}
