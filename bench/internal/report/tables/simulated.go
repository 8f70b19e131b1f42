package tables

import (
	"maps"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// CeilingSection puts each variant that ran in real time beside its simulation, if the run has one. It has no
// verdicts, because the two are not alternatives.
func CeilingSection(r *report.Report) doc.Section {
	t := doc.Table{Columns: append(doc.TextColumns("variant"), doc.NumberColumns("measured", "simulated", "gap")...)}
	for _, result := range r.Answer.Results {
		for _, id := range result.Variants() {
			v := r.Variant(id)
			for _, twin := range simulatedTwins(r, v) {
				measured := v.Metrics[result.Metric]
				simulated := twin.Metrics[result.Metric]
				gap := doc.Missing
				if answer.IsExact(result.Metric, measured) && answer.IsExact(result.Metric, simulated) {
					gap = humanize.Delta(measured.Center / simulated.Center)
				}
				params := map[string]string{}
				maps.Copy(params, twin.Variant.Params)
				maps.Copy(params, v.Variant.Params)
				t.AddRow(param.Select(params, r.VaryingAxes()...).Flags(),
					phrase.Metric(result.Metric, measured), phrase.Metric(result.Metric, simulated), gap)
			}
		}
	}
	return doc.Section{ID: "ceiling", Title: "Measured and simulated", Blocks: []doc.Block{t}}
}

// simulatedTwins returns the simulated variants that have the settings of one in real time, with any number
// of cores. Both must have worked.
func simulatedTwins(r *report.Report, v *answer.VariantSummary) []*answer.VariantSummary {
	if v.Variant.IsSimulated() || !v.Worked() {
		return nil
	}
	return xslices.Filter(report.WorkingVariants(r), func(twin *answer.VariantSummary) bool {
		agrees := func(axis string) bool {
			mayDiffer := axis == param.Topology.Name || setting.NameOf(axis) == param.Cores.Name
			return mayDiffer || twin.Variant.ValueOf(axis) == v.Variant.ValueOf(axis)
		}
		return twin.Variant.IsSimulated() && xslices.All(r.Run.Experiment.Axes, agrees)
	})
}
