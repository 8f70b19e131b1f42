package report

import (
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// CPUCaveat ends every verdict on simulated variants. If some are equivalent, it says how to choose.
func CPUCaveat(areEquivalent bool) string {
	if areEquivalent {
		return "This leaves out CPU time, so confirm your choice with topology=processes."
	}
	return "This leaves out CPU time."
}

// Caveat returns the [CPUCaveat] of a result, or "" if it was measured in real time or has no values.
func (r *Report) Caveat(result *analysis.Result) string {
	if result.Kind == analysis.NoData || !r.Variant(result.Variants[0]).Variant.IsSimulated() {
		return ""
	}
	isEquivalent := func(c analysis.Comparison) bool { return c.Ratio.Equivalent() }
	seemsFree := result.Kind == analysis.TradeOff && slices.ContainsFunc(result.Comparisons, isEquivalent)
	return CPUCaveat(len(result.Advice.Good) > 1 || seemsFree)
}

// SimulationCPU states how much computing some variants got for free. Its value is empty unless one of them
// is simulated.
func SimulationCPU(variants ...*analysis.VariantSummary) doc.Property {
	var seconds []float64
	for _, v := range variants {
		if v.CPUPerSimulatedS > 0 {
			seconds = append(seconds, v.CPUPerSimulatedS)
		}
	}
	if seconds == nil {
		return doc.Property{}
	}
	return doc.Property{
		Name:  "CPU time",
		Value: formatSpan(seconds, humanize.Seconds) + " per simulated second, for all nodes and clients together",
	}
}

// SimulationBanner precedes the numbers on a page. It is empty unless one of the runs has simulated variants.
func SimulationBanner(reports ...*Report) doc.Note {
	note := simulationNote(reports)
	if note == "" {
		return doc.Note{}
	}
	label := "This run is " + note + "."
	if note != results.SimulatedLabel {
		label = "Some variants have " + note + "."
	}
	var variants []*analysis.VariantSummary
	for _, r := range reports {
		variants = append(variants, WorkingVariants(r)...)
	}
	cpu := SimulationCPU(variants...)
	if cpu.Value == "" {
		return doc.Note{Severity: doc.Info, Text: label}
	}
	return doc.Note{Severity: doc.Info, Label: label, Text: "The CPU time that this leaves out was " + cpu.Value + "."}
}

func simulationNote(reports []*Report) string {
	var runs []*results.Run
	for _, r := range reports {
		runs = append(runs, r.Run)
	}
	return results.SimulationNote(runs...)
}

// ceilingSection puts each variant that ran in real time beside its simulation, if the run has one. It has no
// verdicts, because the two are not alternatives.
func ceilingSection(r *Report) doc.Section {
	t := doc.Table{Columns: append(doc.TextColumns("variant"), doc.NumberColumns("measured", "simulated", "gap")...)}
	for _, result := range r.Summary.Results {
		for _, id := range result.Variants {
			v := r.Variant(id)
			twin := r.simulationOf(v)
			if twin == nil || !v.Worked() {
				continue
			}
			measured := v.Metrics[result.Metric]
			simulated := twin.Metrics[result.Metric]
			gap := doc.Missing
			if analysis.IsExact(result.Metric, measured) && analysis.IsExact(result.Metric, simulated) {
				gap = humanize.Delta(measured.Center / simulated.Center)
			}
			t.AddRow(phrase.Settings(v.Variant.Params, r.VaryingAxes()),
				phrase.Metric(result.Metric, measured), phrase.Metric(result.Metric, simulated), gap)
		}
	}
	return doc.Section{ID: "ceiling", Title: "Measured and simulated", Blocks: []doc.Block{t}}
}

// simulationOf returns the working simulated variant that has the settings of one in real time, or nil.
func (r *Report) simulationOf(v *analysis.VariantSummary) *analysis.VariantSummary {
	if v.Variant.IsSimulated() {
		return nil
	}
	for _, twin := range WorkingVariants(r) {
		differs := func(axis string) bool {
			return axis != "topology" && twin.Variant.Setting(axis) != v.Variant.Setting(axis)
		}
		if twin.Variant.IsSimulated() && !slices.ContainsFunc(r.Run.Experiment.Axes, differs) {
			return twin
		}
	}
	return nil
}
