package report

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
)

// operationsTable has a row for each operation type of each variant with a mixed load. If there are
// more than maxVariants such variants, it shows those with the highest p99. It returns nil if there
// are none.
func (r *Report) operationsTable(maxVariants int) *table {
	measured := r.Run.MeasuredVariants()
	var mixed []*analysis.VariantSummary
	for _, variant := range measured {
		if v := r.variant(variant.ID); len(v.Operations) > 0 && !v.Failed {
			mixed = append(mixed, v)
		}
	}
	if len(mixed) == 0 {
		return nil
	}

	percentiles := []string{"p50", "p99", "max"}
	t := &table{
		Title: sectionOperations,
		columns: slices.Concat(
			textColumns("variant", "op"),
			numberColumns("ops/s", "errors"),
			numberColumns(percentiles...),
		),
	}
	if len(mixed) > maxVariants {
		t.Notes = append(t.Notes,
			fmt.Sprintf("Only the variants with the highest p99 are shown; the HTML report has all %d.", len(mixed)))
		slices.SortStableFunc(mixed, func(a, b *analysis.VariantSummary) int {
			return cmp.Compare(highestP99(b), highestP99(a))
		})
		mixed = mixed[:maxVariants]
	}

	fewSamples := false
	for _, v := range mixed {
		name := ""
		if len(measured) > 1 {
			name = cmp.Or(r.fullName(v), "baseline")
		}
		for _, op := range v.Variant.OperationTypes() {
			throughput := columnOf(op + "-" + metricThroughput).cell(v)
			row := []string{name, op, throughput.plainText(), formatCount(v.Operations[op].Errors)}
			for _, percentile := range percentiles {
				latency := columnOf(op + "-" + percentile + "-latency-ns").cell(v)
				fewSamples = fewSamples || latency.FewSamples
				row = append(row, latency.plainText())
			}
			t.addRow(row...)
			name = "" // only the first row of a variant names it
		}
	}
	if fewSamples {
		t.Notes = append(t.Notes, fewSamplesNote)
	}
	t.dropColumns(len(t.columns))
	return t
}

// highestP99 returns the highest p99 of a variant's operation types, in nanoseconds.
func highestP99(v *analysis.VariantSummary) float64 {
	highest := 0.0
	for _, metric := range v.Variant.PerOperationMetrics(metricP99) {
		highest = max(highest, v.Metrics[metric].Center)
	}
	return highest
}
