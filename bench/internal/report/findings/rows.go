package findings

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// tablesOf returns a table for the results of each metric, with a row for each variant. A study may then change them.
func tablesOf(r *report.Report) []report.Table {
	all := r.Answer.Results
	// Subheadings would double the length of a table in which most rows have their own.
	singles := xslices.Filter(all, func(result answer.Result) bool { return len(result.Rows) == 1 })
	isFlat := len(all) > 1 && 2*len(singles) > len(all)

	var tables []report.Table
	for n := range all {
		result := &all[n]
		i := slices.IndexFunc(tables, func(t report.Table) bool { return t.Metric == result.Metric })
		if i < 0 {
			i = len(tables)
			tables = append(tables, report.Table{Metric: result.Metric})
		}
		t := &tables[i]
		if hasAdvice(result) {
			t.VerdictHeading = "advice"
		}
		group := ""
		if len(all) > 1 && !isFlat {
			group = r.FormatConditions(result.Conditions)
		}
		for _, id := range inOrder(r, result) {
			row := newRow(r, result, id)
			row.Group = group
			if isFlat {
				row.Key = param.Key{{Value: r.Label(r.Variant(id))}}
			}
			t.Rows = append(t.Rows, row)
		}
	}
	for i := range tables {
		if isFlat {
			tables[i].Title = r.DescribeUsualSettings()
		}
		if len(tables) > 1 {
			metric := "Compared by " + results.MetricByKey(tables[i].Metric).Quantity
			tables[i].Title = phrase.Join(". ", metric, tables[i].Title)
		}
	}
	return tables
}

// inOrder returns the IDs of a result's variants in the order of their curve, or else in that of the experiment.
func inOrder(r *report.Report, result *answer.Result) []string {
	ids := result.Variants()
	if len(ids) < 2 || r.Run.Design.GroupOf(ids[0]).Goal.Axis != "" { // the design has sorted them by their load
		return ids
	}
	position := func(id string) float64 {
		return float64(slices.IndexFunc(r.Run.Variants, func(v results.Variant) bool { return v.ID == id }))
	}
	if i := slices.IndexFunc(r.Summary.Curves, func(c answer.Curve) bool { return c.Covers(ids) }); i >= 0 {
		position = func(id string) float64 { return r.Summary.Curves[i].Point(id).X }
	}
	slices.SortStableFunc(ids, func(a, b string) int { return cmp.Compare(position(a), position(b)) })
	return ids
}

func newRow(r *report.Report, result *answer.Result, id string) report.Row {
	v := r.Variant(id)
	row := report.Row{Variant: id, Key: v.KeyInGroup, IsBaseline: id == result.Baseline && result.Measured > 1}
	if len(result.Rows) == 1 {
		row.Key = v.Variant.Key(r.ComparedAxes(result)...)
	}
	row.Key = v.Variant.WithNotes(row.Key)
	if c := result.Row(id).Comparison; c != nil {
		row.Change = c.OrBestCase()
	}
	if id != result.Baseline && !result.Recommends(id) && !result.IsPaired(id) && len(result.Rows) > 1 {
		row.Priority = doc.Useful
	}
	row.Verdict, row.Tone = verdictOf(r, result, id)
	row.Verdict = withDetails(r, result, id, row.Verdict)
	return row
}

// hasAdvice reports whether a result has a variant to use or to avoid. Otherwise, its conclusion says the same of all.
func hasAdvice(result *answer.Result) bool {
	return len(result.With(answer.Use))+len(result.With(answer.Avoid)) > 0
}

