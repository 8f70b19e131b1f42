package tables

import (
	"cmp"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

func (c *column) format(value float64) string { return phrase.Value(&c.Metric, value) }

// Cell is the formatted value of one variant in one column.
type Cell doc.Cell

// PlainText returns the cell for a table without styles.
func (c Cell) PlainText() string { return cmp.Or(c.Text, doc.Missing) }

// MetricCell formats a variant's value of the metric with the given key, as the table of variants does.
func MetricCell(v *answer.VariantSummary, metric string) Cell { return columnOf(metric).cell(v) }

// cell formats a variant's value for the column.
func (c *column) cell(v *answer.VariantSummary) Cell {
	if c.describe != nil {
		return c.describe(v)
	}
	var out Cell
	if e, ok := v.Stated(c.Key); ok {
		out.Text = phrase.Estimate(&c.Metric, e)
		if !c.HideInterval {
			out.Range = phrase.Range(e, c.format)
		}
	}
	if c.Key == results.MetricCatchUp && v.NotBehind {
		out.Text = "not behind"
	}
	if strings.HasSuffix(c.Key, results.MetricDowntime) && v.NoDowntime && out.Text != "" {
		out = Cell{Text: "none (" + out.Text + ")"} // a comparison refers to the longest wait
	}
	if c.Key == results.MetricFailedOps {
		if v.Errors > 0 {
			out.Tone = doc.Bad
		}
		if out.Range != "" {
			out.Range += " per repetition"
		}
	}
	return out
}

// VerdictTones has the tone of each verdict that a report colors.
var VerdictTones = map[stats.Verdict]doc.Tone{stats.Better: doc.Better, stats.Worse: doc.Worse}

// deltaCell shows the comparison of a variant's row, or says that it is the baseline of others.
func deltaCell(r *report.Report, v *answer.VariantSummary) Cell {
	id := v.Variant.ID
	switch result := r.ResultOf(id); {
	case v.Failed:
		return Cell{}
	case id == result.Baseline && result.Measured > 1:
		return Cell{Text: "baseline"}
	}
	return changeCell(r.ComparisonOf(id).OrBestCase())
}

// changeCell shows a change by its size if it is significant or has no interval, and otherwise by its
// verdict. c may be nil.
func changeCell(c *answer.Comparison) Cell {
	if c == nil || c.Verdict == "" {
		return Cell{}
	}
	text := string(c.Verdict)
	switch {
	case c.Significant():
		text = phrase.Join(" ", phrase.Delta(c.Ratio), phrase.Bound(c))
	case c.Ratio.N > 0 && !c.Ratio.HasInterval():
		text = phrase.Tentative(c.Ratio)
	}
	return Cell{Text: text, Range: phrase.DeltaBounds(c.Ratio), Tone: VerdictTones[c.Verdict]}
}
