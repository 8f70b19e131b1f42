package tables

import (
	"cmp"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

func (c *column) format(value float64) string { return phrase.Value(&c.Metric, value) }

// Cell is the formatted value of one variant in one column.
type Cell struct {
	Text  string // empty if there is no value
	Range string
	Tone  doc.Tone
}

// PlainText returns the cell for a table without styles.
func (c Cell) PlainText() string { return cmp.Or(c.Text, doc.Missing) }

// MetricCell formats a variant's value of the metric with the given key, as the table of variants does.
func MetricCell(v *answer.VariantSummary, metric string) Cell { return columnOf(metric).cell(v) }

// cell formats a variant's value for the column.
func (c *column) cell(v *answer.VariantSummary) Cell {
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
