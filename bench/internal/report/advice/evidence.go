package advice

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// A conclusion quotes one comparison, without its interval. The tables have the rest.

// writer words the sentences of one conclusion, which share the names of their variants.
type writer struct {
	*report.Report
	*namer

	result *answer.Result
}

func newWriter(r *report.Report, result *answer.Result) *writer {
	return &writer{Report: r, namer: newNamer(r, result), result: result}
}

// hasFigure reports whether there is a comparison, and it has a ratio.
func hasFigure(c *answer.Comparison) bool { return c != nil && c.Ratio.N > 0 }

func quantityOf(c *answer.Comparison) string { return results.MetricByKey(c.Metric).Quantity }

// figure states a comparison as a sentence, or returns "" if it has no ratio. topic is the ID of the variant that the
// previous sentence was about, or "". The figure is never inverted for its sake, so it is the one in the table.
func (w *writer) figure(c *answer.Comparison, topic string) string {
	isTopic := func(id string) bool { return topic != "" && w.Run.IsSameChoice(topic, id) }
	switch {
	case !hasFigure(c):
		return ""
	case isTopic(c.Baseline):
		return "With " + w.name(c.Variant) + ", " + w.predicate(c, "") + "."
	case !isTopic(c.Variant):
		return phrase.Capitalize(w.clause(c)) + "."
	}
	rival := w.name(c.Baseline)
	if c.Significant() && !c.Ratio.DirectionOnly && humanize.IsFactor(c.Ratio.Center) && isNoun(rival) {
		size := w.upTo(c) + phrase.Magnitude(c)
		return w.withLoad(fmt.Sprintf("It has %s the %s of %s", size, quantityOf(c), rival), c) + "."
	}
	return "Its " + w.predicate(c, rival) + "."
}

// clause states a comparison with both names: "with batching=none, throughput is 41% lower than with greedy".
func (w *writer) clause(c *answer.Comparison) string {
	subject := w.name(c.Variant)
	w.reference = w.keyOf(c.Variant) // the rival is named by what sets it apart from this one
	return "with " + subject + ", " + w.predicate(c, w.name(c.Baseline))
}

// predicate relates the metric of a comparison to that of a rival: "throughput is 41% lower than with greedy". rival
// is empty if it goes without saying.
func (w *writer) predicate(c *answer.Comparison, rival string) string {
	relation, conjunction := phrase.Relation(c)
	relation = "is " + w.upTo(c) + relation
	var trials string
	switch ratio := c.Ratio; {
	case c.Significant():
	case !ratio.HasInterval():
		trials = phrase.Trials(ratio)
	case ratio.Equivalent():
		relation, conjunction = "is within "+phrase.MaxDeviation(ratio), "of that"
	case ratio.DirectionOnly:
		relation, conjunction = "may be lower or higher", "than"
	default:
		percent := func(bound float64) string { return strings.TrimLeft(humanize.PercentChange(bound), "+-") }
		relation = fmt.Sprintf("may be up to %s lower or %s higher", percent(ratio.Lo), percent(ratio.Hi))
		conjunction = "than"
	}
	text := quantityOf(c) + " " + relation
	if rival != "" {
		text += " " + conjunction + " with " + rival
	}
	return w.withLoad(phrase.Aside(text, trials), c)
}

// upTo returns the words that precede the size of a change if the result combines several loads, because it then quotes
// the largest.
func (w *writer) upTo(c *answer.Comparison) string {
	if w.result.Loads == 0 || !c.Significant() || c.IsBound || c.Ratio.DirectionOnly {
		return ""
	}
	return "up to "
}

// withLoad appends the load of a comparison to a text, if the result combines several.
func (w *writer) withLoad(text string, c *answer.Comparison) string {
	return phrase.Aside(text, w.loadOf(c))
}

// loadOf names the load of a comparison, such as "2 clients". It returns "" unless the result combines several.
func (w *writer) loadOf(c *answer.Comparison) string {
	if w.result.Loads == 0 {
		return ""
	}
	return w.Heading(w.ResultOf(c.Variant))
}

