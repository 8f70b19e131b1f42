package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// concludeRanking names the settings that hurt and those that help, the larger effect first.
func (r *Report) concludeRanking(result *analysis.Result) string {
	margin := r.Run.Experiment.Margin
	var worse []string
	var better []analysis.Comparison
	gainIsLargest := false
	for _, c := range result.Comparisons { // the largest effect comes first
		switch {
		case !c.Exceeds(margin):
		case c.Verdict == stats.Worse:
			worse = append(worse, phrase.NamedDelta(&c))
		case c.Improves(margin):
			better = append(better, c)
			gainIsLargest = gainIsLargest || len(worse) == 0
		}
	}

	mayMatter := func(c analysis.Comparison) bool { return !c.Ratio.Equivalent() || c.Exceeds(margin) }
	if !slices.ContainsFunc(result.Comparisons, mayMatter) {
		var ratios []stats.Estimate
		for _, c := range result.Comparisons {
			ratios = append(ratios, c.Ratio)
		}
		return "Keep the defaults: every setting is " + phrase.Equivalence(ratios...) + "."
	}
	advice := phrase.Join(" ", r.recommendSettings(result, better), r.formatGuarantees(better))
	slowdowns := formatSlowdowns(result.Metric, worse)
	if gainIsLargest {
		return phrase.Join(" ", advice, slowdowns)
	}
	return phrase.Join(" ", slowdowns, advice)
}

