package tables

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// adviceKey is the key of the column with the judgment of each variant.
const adviceKey = "advice"

// AdviceHeading is the heading above the texts of [AdviceCell].
const AdviceHeading = "advice"

func adviceColumn(r *report.Report) column {
	return column{
		Metric:   results.Metric{Key: adviceKey, Name: AdviceHeading, Title: "whether to use the variant under this load"},
		describe: func(v *answer.VariantSummary) Cell { return AdviceCell(r, v) },
	}
}

// AdviceCell says what to do about a variant, and why if the change in the primary metric does not show that:
// "avoid (p99 2.0x)". It is empty unless the result has a variant to use or to avoid, because the conclusion
// then says the same of all.
func AdviceCell(r *report.Report, v *answer.VariantSummary) Cell {
	result := r.ResultOf(v.Variant.ID)
	isDecided := func(row answer.Row) bool { return row.Advice == answer.Use || row.Advice == answer.Avoid }
	if !slices.ContainsFunc(result.Rows, isDecided) {
		return Cell{}
	}
	switch row := result.Row(v.Variant.ID); {
	case row.Advice == answer.Use:
		return Cell{Text: "use", Tone: doc.Better}
	case row.Advice == answer.Avoid:
		return Cell{Text: phrase.Aside("avoid", lossBeyondTable(r, result, row, row.Defeat)), Tone: doc.Worse}
	case row.Advice == answer.Failed:
		return FailureCell(row)
	case row.Reason == answer.ReasonTradeOff:
		return Cell{Text: phrase.Aside("trade-off", lossBeyondTable(r, result, row, row.Loss))}
	case row.Reason == answer.ReasonUnexercised:
		return Cell{Text: "not exercised"}
	case row.Reason == answer.ReasonNotASetting:
		return Cell{}
	}
	return Cell{Text: "undecided"}
}

// FailureCell returns the word for a row whose advice is [answer.Failed].
func FailureCell(row *answer.Row) Cell {
	switch {
	case row.Problem.Kind == answer.ProblemNotDurable:
		return Cell{Text: answer.StatusNotDurable, Tone: doc.Bad}
	case row.Problem.OutOfClients:
		return Cell{Text: answer.StatusOutOfClients, Tone: doc.Bad}
	case row.Problem.Kind == answer.ProblemOverloaded:
		return Cell{Text: answer.StatusOverloaded, Tone: doc.Bad}
	}
	return Cell{Text: "fails", Tone: doc.Bad}
}

// lossBeyondTable formats the loss of a row's variant, which may be nil. It returns "" if the column of changes
// has the loss: if it is in the primary metric, and either of its sides differs significantly from the baseline.
func lossBeyondTable(r *report.Report, result *answer.Result, row *answer.Row, loss *answer.Comparison) string {
	if loss == nil {
		return ""
	}
	if loss.Baseline == row.Variant {
		loss = new(loss.Inverse(""))
	}
	differs := func(id string) bool { return r.ComparisonOf(id).OrBestCase().Significant() }
	switch {
	case loss.Metric != result.Metric:
		return results.MetricByKey(loss.Metric).Name + " " + phrase.Delta(loss.Ratio)
	case !differs(loss.Variant) && !differs(loss.Baseline):
		return phrase.Delta(loss.Ratio) + " vs " + r.Variant(loss.Baseline).Key.Values()
	}
	return ""
}
