package plot

import (
	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/sequence"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/xslices"
)

// SequenceSection shows the recorded messages, and says where to see all of them.
func SequenceSection(r *report.Report) doc.Section {
	var charts doc.Charts
	for _, diagram := range SequenceDiagrams(r) {
		charts = append(charts, diagram)
	}
	if len(charts) == 0 {
		return doc.Section{}
	}
	var files []string
	for _, v := range sequenceVariants(r) {
		files = append(files, r.RecordedTrial(v.Variant.ID).Recording)
	}
	hint := doc.Paragraph{
		Text: "To zoom and search, open " + phrase.Join(" or ", files...) + " from the run directory at ui.perfetto.dev.",
		Tone: doc.Soft,
	}
	return doc.Section{ID: "messages", Title: "Messages", Detail: doc.Full, Blocks: []doc.Block{charts, hint}}
}

// SequenceDiagrams draws the requests of a run's deciding pair side by side, and then any transfer of a
// snapshot. It reads the recordings, and returns nil if there are none.
func SequenceDiagrams(r *report.Report) []*chart.Sequence {
	variants := sequenceVariants(r)
	var sides []sequence.Variant
	for i, v := range variants {
		if rec := r.Recording(v.Variant.ID); rec != nil {
			other := variants[len(variants)-1-i]
			sides = append(sides, sequence.Variant{
				Name:      distinguishingSettings(r, v, other),
				Result:    phrase.Join(", ", primaryResult(r, v), distinguishingBatchSize(r, v, other)),
				Recording: rec,
			})
		}
	}
	var requests *chart.Sequence
	switch len(sides) {
	case 0:
		return nil
	case 1:
		requests = sequence.Single(sides[0].Recording)
	default:
		requests = sequence.Pair(sides[0], sides[1])
	}
	conditions := r.SharedLabel(variants...)
	if len(sides) == 1 {
		conditions = phrase.Join(", ", conditions, sides[0].Name)
	}
	var diagrams []*chart.Sequence
	for _, d := range []*chart.Sequence{requests, sequence.Snapshots(sides...)} {
		if d != nil {
			d.Title = phrase.Join(", with ", d.Title, conditions)
			if simulation := results.SimulationOf(r.Run); simulation.IsTotal() { // see Figures
				d.Caption = phrase.Join(" ", d.Caption, "("+simulation.Label()+")")
			}
			diagrams = append(diagrams, d)
		}
	}
	return diagrams
}

// sequenceVariants returns the [answer.Answer.Subjects] among the variants that were recorded.
func sequenceVariants(r *report.Report) []*answer.VariantSummary {
	var variants []*answer.VariantSummary
	for _, id := range r.Answer.Subjects(func(id string) bool { return r.RecordedTrial(id) != nil }) {
		variants = append(variants, r.Variant(id))
	}
	return variants
}

// distinguishingSettings names the settings of v that differ from those of other, even if they are defaults.
func distinguishingSettings(r *report.Report, v, other *answer.VariantSummary) string {
	axes := xslices.Filter(r.VaryingAxes(), func(axis string) bool {
		return v.Variant.Params[axis] != other.Variant.Params[axis]
	})
	label := v.Variant.Key(axes...).Label()
	if label == "" { // only the other variant has chosen a value
		return param.Select(v.Variant.Config, axes...).Label()
	}
	return label
}

// distinguishingBatchSize states the writes per append of v if they differ from those of other by a factor of
// two or more. The arrows don't show that, because many small appends that leave together look like a large one.
func distinguishingBatchSize(r *report.Report, v, other *answer.VariantSummary) string {
	a, b := r.RecordedTrial(v.Variant.ID).Appends, r.RecordedTrial(other.Variant.ID).Appends
	if a.Writes == 0 || b.Writes == 0 {
		return ""
	}
	if ratio := a.MeanWrites() / b.MeanWrites(); max(ratio, 1/ratio) < 2 {
		return ""
	}
	return report.WritesPerAppend(a)
}

// primaryResult states the value by which a variant is judged, such as "throughput: 12.3k ops/s".
func primaryResult(r *report.Report, v *answer.VariantSummary) string {
	if !v.Worked() {
		return "no valid result"
	}
	metric := results.MetricByKey(r.ResultOf(v.Variant.ID).DecidingMetric())
	return metric.Quantity + ": " + phrase.WithUnit(metric, v.Metrics[metric.Key])
}
