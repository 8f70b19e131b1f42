package rank

import (
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// rankingTable has a row for each setting with a significant effect. Its notes list the others.
func rankingTable(r *report.Report, result *analysis.Result) doc.Table {
	t := doc.Table{
		Title: phrase.Join("; ", r.FormatConditions(result.Conditions), describeBaseline(r, result)),
		Columns: slices.Concat(
			doc.TextColumns("setting", "baseline"),
			doc.NumberColumns(results.MetricByKey(result.Metric).Quantity, phrase.CILabel),
			doc.TextColumns("in your own service"),
		),
	}
	var warnings, equivalent, inconclusive, tooFew []string
	var equivalentRatios []stats.Estimate
	for i := range result.Comparisons {
		c := &result.Comparisons[i]
		before, counterpart := DescribeChange(r, c)
		switch {
		case c.Fails():
			t.AddRow(c.Name, before, "failed", "", "")
		case c.Warning != nil:
			t.AddRow(c.Name, before, "inconclusive", "", "")
			warnings = append(warnings, c.Name+" is inconclusive: "+c.Warning.String()+".")
		case c.Ratio.Significant():
			t.AddRow(c.Name, before, phrase.Delta(c.Ratio), phrase.DeltaBounds(c.Ratio), counterpart)
		case c.Ratio.Equivalent():
			equivalentRatios = append(equivalentRatios, c.Ratio)
			equivalent = append(equivalent, c.Name+" "+phrase.DeltaBounds(c.Ratio))
		case c.Ratio.HasInterval():
			inconclusive = append(inconclusive, c.Name+" "+phrase.DeltaBounds(c.Ratio))
		default:
			tooFew = append(tooFew, c.Name)
		}
	}
	if c := result.Combined; c != nil && c.Ratio.N > 0 {
		t.AddRow("all improvements combined", "", phrase.Delta(c.Ratio), phrase.DeltaBounds(c.Ratio), "")
	}
	t.Fit(len(t.Columns))

	t.Notes = warnings
	addList := func(label string, settings []string) {
		if len(settings) > 0 {
			t.Notes = append(t.Notes, label+": "+strings.Join(settings, ", "))
		}
	}
	verdict := phrase.Equivalence(equivalentRatios...)
	addList(phrase.Capitalize(verdict), equivalent)
	addList("Inconclusive", inconclusive)
	addList("Too few repetitions", tooFew)
	return t
}
