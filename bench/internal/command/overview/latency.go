package overview

import (
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/tables"
)

// deploymentVariant returns the first variant of the experiment throughput, which resembles a deployment,
// or nil if it did not work. Its latency is the one to explain, because under a load that saturates the
// CPU, requests mostly wait outside Raft.
func deploymentVariant(r *report.Report) *answer.VariantSummary {
	if v := r.Variant(r.Run.MeasuredVariants()[0].ID); v.Worked() {
		return v
	}
	return nil
}

// latencySections has the histogram and the stages of the deploymentVariant for the brief form.
func latencySections(r *report.Report) []doc.Section {
	v := deploymentVariant(r)
	if v == nil {
		return nil
	}
	histogram := tables.Histogram(v)
	if len(histogram.Rows) > 0 {
		histogram.Title = describeRow(v) + ": " + histogram.Title
	}
	return []doc.Section{
		{ID: "histogram", Title: "Latency histogram", Detail: doc.Brief, Blocks: []doc.Block{histogram}},
		{ID: "stages", Title: "Stages", Subtitle: describeStages(v), Detail: doc.Brief, Blocks: tables.Stages(v)},
	}
}

// latencyColumns puts the same side by side for the page.
func latencyColumns(r *report.Report) doc.Columns {
	v := deploymentVariant(r)
	if v == nil {
		return doc.Columns{}
	}
	histogram := plot.Histogram(r, v)
	if histogram != nil {
		histogram.Title = "Latency: " + describeRow(v)
	}
	return doc.Columns{Wide: true, Blocks: []doc.Block{
		plot.Figures(r.Run, []*chart.Chart{histogram}),
		doc.Section{ID: "stages", Title: "Stages", Subtitle: describeStages(v), Blocks: tables.Stages(v)},
	}}
}

func describeStages(v *answer.VariantSummary) string { return describeRow(v) + ": mean latency" }
