package report

import (
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results/param"
)

// Table is the content of a table of variants. Package findings fills it, and package tables formats it.
type Table struct {
	Title string
	// Metric is the key of the metric by which the rows are compared.
	Metric string
	// VerdictHeading is the heading above the verdicts of the rows.
	VerdictHeading string
	Rows           []Row
	Notes          []string
}

// Row is a row of a [Table].
type Row struct {
	// Variant is the ID of the variant. It is empty for a row that has only a Change.
	Variant string
	// Group is the subheading that the row shares with its neighbors, or "".
	Group string
	// Key has the settings that name the row.
	Key param.Key
	// Change compares it with its baseline. It is nil for a baseline, and if there is none.
	Change     *answer.Comparison
	IsBaseline bool
	// MaxLoss is the largest loss that a regression gate has not ruled out, or "".
	MaxLoss string
	// Verdict says what to make of the variant, and has the figures of the conclusion that Change lacks.
	Verdict string
	Tone    doc.Tone
	// Priority says whether the brief report shows the row: an essential one always, a useful one if there
	// is room, and no other.
	Priority doc.Priority
}
