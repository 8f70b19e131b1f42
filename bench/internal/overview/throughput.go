package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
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
		doc.InFull(doc.Properties{Layout: doc.Legend, Items: report.Legend(r)}, detailsLink(r)),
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

	first := &variants[0].Variant
	loop := "closed loop"
	if first.Thinks() {
		loop += " with " + phrase.Setting("think-time", first.Config["think-time"])
	}
	if first.Rate() > 0 {
		loop = "open loop at " + humanize.Count(first.Rate()) + " ops/s"
	}
	// A column has one unit, and the three digits that a rate has everywhere else.
	formatRate := func(x float64) string { return humanize.Number(x/1000) + "k" }
	if slices.ContainsFunc(rates, func(e stats.Estimate) bool { return e.Center < 1000 }) {
		formatRate = func(x float64) string { return humanize.Number(humanize.Round(x)) }
	}
	t := doc.Table{
		Title: phrase.Join(", ", formatValueSize(first), loop, r.Conditions().Trials),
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
			v.Variant.LoadName(), cmp.Or(config["calls"], doc.Missing),
			cmp.Or(config["topology"], doc.Missing), storageCell(&v.Variant),
			cmp.Or(formatRoundTrip(&v.Variant), doc.Missing), config["clients"], rate,
			cmp.Or(phrase.Range(rates[i], formatRate), doc.Missing),
		}
		for _, metric := range latencies {
			row = append(row, formatMilliseconds(v, metric))
		}
		t.AddRow(row...)
	}
	return t
}

// describeRow names a row of the throughputTable, as in "put, 8 clients, WAL, 1 ms RTT".
func describeRow(v *analysis.VariantSummary) string {
	return phrase.Join(", ", v.Variant.LoadName(), phrase.Clients(v.Variant.Config["clients"]),
		describeStorage(&v.Variant), describeLink(&v.Variant))
}

// storageCell names a variant's storage in a table.
func storageCell(v *results.Variant) string {
	switch {
	case v.Config["storage"] != "wal":
		return "memory"
	case v.Config["sync"] == "never":
		return "no fsync"
	}
	return "WAL"
}

func formatValueSize(v *results.Variant) string {
	return phrase.SettingValue("value-size", v.Config["value-size"]) + " values"
}

// formatMilliseconds formats a latency percentile without its unit, if it has enough samples.
func formatMilliseconds(v *analysis.VariantSummary, metric string) string {
	e := v.Metrics[metric]
	switch {
	case e.Center == 0 || !v.Supports(metric, e):
		return doc.Missing
	case analysis.IsFailedLatency(metric, e.Center):
		return "failed"
	}
	return fmt.Sprintf("%.2f", e.Center/float64(time.Millisecond))
}

// busiestVariant returns the baseline with the most clients among those of the first operation. It
// returns nil if no such variant worked.
func busiestVariant(r *report.Report) *analysis.VariantSummary {
	var busiest *analysis.VariantSummary
	for _, measured := range r.Run.MeasuredVariants() {
		v := r.Variant(measured.ID)
		switch {
		case !v.Worked() || !measured.Baseline:
		case busiest == nil:
			busiest = v
		case measured.LoadName() == busiest.Variant.LoadName() && clientsOf(v) > clientsOf(busiest):
			busiest = v
		}
	}
	return busiest
}

func clientsOf(v *analysis.VariantSummary) int {
	clients, _ := strconv.Atoi(v.Variant.Config["clients"])
	return clients
}
