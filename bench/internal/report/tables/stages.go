package tables

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
)

// Stages returns a table for the variant's writes and one for its gets, as far as their stages
// are known. It has a column for all requests and, if there are enough, one for the slowest 1%. A note
// follows if the code of hosted nodes has stalled.
func Stages(v *answer.VariantSummary) []doc.Block {
	var tables []doc.Block
	for _, path := range stage.Paths {
		stages := path.Stages()
		var columns []StageColumn
		for _, subset := range stage.Subsets {
			if b := v.Breakdown(stages, subset); b != nil {
				columns = append(columns, StageColumn{Heading: SubsetHeading(path, subset), Breakdown: b})
			}
		}
		if len(columns) > 0 {
			tables = append(tables, StageTable(stages, columns))
		}
	}
	if stall := v.Metrics[answer.LeaderHistogram(results.HistogramCodeStalls).MeanKey()].Center; stall > 0 {
		tables = append(tables, stallNote(&v.Variant, stall))
	}
	return tables
}

// stallNote points to the code of hosted nodes, which has stalled for a mean time in nanoseconds. The stages
// alone would hide a rare stall.
func stallNote(v *results.Variant, ns float64) doc.Note {
	text := fmt.Sprintf("At times, no put completed for about %s longer than the links and fsyncs explain. "+
		"Look for a lock, a timer or slow work in the nodes' code, such as its state machine", humanize.Latency(ns))
	if !v.IsSimulated() {
		text += ", unless the machine was busy"
	}
	return doc.Note{Severity: doc.Warning, Text: text + "."}
}

// SubsetHeading names a subset of the requests on a path above a column.
func SubsetHeading(path stage.Path, subset stage.Subset) string {
	if subset != stage.AllRequests {
		return phrase.Join(" of ", "slowest 1%", subset.Size())
	}
	return fmt.Sprintf("all %ss", path)
}

// StageColumn is a column of a [StageTable].
type StageColumn struct {
	Heading string
	*stage.Breakdown
}

// StageTable has a row for each of a path's stages that takes any time in some column, and one for the
// total. Neither list may be empty.
func StageTable(stages []stage.Stage, columns []StageColumn) doc.Table {
	t := doc.Table{Columns: doc.TextColumns(fmt.Sprintf("Where a %s's time goes", stages[0].Path()))}
	for _, c := range columns {
		t.Columns = append(t.Columns, doc.NumberColumns(c.Heading)...)
	}
	addRow := func(name string, ns func(StageColumn) float64) {
		row := []string{name}
		for _, c := range columns {
			row = append(row, formatStageTime(ns(c), c.TotalNs))
		}
		t.AddRow(row...)
	}
	for _, stage := range stages {
		if slices.ContainsFunc(columns, func(c StageColumn) bool { return c.Of(stage) > 0 }) {
			addRow(phrase.StageName(stage), func(c StageColumn) float64 { return c.Of(stage) })
		}
	}
	total := "total"
	if slices.ContainsFunc(columns, func(c StageColumn) bool { return c.ServerOnly }) {
		total = "total in Raft"
	}
	addRow(total, func(c StageColumn) float64 { return c.TotalNs })
	return t
}

// formatStageTime formats a part of a total in milliseconds, so that all parts line up. A stage that
// does not occur has no value, and one that does is never rounded to zero.
func formatStageTime(ns, totalNs float64) string {
	decimals, resolutionNs := 2, 1e4
	if totalNs < 1e6 {
		decimals, resolutionNs = 3, 1e3
	}
	switch {
	case ns == 0:
		return doc.Missing
	case ns < resolutionNs/2:
		return fmt.Sprintf("< %.*f ms", decimals, resolutionNs/1e6)
	}
	return fmt.Sprintf("%.*f ms", decimals, ns/1e6)
}

// stageColumns returns a column for each subset of the requests in every stage that takes any time.
func stageColumns(r *report.Report) []column {
	var columns []column
	for _, path := range stage.Paths {
		for _, s := range path.Stages() {
			for _, subset := range stage.Subsets {
				m := results.Metric{Key: s.Key(subset), Name: phrase.StageName(s), Title: phrase.StageDescription(s)}
				m.Unit = results.UnitNanoseconds
				takesTime := func(v answer.VariantSummary) bool { return v.Metrics[m.Key].Center > 0 }
				if slices.ContainsFunc(r.Summary.Variants, takesTime) {
					columns = append(columns, column{Metric: m, section: phrase.StagesTitle(path, subset)})
				}
			}
		}
	}
	return columns
}
