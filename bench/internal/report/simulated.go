package report

import (
	"maps"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// SimulationBanner precedes the numbers on a page. It is empty unless one of the runs has simulated variants.
func SimulationBanner(reports ...*Report) doc.Note {
	label := simulationOf(reports).Label()
	if label == "" {
		return doc.Note{}
	}
	return doc.Note{Severity: doc.Info, Text: "This run is " + label + "."}
}

func simulationOf(reports []*Report) *results.Simulation {
	var runs []*results.Run
	for _, r := range reports {
		runs = append(runs, r.Run)
	}
	return results.SimulationOf(runs...)
}

// ceilingSection puts each variant that ran in real time beside its simulation, if the run has one. It has no
// verdicts, because the two are not alternatives.
func ceilingSection(r *Report) doc.Section {
	t := doc.Table{Columns: append(doc.TextColumns("variant"), doc.NumberColumns("measured", "simulated", "gap")...)}
	for _, result := range r.Answer.Results {
		for _, id := range result.Variants() {
			v := r.Variant(id)
			for _, twin := range r.simulatedTwins(v) {
				measured := v.Metrics[result.Metric]
				simulated := twin.Metrics[result.Metric]
				gap := doc.Missing
				if analysis.IsExact(result.Metric, measured) && analysis.IsExact(result.Metric, simulated) {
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
func (r *Report) simulatedTwins(v *analysis.VariantSummary) []*analysis.VariantSummary {
	if v.Variant.IsSimulated() || !v.Worked() {
		return nil
	}
	return slices.DeleteFunc(WorkingVariants(r), func(twin *analysis.VariantSummary) bool {
		differs := func(axis string) bool {
			isShared := axis != param.Topology.Name && setting.NameOf(axis) != param.Cores.Name
			return isShared && twin.Variant.ValueOf(axis) != v.Variant.ValueOf(axis)
		}
		return !twin.Variant.IsSimulated() || slices.ContainsFunc(r.Run.Experiment.Axes, differs)
	})
}
