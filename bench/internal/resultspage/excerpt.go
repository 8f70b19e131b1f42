package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/printable"
)

// excerpt provides the parts of a run's report from which the template assembles the page. Its
// figures and verdicts are those of the report. Unless noted otherwise, methods return Markdown.
//
// A metric is named by its column heading, such as "ops/s" or "p99". A selector is a
// comma-separated list of settings, such as "clients=1, storage=wal", that must match exactly one
// measured variant. Methods fail if a metric is unknown, or if a selector matches any other number
// of variants.
type excerpt struct{ r *report.Report }

// Command returns the shell command that repeats the run, as plain text.
func (e excerpt) Command() string {
	return printable.Line(strings.Join(report.CommandWithout(e.r, "--out"), " "))
}

// Load describes the load and the links that all variants share.
func (e excerpt) Load() string {
	settings := map[string]string{}
	for _, s := range report.FixedSettings(e.r) {
		if !slices.Contains([]string{"target", "topology", "nodes"}, s.Name) || s.Value == cluster.Simulated {
			settings[s.Name] = s.Value
		}
	}
	return doc.EscapeMarkdown(strings.Join(inWords(settings), ", "))
}

// Trials says how often and for how long each variant was measured.
func (e excerpt) Trials() string { return e.r.Conditions().Trials }

// Value returns a metric of one variant with its unit, such as "12.3k ops/s".
func (e excerpt) Value(metric, selector string) (string, error) {
	c, row, err := e.find(metric, selector)
	switch {
	case err != nil:
		return "", err
	case report.MetricCell(&row.VariantSummary, c.Key).Text == "":
		return "", fmt.Errorf("the variant %q has no value for %s", selector, metric)
	}
	return phrase.WithUnit(c, row.Metrics[c.Key]), nil
}

// Change returns the change in a metric from its baseline to one variant, as a table shows it.
func (e excerpt) Change(metric, selector string) (string, error) {
	comparison, err := e.findComparison(metric, selector)
	if err != nil {
		return "", err
	}
	return formatChange(e.r, comparison), nil
}

// Effect is like Change, but returns a clause that starts with the given subject, such as
// "TLS lowers throughput by 21% (95% CI [-30%, -10%])". Its verb depends on the verdict.
func (e excerpt) Effect(subject, metric, selector string) (string, error) {
	comparison, err := e.findComparison(metric, selector)
	if err != nil {
		return "", err
	}
	c := *comparison
	c.Name = subject
	quantity := results.MetricByKey(c.Metric).Quantity
	text := phrase.Comparison(&c)
	switch { // a verdict alone would not name the metric
	case c.Problem != nil, c.Warning != nil, !c.Ratio.HasInterval():
	case c.Ratio.Significant():
		verb := "raises"
		if c.Ratio.Center < 1 {
			verb = "lowers"
		}
		amount := strings.TrimLeft(phrase.Delta(c.Ratio), "+-")
		if factor, ok := strings.CutSuffix(amount, "x"); ok {
			amount = "a factor of " + factor
		}
		text = fmt.Sprintf("%s %s %s by %s (%s)", subject, verb, quantity, amount, phrase.CI(c.Ratio))
	case c.Ratio.Equivalent():
		text = fmt.Sprintf("%s makes little difference to %s (%s, %s)",
			subject, quantity, phrase.Equivalence(c.Ratio), phrase.CI(c.Ratio))
	default:
		text = fmt.Sprintf("%s has an uncertain effect on %s (inconclusive, %s)", subject, quantity, phrase.CI(c.Ratio))
	}
	return doc.EscapeMarkdown(text), nil
}

func (e excerpt) findComparison(metric, selector string) (*analysis.Comparison, error) {
	c, row, err := e.find(metric, selector)
	if err != nil {
		return nil, err
	}
	comparison := row.comparisonBy(c.Key)
	if comparison == nil {
		return nil, fmt.Errorf("the variant %q is not compared with a baseline by %s", selector, metric)
	}
	return comparison, nil
}

// find returns the metric with the given heading, and the row of the variant that a selector
// matches.
func (e excerpt) find(metric, selector string) (*results.Metric, *variantRow, error) {
	c, err := metricNamed(metric)
	if err != nil {
		return nil, nil, err
	}
	matches := slices.DeleteFunc(allRows(groupsOf(e.r)), func(row variantRow) bool { return !row.matches(selector) })
	if len(matches) != 1 {
		return nil, nil, fmt.Errorf("%q matches %d variants of %s, but must match one",
			selector, len(matches), e.r.Run.Experiment.Name)
	}
	return c, &matches[0], nil
}

func (row *variantRow) matches(selector string) bool {
	for setting := range strings.SplitSeq(selector, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(setting), "=")
		if cmp.Or(row.Variant.Params[name], row.Variant.Config[name]) != value {
			return false
		}
	}
	return true
}

// metricNamed returns the metric with the given column heading.
func metricNamed(heading string) (*results.Metric, error) {
	i := slices.IndexFunc(results.Metrics, func(m results.Metric) bool { return m.Name == heading })
	if i < 0 {
		return nil, fmt.Errorf("there is no metric %q", heading)
	}
	return &results.Metrics[i], nil
}
