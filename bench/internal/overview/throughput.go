package overview

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

const throughputTitle = "Throughput and latency"

func throughputSections(r *report.Report) []doc.Section {
	return slices.Concat([]doc.Section{throughputSection(r)}, latencySections(r), []doc.Section{leaderCPUSection(r)})
}

func throughputSection(r *report.Report) doc.Section {
	return doc.Section{ID: ThroughputID, Title: heading(throughputTitle, r), Blocks: []doc.Block{
		throughputTable(r),
		doc.InFull(doc.Properties{Layout: doc.Legend, Items: tables.Legend(r)}, detailsLink(r)),
	}}
}

// throughputTable has a row for each variant of the run that worked.
func throughputTable(r *report.Report) doc.Table {
	latencies := []string{results.MetricP50, results.MetricP99, results.MetricP999}
	variants := report.WorkingVariants(r)
	var rates []stats.Estimate
	for _, v := range variants {
		rates = append(rates, v.Metrics[results.MetricThroughput])
	}
	if len(variants) == 0 {
		return doc.Table{}
	}

	formatRate := rateFormatter(rates)
	t := doc.Table{
		Title: phrase.Join(", ", describeValuesAndLoop(&variants[0].Variant), r.Conditions().Trials),
		Columns: slices.Concat(
			doc.TextColumns("op", "calls", "topology", "storage"),
			doc.NumberColumns("RTT", "clients", "ops/s", phrase.IntervalHeading(rates), "p50 ms", "p99 ms", "p99.9 ms"),
		),
	}
	t.SetPriority(doc.Minor, phrase.IntervalHeading(rates), "p99.9 ms")
	for i, v := range variants {
		config := v.Variant.Config
		rate := formatRate(rates[i].Center)
		if rates[i].Optimistic {
			rate = "at most " + rate
		}
		row := []string{
			v.Variant.LoadName(), cmp.Or(param.Calls.Of(config), doc.Missing),
			cmp.Or(param.Topology.Of(config), doc.Missing), storageCell(&v.Variant),
			cmp.Or(formatRoundTrip(&v.Variant), doc.Missing), param.Clients.In(config).Value, rate,
			cmp.Or(phrase.Range(rates[i], formatRate), doc.Missing),
		}
		for _, metric := range latencies {
			row = append(row, formatMilliseconds(v, metric))
		}
		t.AddRow(row...)
	}
	return t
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

// describeRow names a row of the throughputTable, as in "put, 8 clients, WAL, 1 ms RTT".
func describeRow(v *answer.VariantSummary) string {
	return phrase.Join(", ", v.Variant.LoadName(), param.Clients.In(v.Variant.Config).Label(),
		describeStorage(&v.Variant), describeLink(&v.Variant))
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
	case e.Center == 0 || !v.Supports(metric, e):
		return doc.Missing
	case results.IsFailedLatency(metric, e.Center):
		return "failed"
	}
	return fmt.Sprintf("%.2f", e.Center/float64(time.Millisecond))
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