// formatGuarantees names the better settings that their target declares to affect a guarantee, or
// returns "" if there are none.
func (r *Report) formatGuarantees(better []analysis.Comparison) string {
	var names []string
	for i := range better {
		name := r.changedSetting(&better[i])
		if slices.Contains(r.Run.Experiment.GuaranteeAxes, name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("Changing %s affects a guarantee (durability, consistency or failure detection), "+
		"so don't decide by speed alone.", humanize.List(names))
}

// formatSlowdowns lists the first few settings that make a metric worse, or returns "" for none.
func formatSlowdowns(metric string, worse []string) string {
	if len(worse) == 0 {
		return ""
	}
	noun := "regression"
	if phrase.IsRate(results.MetricByKey(metric)) || results.IsLatency(metric) {
		noun = "slowdown"
	}
	if len(worse) > 1 {
		noun += "s"
	}
	return fmt.Sprintf("Largest %s: %s.", noun, strings.Join(worse[:min(len(worse), phrase.MaxNamed)], ", "))
}

// recommendSettings recommends the combination of all better settings if it was measured to gain
// more than the best of them alone. Otherwise it recommends that one.
func (r *Report) recommendSettings(result *analysis.Result, better []analysis.Comparison) string {
	switch {
	case len(better) == 0 && result.MayHideGain():
		return "No improvement is significant, but " + formatUncertainty(result, "the defaults") + "."
	case len(better) == 0:
		return "Keep the defaults."
	}

	best := &better[0]
	advice := fmt.Sprintf("Try %s: %s.", best.Name, phrase.Effect(best))
	switch {
	case r.restoresDefault(best):
		advice = fmt.Sprintf("Keep the default %s: %s.", best.Name, phrase.Effect(best))
	case r.changedSetting(best) == "gomaxprocs": // a node with dedicated cores should use them all
		advice = fmt.Sprintf("If nodes share cores, try %s: %s.", best.Name, phrase.Effect(best))
	}

	switch combined := result.Combined; {
	case len(better) == 1:
		return advice
	case combined == nil:
		return fmt.Sprintf("%s %s also helped, but the combination was not measured.",
			advice, humanize.Plural(len(better)-1, "other setting"))
	case result.Best == combined.Variant:
		return r.recommendCombination(combined, better)
	case combined.Fails():
		return fmt.Sprintf("%s Avoid the combination %s.", advice, combined.Name)
	case !combined.Ratio.HasInterval():
		return fmt.Sprintf("%s The combination %s has no result.", advice, combined.Name)
	case combined.ClearlyWorseThan(best):
		return fmt.Sprintf("%s The combination %s is worse than that: %s.", advice, combined.Name, phrase.Effect(combined))
	default:
		return fmt.Sprintf("%s The combination %s is not clearly better: %s.", advice, combined.Name, phrase.Effect(combined))
	}
}

// recommendCombination recommends the combination of the better settings. Those of them that are
// defaults, which only the experiment's baseline had turned off, are not presented as something to try.
func (r *Report) recommendCombination(combined *analysis.Comparison, better []analysis.Comparison) string {
	var defaults, others []string
	for i := range better {
		switch c := &better[i]; {
		case !slices.Contains(strings.Fields(combined.Name), c.Name): // another value of its setting won
		case r.restoresDefault(c):
			defaults = append(defaults, c.Name)
		default:
			others = append(others, c.Name)
		}
	}
	switch {
	case len(defaults) == 0:
		return fmt.Sprintf("Try the combination %s: %s.", combined.Name, phrase.Effect(combined))
	case len(others) == 0:
		return fmt.Sprintf("Keep the defaults %s: together %s.", humanize.List(defaults), phrase.Effect(combined))
	}
	return fmt.Sprintf("Keep the default %s, and try %s: together %s.",
		humanize.List(defaults), humanize.List(others), phrase.Effect(combined))
}

// restoresDefault reports whether a variant changes a setting of raftkv to its default value.
func (r *Report) restoresDefault(c *analysis.Comparison) bool {
	v := &r.Variant(c.Variant).Variant
	name := r.changedSetting(c)
	defaults := experiment.DefaultSettings(r.Targets)
	resolved := defaults // with "auto" replaced by what it means
	resolved.Node = defaults.Node.Effective()
	isRaftkv := v.Config["target"] == "" || v.Config["target"] == results.TargetRaftkv
	return isRaftkv && name != "" && slices.Contains([]string{defaults.Get(name), resolved.Get(name)}, v.Params[name])
}

// rankingTable has a row for each setting with a significant effect. Its notes list the others.
func (r *Report) rankingTable(result *analysis.Result) doc.Table {
	t := doc.Table{
		Title: phrase.Join("; ", r.FormatConditions(result.Conditions), r.describeBaseline(result)),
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
		before, counterpart := r.describeChange(c)
		switch {
		case c.Fails():
			t.AddRow(c.Name, before, "failed", "", "")
		case c.Warning != nil:
			t.AddRow(c.Name, before, "inconclusive", "", "")
			warnings = append(warnings, c.Name+" is inconclusive: "+phrase.Incomparable(c.Warning)+".")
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

// describeBaseline gives the absolute throughput and latency that a ranking's changes refer to.
func (r *Report) describeBaseline(result *analysis.Result) string {
	v := r.Variant(result.Baseline)
	metrics := []string{results.MetricThroughput, results.MetricP50, results.MetricP99}
	const largeValueBytes = 4096
	if v.Metrics[results.MetricBytesPerSecond].Center >= largeValueBytes*v.Metrics[results.MetricThroughput].Center {
		metrics = slices.Insert(metrics, 1, results.MetricBytesPerSecond)
	}
	if !slices.Contains(metrics, result.Metric) {
		metrics = append(metrics, result.Metric)
	}

	var values []string
	for _, metric := range metrics {
		if e := v.Metrics[metric]; e.Center > 0 {
			value := phrase.Metric(metric, e)
			if columnOf(metric).cell(v).FewSamples {
				value += " (few samples)"
			}
			values = append(values, value)
		}
	}
	if e := v.Metrics[results.MetricTCPFraction]; e.N > 0 {
		values = append(values, humanize.Percent(e.Center)+" vs TCP")
	}
	name := "Baseline (defaults)"
	switch config := v.Variant.Config; {
	case config["grpc-server"] == "grpc-go":
		name = "Baseline (stock grpc-go server)"
	case config["peer-fast-path"] == "off":
		name = "Baseline (peer fast path off)"
	}
	return name + ": " + strings.Join(values, ", ")
}

// changedSetting returns the name of the first setting in which a variant differs from its
// baseline.
func (r *Report) changedSetting(c *analysis.Comparison) string {
	v := &r.Variant(c.Variant).Variant
	baseline := &r.Variant(v.BaselineID).Variant
	for _, axis := range r.Run.Experiment.Axes {
		if value, ok := v.Params[axis]; ok && baseline.Params[axis] != value {
			return axis
		}
	}
	return ""
}

// describeChange returns the baseline's value for the setting that a variant changes, and what the
// setting corresponds to in other gRPC services.
func (r *Report) describeChange(c *analysis.Comparison) (before, counterpart string) {
	name := r.changedSetting(c)
	if name == "" {
		return "", ""
	}
	baseline := r.Variant(r.Variant(c.Variant).Variant.BaselineID)
	before = baseline.Variant.Config[name]
	target := cmp.Or(baseline.Variant.Config["target"], results.TargetRaftkv)
	zeroIsAuto := slices.Contains([]string{"gomaxprocs", "grpc-window", "grpc-write-buffer"}, name)
	if before == "0" && zeroIsAuto && target == results.TargetRaftkv {
		before = "auto"
	}
	return before, experiment.Counterpart(r.Targets, target, name)
}

// annotation returns the small print below a variant's name on the HTML page. For a setting with a
// significant effect, it has the same information as the ranking's table in the terminal.
func (r *Report) annotation(v *analysis.VariantSummary) string {
	switch {
	case v.Limit != nil: // it has a column of its own
		return ""
	case v.Failed:
		return "failed"
	case !r.Run.Experiment.OneAtATime || !v.Ratio.Significant():
		return ""
	}
	before, counterpart := r.describeChange(&v.Comparison)
	if counterpart == "" {
		return "baseline: " + before
	}
	return "baseline: " + before + "; in your own service: " + counterpart
}
