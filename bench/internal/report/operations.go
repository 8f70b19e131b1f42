package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// operationsTable has a line for each operation type of each variant with a mixed load; nil if there is none. With more
// than maxVariants such variants, it lists those with the slowest operation type.
func (d *Report) operationsTable(maxVariants int) *table {
	var mixed []*analysis.VariantSummary
	for _, v := range d.Run.MeasuredVariants() {
		if summary := d.variant(v.ID); len(summary.Operations) > 0 && !summary.Failed {
			mixed = append(mixed, summary)
		}
	}
	if len(mixed) == 0 {
		return nil
	}
	heading := []string{"variant", "op", "ops/s", "errors", "p50", "p99", "max"}
	t := &table{Title: byOperation, left: 2, Lines: [][]string{heading}}
	if len(mixed) > maxVariants {
		t.Note = fmt.Sprintf("These have the highest p99. The HTML report has all %d variants.", len(mixed))
		slices.SortStableFunc(mixed, func(a, b *analysis.VariantSummary) int {
			return cmp.Compare(slowestP99(b), slowestP99(a))
		})
		mixed = mixed[:maxVariants]
	}
	thin := false
	for _, v := range mixed {
		name := ""
		if len(d.Run.MeasuredVariants()) > 1 {
			name = cmp.Or(d.name(v), "baseline")
		}
		for _, op := range results.OperationTypes {
			throughput := d.cell(columnOf(op+"-ops/s"), v).Text
			line := []string{name, op, cmp.Or(throughput, absent), count(float64(v.Operations[op].Errors))}
			for _, percentile := range []string{"p50", "p99", "max"} {
				x := d.cell(columnOf(op+"-"+percentile+"-latency-ns"), v)
				if x.Thin {
					x.Text += thinMark
					thin = true
				}
				line = append(line, cmp.Or(x.Text, absent))
			}
			t.Lines = append(t.Lines, line)
			name = ""
		}
	}
	if thin {
		t.Note = strings.TrimSpace(t.Note + " " + thinNote)
	}
	t.tidy(len(heading))
	return t
}

// slowestP99 returns the highest p99 of a variant's operation types, in nanoseconds.
func slowestP99(v *analysis.VariantSummary) float64 {
	slowest := 0.0
	for _, metric := range results.PerOperationMetrics("p99-latency-ns") {
		slowest = max(slowest, v.Metrics[metric].Center)
	}
	return slowest
}
