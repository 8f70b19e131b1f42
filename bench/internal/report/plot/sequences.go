package plot

import (
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/sequence"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
)

// SequenceSection shows the recorded messages, and says where to see all of them. It warns of a recording that
// cannot be read.
func SequenceSection(r *report.Report) doc.Section {
	recs := readRecordings(r)
	var blocks []doc.Block
	if len(recs.warnings) > 0 {
		blocks = append(blocks, doc.Note{Severity: doc.Warning, Items: recs.warnings})
	}
	var charts doc.Charts
	for _, diagram := range recs.diagrams(r) {
		charts = append(charts, diagram)
	}
	if len(charts) > 0 {
		files := phrase.Join(" or ", recs.files...)
		hint := "To zoom and search, open " + files + " from the run directory at ui.perfetto.dev."
		blocks = append(blocks, charts, doc.Paragraph{Text: hint, Tone: doc.Soft})
	}
	if len(blocks) == 0 {
		return doc.Section{}
	}
	return doc.Section{ID: "messages", Title: "Messages", Detail: doc.Full, Blocks: blocks}
}

// SequenceDiagrams draws the requests of a run's deciding pair side by side, then any transfer of a snapshot, and
// any append that exceeded the size limit. It reads the recordings, and returns nil if none is readable.
func SequenceDiagrams(r *report.Report) []*chart.Sequence { return readRecordings(r).diagrams(r) }

// recordings are those of the variants that a report draws.
type recordings struct {
	sides      []sequence.Variant       // the readable ones
	variants   []*answer.VariantSummary // of sides
	files      []string                 // of sides
	conditions string                   // the settings that sides share
	warnings   []string                 // about the others
}

func readRecordings(r *report.Report) *recordings {
	variants := sequenceVariants(r)
	recs := &recordings{}
	for i, v := range variants {
		rec, err := r.Recording(v.Variant.ID)
		if err != nil {
			recs.warnings = append(recs.warnings, "A diagram is missing, because "+err.Error()+".")
		}
		if rec == nil {
			continue
		}
		other := variants[len(variants)-1-i]
		side := sequence.Variant{Name: distinguishingSettings(r, v, other), Settings: v.Variant.Config, Recording: rec}
		side.Stages = measuredStages(v)
		if v != other {
			side.Result = phrase.Join(", ", primaryResult(r, v), distinguishingBatchSize(r, v, other))
		}
		recs.sides = append(recs.sides, side)
		recs.variants = append(recs.variants, v)
		recs.files = append(recs.files, r.RecordedTrial(v.Variant.ID).Recording)
	}
	if len(recs.sides) > 0 {
		recs.conditions = r.SharedLabel(variants...)
	}
	if len(recs.sides) == 1 {
		recs.conditions = phrase.Join(", ", recs.conditions, recs.sides[0].Name)
	}
	return recs
}

// measuredStages returns the value for [sequence.Variant.Stages].
func measuredStages(v *answer.VariantSummary) map[stage.Path][]*stage.Breakdown {
	measured := map[stage.Path][]*stage.Breakdown{}
	for _, path := range stage.Paths {
		for _, subset := range stage.Subsets {
			if b := v.Breakdown(path.Stages(), subset); b != nil && !b.ServerOnly {
				measured[path] = append(measured[path], b)
			}
		}
	}
	return measured
}

func (recs *recordings) diagrams(r *report.Report) []*chart.Sequence {
	diagrams := sequence.Diagrams(recs.sides...)
	for _, d := range diagrams {
		d.Title = phrase.Join(", with ", d.Title, recs.conditions)
		if simulation := results.SimulationOf(r.Run); simulation.IsTotal() { // see Figures
			d.Title += " (" + simulation.Label() + ")"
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