// values gives the primary metric of the baseline and of some other variants, each with its change: "throughput
// is 951 ops/s with nodes=3 and 475 ops/s with 5 (-50%)".
func (w *writer) values(ids []string) string {
	metric := results.MetricByKey(w.result.Metric)
	var clauses []string
	for _, id := range slices.Concat([]string{w.result.Baseline}, xslices.Without(ids, w.result.Baseline)) {
		value := "unknown"
		if e, isMeasured := w.Variant(id).Stated(metric.Key); isMeasured {
			value = phrase.WithUnit(metric, e)
		}
		change := phrase.ChangeOrVerdict(w.result.Row(id).Comparison)
		clauses = append(clauses, phrase.Aside(value+" with "+w.name(id), change))
	}
	return metric.Quantity + " is " + humanize.List(clauses)
}

// Describe states a result whose variants are no alternatives: its deciding pair, or else the value of each.
func Describe(r *report.Report, result *answer.Result) string {
	if hasFigure(result.Pair) {
		w := newWriter(r, result)
		w.namer = newNamerAmong(r, []string{result.Pair.Variant, result.Pair.Baseline})
		return phrase.Join(" ", stateSpeed(r, result), w.figure(result.Pair, ""))
	}
	working := xslices.Filter(result.Variants(), func(id string) bool { return result.Row(id).Advice != answer.Failed })
	return phrase.Capitalize(newWriter(r, result).values(working)) + "."
}

// stateSpeed gives the throughput and the latency of the baseline of a result that is about throughput, or returns "".
func stateSpeed(r *report.Report, result *answer.Result) string {
	if result.Metric != results.MetricThroughput || r.Run.Experiment.IsMerged || result.Pair.Baseline != result.Baseline {
		return ""
	}
	var clauses []string
	for _, key := range []string{results.MetricThroughput, results.MetricP50, results.MetricP99} {
		if e, isMeasured := r.Variant(result.Baseline).Stated(key); isMeasured {
			metric := results.MetricByKey(key)
			clauses = append(clauses, metric.Quantity+" is "+phrase.WithUnit(metric, e))
		}
	}
	return phrase.Capitalize(humanize.List(clauses)) + "."
}

// NameEach names some variants for one sentence, by the settings in which they differ. Each setting is named once.
func NameEach(r *report.Report, ids ...string) []string {
	n := newNamerAmong(r, ids)
	var names []string
	for _, id := range ids {
		names = append(names, n.name(id))
	}
	return names
}

// stateComparison words a comparison of two variants of a result as a sentence of its own. It returns "" if c is
// nil or has no ratio.
func stateComparison(r *report.Report, result *answer.Result, c *answer.Comparison) string {
	return newWriter(r, result).figure(c, "")
}

// StateFurtherPairs words the comparisons of a result that its conclusion does not quote, although they matter:
// those that its design declares, and the deciding pair if the conclusion is about another trade-off.
func StateFurtherPairs(r *report.Report, result *answer.Result) []string {
	var sentences []string
	if row := result.MainTradeOff(); result.Kind == answer.TradeOff && row != nil && !result.IsPair(row.Gain) {
		sentences = append(sentences, stateComparison(r, result, result.Pair))
	}
	for _, c := range result.Declared {
		if !result.IsPair(&c) {
			sentences = append(sentences, stateComparison(r, result, &c))
		}
	}
	return sentences
}

// StateHiddenDifference words the largest difference that the primary metric of a result hides, unless
// the advice has already taken care of it. It returns "" if there is none.
func StateHiddenDifference(r *report.Report, result *answer.Result) string {
	if result.MainTradeOff() != nil {
		return ""
	}
	for _, c := range result.HiddenDifferences() {
		loser := c.Variant
		if c.Verdict == stats.Better {
			loser = c.Baseline
		}
		if !result.Avoids(loser) && !result.Avoids(c.Variant) {
			return stateComparison(r, result, &c)
		}
	}
	return ""
}
