package overview

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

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
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
)

// section puts some blocks below the question of the part with an index of the plan.
func (o *Overview) section(i int, r *report.Report, blocks ...doc.Block) doc.Section {
	hardware := xslices.Filter(report.FixedSettings(r), func(f param.Field) bool {
		return slices.Contains(param.Hardware, f.Name)
	})
	return doc.Section{
		ID:       o.Plan[i].Dir,
		Title:    fmt.Sprintf("%d. %s", i+1, r.Run.Experiment.Question),
		Subtitle: phrase.Join(", ", hardware.Sentence(), results.SimulationOf(r.Run).Note()),
		Blocks:   blocks,
	}
}

// inTerminal presents a run by its conclusions, each as one paragraph and its exceptions, and a small table.
func inTerminal(r *report.Report) []doc.Block {
	var conclusions doc.Conclusions
	for _, c := range r.Conclusions() {
		exceptions := c.Exceptions
		c.Exceptions = nil
		conclusions = append(conclusions, doc.Conclusion{Text: c.String(), Exceptions: exceptions})
	}
	blocks := []doc.Block{conclusions, smallTable(r)}
	if v := leadVariant(r); v != nil {
		histogram := tables.Histogram(v)
		if len(histogram.Rows) > 0 {
			histogram.Title = ""
			histogram.Columns[0].Heading = phrase.Join(" with ", "latency", r.TitleOf(v))
		}
		blocks = append(blocks, histogram)
	}
	return append(blocks, partChecks(r))
}

// inMarkdown presents a run by its conclusions, its charts and its whole tables. The names of the charts have a prefix.
func inMarkdown(r *report.Report, prefix string) []doc.Block {
	blocks := slices.Concat([]doc.Block{doc.Conclusions(r.Conclusions()), plot.Images(r, prefix)}, details(r))
	if v := leadVariant(r); v != nil {
		blocks = append(blocks, tables.Histogram(v))
	}
	return append(blocks, partChecks(r))
}

// onPage presents a run by its conclusions beside their charts. The details are shown on demand.
func onPage(r *report.Report) []doc.Block {
	const subject = "This part's own report"
	link := doc.Paragraph{
		Text:     subject + " has more charts and the details of every variant.",
		Tone:     doc.Soft,
		Link:     filepath.Base(r.Dir) + "/" + page.HTMLFile,
		LinkText: subject,
	}
	conclusions := doc.InFull(doc.Conclusions(r.Conclusions()), link)
	blocks := []doc.Block{
		doc.Columns{Wide: true, Blocks: []doc.Block{conclusions, plot.Figures(r.Run, barCharts(r))}},
		doc.Fold{Title: "Conditions and all columns", Blocks: details(r)},
	}
	if results.SimulationOf(r.Run).IsTotal() { // a link or a disk limits it, which its messages show
		var diagrams doc.Charts
		for _, diagram := range plot.SequenceDiagrams(r) {
			diagrams = append(diagrams, diagram)
		}
		blocks = append(blocks, doc.Fold{Title: "The messages of one write", Blocks: []doc.Block{diagrams}})
	}
	return blocks
}

// details returns the conditions and the tables of a run's own report.
func details(r *report.Report) []doc.Block {
	conditions := doc.Paragraph{Text: strings.Join(r.Conditions().Lines(), " · "), Tone: doc.Soft}
	return append([]doc.Block{conditions}, doc.Blocks(tables.Variants(r))...)
}

// leadVariant returns the variant whose figures are the result of a descriptive run: the baseline of its first
// comparison. It returns nil for other runs, and if that variant did not work.
func leadVariant(r *report.Report) *answer.VariantSummary {
	result := xslices.Prefer(r.Answer.Results, answer.Result.HasComparisons)
	if v := r.Variant(result.Rows[0].Variant); r.Run.Design.IsDescriptive() && v.Worked() {
		return v
	}
	return nil
}

// leadStats returns the throughput and the latency of a run's [leadVariant], as large numbers.
func leadStats(r *report.Report) (stats doc.Stats) {
	if v := leadVariant(r); v != nil {
		for _, metric := range []string{results.MetricThroughput, results.MetricP50, results.MetricP99} {
			stats = append(stats, findings.MetricStat(r, v, metric))
		}
		stats = page.Vetted(r, stats)
	}
	return stats
}

// latencySection has the histogram and the stages of a run's [leadVariant]. It is empty if there is none.
func latencySection(r *report.Report) doc.Section {
	v := leadVariant(r)
	if v == nil {
		return doc.Section{}
	}
	histogram := plot.Figures(r.Run, []*chart.Chart{plot.Histogram(r, v)})
	return doc.Section{
		ID:     filepath.Base(r.Dir) + "-latency",
		Title:  phrase.Join(" with ", "Latency", r.TitleOf(v)),
		Blocks: []doc.Block{doc.Columns{Wide: true, Blocks: []doc.Block{histogram, doc.Section{Blocks: tables.Stages(v)}}}},
	}
}
