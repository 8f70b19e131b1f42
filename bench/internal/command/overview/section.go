package overview

import (
	"fmt"
	"path/filepath"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
)

// section presents the run of the part with an index of the plan by the conclusions and the tables of its own report.
// The page adds a chart, and a link to that report.
func (o *Overview) section(i int, r *report.Report) doc.Section {
	blocks := page.Essentials(r)
	if v := leadVariant(r); v != nil {
		blocks = append(blocks, latencyBlocks(r, v)...)
	}
	var charts doc.Charts
	if curves, ok := doc.First[doc.Charts](plot.CurveSections(r, false)...); ok {
		charts = curves[:1] // that of the primary metric
	}
	if results.SimulationOf(r.Run).IsTotal() { // a link or a disk limits it, which its messages show
		for _, diagram := range plot.SequenceDiagrams(r) {
			charts = append(charts, diagram)
		}
	}
	const subject = "This part's own report"
	link := doc.Paragraph{
		Text:     subject + " has more charts and the details of every variant.",
		Tone:     doc.Soft,
		Link:     filepath.Base(r.Dir) + "/" + page.HTMLFile,
		LinkText: subject,
	}
	return doc.Section{
		ID:       o.Plan[i].Dir,
		Title:    fmt.Sprintf("%d. %s", i+1, r.Run.Experiment.Question),
		Subtitle: results.SimulationOf(r.Run).Note(),
		Blocks:   append(blocks, doc.InFull(charts, link)),
	}
}

// leadVariant returns the first variant of a descriptive run, whose figures are its result. It returns nil for other
// runs, and if that variant did not work.
func leadVariant(r *report.Report) *answer.VariantSummary {
	if v := r.Variant(r.Run.MeasuredVariants()[0].ID); r.Run.Design.IsDescriptive() && v.Worked() {
		return v
	}
	return nil
}

// latencyBlocks has the histogram and the stages of a variant, and says where the leader's CPU time goes.
func latencyBlocks(r *report.Report, v *answer.VariantSummary) []doc.Block {
	stages := doc.Section{Blocks: tables.Stages(v)}
	histogram := tables.Histogram(v)
	if histogram.Title != "" {
		histogram.Title = phrase.Join(": ", r.TitleOf(v), histogram.Title)
	}
	apart := func(b doc.Block) doc.Section { return doc.Section{Blocks: []doc.Block{b}} }
	return []doc.Block{
		doc.InBrief(apart(histogram), stages, apart(findings.LeaderCPU(r))),
		doc.InFull(doc.Columns{Wide: true, Blocks: []doc.Block{
			plot.Figures(r.Run, []*chart.Chart{plot.Histogram(r, v)}), stages,
		}}),
	}
}

// leadingStats returns the large numbers of the page: the latency of the first [leadVariant], and those of its run.
func leadingStats(o *Overview) doc.Stats {
	for _, r := range o.Reports() {
		if v := leadVariant(r); v != nil {
			latency := doc.Stats{findings.MetricStat(r, v, results.MetricP50), findings.MetricStat(r, v, results.MetricP99)}
			return page.Vetted(r, slices.Concat(latency, r.Findings.Stats[:min(2, len(r.Findings.Stats))]))
		}
	}
	return nil
}
