package main

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/overview"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/rank"
)

// This file has the tables of the page that differ from those of a run's own report.

// Throughput returns the overview's table for the run of its throughput, without its title, which the
// text of the page replaces.
func (e excerpt) Throughput() (string, error) {
	const id = overview.ThroughputID
	o := overview.Overview{Runs: map[string]*report.Report{id: e.r}}
	t, ok := doc.First[doc.Table](doc.Select(o.Sections(), id)...)
	if !ok || len(t.Rows) == 0 {
		return "", fmt.Errorf("section %s: %w", id, errNoResults)
	}
	return doc.Markdown(doc.Table{Columns: t.Columns, Rows: t.Rows}), nil
}

// Ranking returns the table for a run that changes one setting at a time, and describes its baseline.
func (e excerpt) Ranking() (string, error) {
	table := settingsTable(e.r)
	if len(table.Rows) == 0 {
		return "", fmt.Errorf("ranking: %w", errNoResults)
	}
	baseline := e.r.Variant(e.r.Summary.Results[0].Baseline)
	var values []string
	for _, metric := range []string{results.MetricThroughput, results.MetricP50, results.MetricP99} {
		if e, ok := baseline.Metrics[metric]; ok {
			values = append(values, phrase.Metric(metric, e))
		}
	}
	table.Notes = []string{"The baseline has " + humanize.List(values) + "."}
	return doc.Markdown(table), nil
}

// settingsTable has a row for each change of a setting, with its effect and its verdict.
func settingsTable(r *report.Report) doc.Table {
	if len(r.Summary.Results) == 0 || r.Summary.Results[0].Baseline == "" {
		return doc.Table{}
	}
	result := &r.Summary.Results[0]
	t := doc.Table{
		Columns: slices.Concat(
			doc.TextColumns("setting", "default → tried"),
			doc.NumberColumns(results.MetricByKey(result.Metric).Quantity, phrase.CILabel),
			doc.TextColumns("verdict"),
		),
	}
	addRow := func(c *analysis.Comparison, cells ...string) {
		name := rank.ChangedSetting(r, c)
		before, _ := rank.DescribeChange(r, c)
		t.AddRow(append([]string{name, before + " → " + r.Variant(c.Variant).Variant.Params[name]}, cells...)...)
	}
	for _, c := range result.WithoutFailures() {
		delta := doc.Missing
		if c.Ratio.N > 0 {
			delta = phrase.Delta(c.Ratio)
		}
		addRow(&c, delta, cmp.Or(phrase.DeltaBounds(c.Ratio), doc.Missing), phrase.Verdict(c.Ratio))
	}
	for _, u := range result.Unexercised {
		addRow(&r.Variant(u.Variants[0]).Comparison, doc.Missing, doc.Missing, "not exercised")
	}
	return t
}