// verdictOf says in a few words what to do about a variant, or what is wrong with it. Only the variant that the
// conclusion names is to be used or kept.
func verdictOf(r *report.Report, result *answer.Result, id string) (string, doc.Tone) {
	v := r.Variant(id)
	switch row := result.Row(id); {
	case v.Limit != nil:
		return phrase.Limit(v.Limit, 1), doc.Bad
	case v.NotDurable && !v.Failed, v.MissesRate() && !v.Failed:
		return v.Status(), doc.Bad
	case v.Failed, row.Advice == answer.Failed:
		return "fails", doc.Bad
	case !hasAdvice(result), row.Reason == answer.ReasonNotASetting:
		return "", ""
	case id == advice.Choice(r, result):
		return advice.Verb(r, id), doc.Better
	case row.Advice == answer.Use:
		return "as good", ""
	case row.Advice == answer.Avoid:
		return "avoid", doc.Worse
	case row.Reason == answer.ReasonTradeOff:
		return "trade-off", ""
	case row.Reason == answer.ReasonUnexercised:
		return describeTwin(r, result, id), ""
	}
	return "undecided", ""
}

// describeTwin names the variant from which the load cannot tell another one, unless that is the baseline. Its change
// against the baseline is then real, and the advice on that variant holds for it too.
func describeTwin(r *report.Report, result *answer.Result, id string) string {
	for _, u := range result.Unexercised {
		if slices.Contains(u.Variants, id) && !slices.Contains(u.Variants, result.Baseline) {
			isJudged := func(twin string) bool { return result.Row(twin).Reason != answer.ReasonUnexercised }
			return "like " + advice.Difference(r, xslices.Prefer(u.Variants, isJudged), id)
		}
	}
	return "no effect"
}

// withDetails adds to a variant's verdict what the columns do not show: "avoid (p99 2.0x)".
func withDetails(r *report.Report, result *answer.Result, id, verdict string) string {
	var details []string
	for _, c := range otherFigures(result, id) {
		if r.Run.Design.SweepAxis() != "" { // its conclusion quotes no change, and latency grows with the load
			break
		}
		text := phrase.Join(" ", phrase.Delta(c.Ratio), phrase.Bound(&c))
		if c.Metric != result.Metric {
			text = results.MetricByKey(c.Metric).Name + " " + text
		}
		if c.Baseline != result.Baseline {
			text += " vs " + advice.Difference(r, c.Baseline, id)
		}
		if !slices.Contains(details, text) {
			details = append(details, text)
		}
	}
	count := func(metric, fate string) {
		if v := r.Variant(id); v.Limit == nil && v.Metrics[metric].Center > 0 {
			details = append(details, humanize.Plural(int(math.Ceil(v.Metrics[metric].Center)), "append")+" "+fate)
		}
	}
	count(results.MetricRetriedAppends, "rejected and retried in chunks")
	count(results.MetricDroppedAppends, "dropped as too large")
	if verdict == "" {
		return strings.Join(details, ", ")
	}
	return phrase.Aside(verdict, strings.Join(details, ", "))
}

// otherFigures returns the comparisons of a variant that a conclusion may quote or that explain its advice, and that
// are by another metric or against another variant than its change.
func otherFigures(result *answer.Result, id string) []answer.Comparison {
	row := result.Row(id)
	all := slices.Clone(result.Declared)
	quoted := []*answer.Comparison{result.Pair, result.CPUSaving}
	if id != result.Baseline { // its rival has both sides of its trade-off
		quoted = append(quoted, row.Gain, row.Loss)
	}
	differs := func(id string) bool {
		c := result.Row(id).Comparison
		return c != nil && c.OrBestCase().Significant()
	}
	if d := row.Defeat; d != nil && (d.Metric != result.Metric || !differs(d.Variant) && !differs(d.Baseline)) {
		quoted = append(quoted, d)
	}
	for _, c := range xslices.Without(quoted, nil) {
		all = append(all, *c)
	}
	if c := row.Comparison; c != nil {
		all = append(all, c.HiddenDifferences()...)
		if !c.Matters() {
			all = append(all, xslices.Filter(c.Secondary(), func(other answer.Comparison) bool { return other.Matters() })...)
		}
	}
	return xslices.Filter(all, func(c answer.Comparison) bool {
		return c.Variant == id && c.Ratio.N > 0 && (c.Metric != result.Metric || c.Baseline != result.Baseline)
	})
}
