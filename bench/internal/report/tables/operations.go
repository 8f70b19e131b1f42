package tables

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/xslices"
)

// OperationsSection breaks the results of mixed loads down by operation type.
func OperationsSection(r *report.Report, maxVariants int) doc.Section {
	return doc.Section{ID: "operations", Title: sectionOperations, Attached: true, Blocks: []doc.Block{
		doc.InBrief(Operations(r, maxVariants)),
		doc.InFull(Operations(r, len(r.Run.Variants))),
	}}
}

// Operations has a row for each operation type of each variant with a mixed load, under the
// name of the variant. If there are more than maxVariants such variants, it shows those with the
// highest p99. It is empty if there are none.
func Operations(r *report.Report, maxVariants int) doc.Table {
	measured := r.MeasuredVariants()
	mixed := xslices.Filter(measured, func(v *answer.VariantSummary) bool { return len(v.Operations) > 0 && !v.Failed })
	if len(mixed) == 0 {
		return doc.Table{}
	}

	percentiles := []string{"p50", "p99", "max"}
	t := doc.Table{
		Columns: slices.Concat(
			doc.TextColumns("op"),
			doc.NumberColumns("downtime", "ops/s", "errors"),
			doc.NumberColumns(percentiles...),
			doc.NumberColumns(operationDeltaHeading(r, mixed), phrase.CILabel),
		),
	}
	if len(mixed) > maxVariants {
		t.Notes = append(t.Notes,
			fmt.Sprintf("Only the variants with the highest p99 are shown; the HTML report has all %d.", len(mixed)))
		slices.SortStableFunc(mixed, func(a, b *answer.VariantSummary) int {
			return cmp.Compare(highestP99(b), highestP99(a))
		})
		mixed = mixed[:maxVariants]
	}

	for _, v := range mixed {
		if len(measured) > 1 {
			t.AddRow(cmp.Or(r.FullName(v), "baseline"))
		}
		for _, op := range v.Variant.OperationTypes() {
			t.AddRow(operationRow(r, v, op, percentiles)...)
		}
	}
	t.SetPriority(doc.Minor, "max")
	t.DropEmptyColumns()
	return t
}

// operationRow returns the cells of one operation type of a variant in [Operations].
func operationRow(r *report.Report, v *answer.VariantSummary, op string, percentiles []string) []string {
	throughput := MetricCell(v, op+"-"+results.MetricThroughput)
	downtime := MetricCell(v, results.DowntimeMetric(op))
	row := []string{op, downtime.PlainText(), throughput.PlainText(), phrase.Count(v.Operations[op].Errors)}
	for _, percentile := range percentiles {
		row = append(row, MetricCell(v, op+"-"+percentile+"-latency-ns").PlainText())
	}
	var change, interval string
	if c := r.ComparisonOf(v.Variant.ID).ForOperation(op); c != nil && c.HasEvidence() {
		change, interval = phrase.ChangeCells(c)
	}
	return append(row, change, interval)
}

// operationDeltaHeading names the latency by which operation types are compared with the baseline,
// as in "p99 vs baseline".
func operationDeltaHeading(r *report.Report, variants []*answer.VariantSummary) string {
	var latencies []string
	for _, v := range variants {
		for _, op := range v.Variant.OperationTypes() {
			if c := r.ComparisonOf(v.Variant.ID).ForOperation(op); c != nil {
				latencies = append(latencies, strings.TrimPrefix(results.MetricByKey(c.Metric).Name, op+"-"))
			}
		}
	}
	slices.Sort(latencies)
	return phrase.Join(" ", strings.Join(slices.Compact(latencies), " or "), "vs baseline")
}

// highestP99 returns the highest p99 of a variant's operation types, in nanoseconds.
func highestP99(v *answer.VariantSummary) float64 {
	highest := 0.0
	for _, metric := range v.Variant.PerOperationMetrics(results.MetricP99) {
		highest = max(highest, v.Metrics[metric].Center)
	}
	return highest
}
