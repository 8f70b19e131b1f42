package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

func throughputSections(r *report.Report) []doc.Section {
	list := []doc.Section{throughputSection(r), histogramSection(r), stagesSection(r), leaderCPUSection(r)}
	return append(list, profileSections(r)...)
}

// throughputSection has the run's charts of latency, and a row for each of its variants.
func throughputSection(r *report.Report) doc.Section {
	charts, _ := doc.First[doc.Charts](doc.Select(report.Sections(r), report.LatencyID)...)
	return doc.Section{ID: ThroughputID, Title: "Throughput and latency", Blocks: []doc.Block{
		doc.InFull(report.UsualSettings(r), charts),
		throughputTable(r),
		report.Resources(report.WorkingVariants(r)...),
		doc.InFull(doc.Properties{Layout: doc.Legend, Items: report.Legend(r)}, detailsLink(r)),
	}}
}

// histogramSection stands in for the charts where there are no graphics.
func histogramSection(r *report.Report) doc.Section {
	v := featuredVariant(r)
	if v == nil {
		return doc.Section{}
	}
	t := report.HistogramTable(v)
	if len(t.Rows) == 0 {
		return doc.Section{}
	}
	t.Title = describeClients(v) + ": " + t.Title
	return doc.Section{ID: "histogram", Title: "Latency histogram", Detail: doc.Brief, Blocks: []doc.Block{t}}
}

// stagesSection stands in for the charts of the stages. It shows the featured variant, and beside it
// the same load with another storage.
func stagesSection(r *report.Report) doc.Section {
	featured := featuredVariant(r)
	if featured == nil {
		return doc.Section{}
	}
	variants := []*analysis.VariantSummary{featured}
	for _, v := range report.WorkingVariants(r) {
		if v.Variant.BaselineID == featured.Variant.ID && v.Variant.Config["storage"] != featured.Variant.Config["storage"] {
			variants = append(variants, v)
		}
	}
	for _, path := range analysis.Paths {
		stages := path.Stages()
		var columns []report.StageColumn
		for _, v := range variants {
			for _, subset := range analysis.Subsets {
				heading := describeCluster(&v.Variant)
				if subset == analysis.SlowestRequests {
					heading = "its " + report.SubsetHeading(path, subset)
				}
				if b := v.Breakdown(stages, subset); b != nil {
					columns = append(columns, report.StageColumn{Heading: heading, Breakdown: b})
				}
			}
		}
		if len(columns) > 0 {
			t := report.StageTable(stages, columns)
			t.Title = describeClients(featured) + ": mean latency"
			return doc.Section{ID: "stages", Title: "Stages", Detail: doc.Brief, Blocks: []doc.Block{t}}
		}
	}
	return doc.Section{}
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
			doc.NumberColumns("clients", "ops/s", phrase.IntervalHeading(rates), "p50 ms", "p99 ms", "p99.9 ms"),
		),
	}
	for i, v := range variants {
		config := v.Variant.Config
		row := []string{
			v.Variant.LoadName(), cmp.Or(config["calls"], doc.Missing),
			cmp.Or(describeTopology(&v.Variant), doc.Missing), describeCluster(&v.Variant),
			config["clients"], formatRate(rates[i].Center),
			cmp.Or(phrase.Range(rates[i], formatRate), doc.Missing),
		}
		for _, metric := range latencies {
			row = append(row, formatMilliseconds(v, metric))
		}
		t.AddRow(row...)
	}
	return t
}

func describeTopology(v *results.Variant) string {
	if v.Config["topology"] == cluster.Processes {
		return "multi-process"
	}
	return v.Config["topology"]
}

// describeClients names a variant's operation and its clients, as in "put, 256 clients".
func describeClients(v *analysis.VariantSummary) string {
	return phrase.Join(", ", v.Variant.LoadName(), humanize.Plural(clientsOf(v), "client"))
}

// describeCluster names a variant's storage in a table cell.
func describeCluster(v *results.Variant) string {
	switch {
	case v.Config["storage"] != "wal":
		return "in memory"
	case v.Config["sync"] == "never":
		return "WAL, no fsync"
	}
	return "WAL, fsync"
}

// describeStorage names a variant's storage in a sentence.
func describeStorage(v *results.Variant) string {
	switch {
	case v.Config["storage"] != "wal":
		return "in-memory log (not durable)"
	case v.Config["sync"] == "never":
		return "WAL without fsync"
	}
	return "WAL and fsync"
}

// describeLoad names the operation of a run, and its values and clients unless they vary.
func describeLoad(r *report.Report) string {
	first := r.Variant(r.Run.MeasuredVariants()[0].ID)
	text := first.Variant.LoadName()
	if len(r.ValuesOf("value-size")) == 1 {
		text += " of " + formatValueSize(&first.Variant)
	}
	if len(r.ValuesOf("clients")) == 1 {
		text += ", " + humanize.Plural(clientsOf(first), "client")
	}
	if first.Variant.Thinks() {
		text += ", " + phrase.Setting("think-time", first.Variant.Config["think-time"])
	}
	return text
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

// featuredVariant returns the variant that an overview leads with: the baseline with the most
// clients among those of the first operation. It returns nil if no such variant worked.
func featuredVariant(r *report.Report) *analysis.VariantSummary {
	var featured *analysis.VariantSummary
	for _, measured := range r.Run.MeasuredVariants() {
		v := r.Variant(measured.ID)
		switch {
		case !v.Worked() || !measured.Baseline:
		case featured == nil:
			featured = v
		case measured.LoadName() == featured.Variant.LoadName() && clientsOf(v) > clientsOf(featured):
			featured = v
		}
	}
	return featured
}

func clientsOf(v *analysis.VariantSummary) int {
	clients, _ := strconv.Atoi(v.Variant.Config["clients"])
	return clients
}
