package report

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// Report is a run together with its analysis. Rendering does not modify it, so several goroutines
// may render one Report concurrently.
type Report struct {
	// Dir is the run directory. It is empty for a run that exists only in memory.
	Dir string
	// Run is the recorded run.
	Run *results.Run
	// Summary has the metrics and the warnings of Run.
	Summary answer.Summary
	// Answer says how its variants compare, and what follows from that.
	Answer answer.Answer
	// Findings is how the run's study words both.
	Findings Findings
	// Progress holds name-value pairs that describe a run in progress. It is nil for other runs.
	Progress [][2]string
}

// Variant returns the summary of the variant with the given ID, or an empty one if there is none.
func (r *Report) Variant(id string) *answer.VariantSummary { return r.Summary.Variant(id) }

// ResultOf returns the result that has the variant with the given ID, or an empty one if there is none.
func (r *Report) ResultOf(id string) *answer.Result { return r.Answer.ResultOf(id) }

// ComparisonOf returns the comparison of a variant with its baseline, or that of an A/A control with its
// original. It returns an empty one if there is none.
func (r *Report) ComparisonOf(id string) *answer.Comparison {
	if i := slices.IndexFunc(r.Summary.Controls, func(c answer.Comparison) bool { return c.Variant == id }); i >= 0 {
		return &r.Summary.Controls[i]
	}
	return cmp.Or(r.Answer.Row(id).Comparison, &answer.Comparison{})
}

// PrimaryValue formats a variant's value for the metric of a result, such as "12.3k ops/s".
func (r *Report) PrimaryValue(result *answer.Result, id string) string {
	return phrase.Metric(result.Metric, r.Variant(id).Metrics[result.Metric])
}

// MaxDetailedResults is the number of results that the brief report states one by one.
const MaxDetailedResults = 5
