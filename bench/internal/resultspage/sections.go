package main

import (
	"fmt"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/overview"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// This file has the parts of the page that are selected from the overview.

// Throughput returns the overview's table for the run of its throughput.
func (e excerpt) Throughput() (string, error) {
	table, err := bareTableOf(e.r, overview.ThroughputID)
	return doc.Markdown(table), err
}

// Ranking returns the overview's table for a run that changes one setting at a time, and describes
// its baseline.
func (e excerpt) Ranking() (string, error) {
	table, err := bareTableOf(e.r, overview.SettingsID)
	if err != nil {
		return "", err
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

// bareTableOf returns the table of a run as a part of the overview, without its title and notes, which
// the text of the page replaces.
func bareTableOf(r *report.Report, id string) (doc.Table, error) {
	o := overview.Overview{Runs: map[string]*report.Report{id: r}}
	t, ok := doc.First[doc.Table](doc.Select(o.Sections(), id)...)
	if !ok || len(t.Rows) == 0 {
		return doc.Table{}, fmt.Errorf("section %s: %w", id, errNoResults)
	}
	return doc.Table{Columns: t.Columns, Rows: t.Rows}, nil
}
