package main

import (
	"fmt"

	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/overview"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/study/rank"
)

// This file has the parts of the page that are selected from a run's report or from the overview.

// Conclusion returns the first conclusion of the run's report.
func (e excerpt) Conclusion() (string, error) {
	conclusions, err := blockOf[doc.Conclusions](report.Sections(e.r), report.ResultID)
	if err != nil {
		return "", err
	}
	return doc.Markdown(doc.Paragraph{Text: conclusions[0].String()}), nil
}

// Throughput returns the overview's conclusions and its table for the run of its throughput.
func (e excerpt) Throughput() (string, error) {
	sections := (&overview.Overview{Throughput: e.r}).Sections()
	conclusions, err := blockOf[doc.Conclusions](sections, report.ResultID)
	if err != nil {
		return "", err
	}
	var list doc.Note
	for _, c := range conclusions {
		list.Items = append(list.Items, c.Text)
	}
	table, err := bareTableOf(sections, overview.ThroughputID)
	return doc.Markdown(list, table), err
}

// Ranking returns the overview's table for a run that changes one setting at a time, and describes
// its baseline.
func (e excerpt) Ranking() (string, error) {
	table, err := bareTableOf((&overview.Overview{Settings: e.r}).Sections(), overview.SettingsID)
	if err != nil {
		return "", err
	}
	table.Notes = []string{rank.DescribeBaseline(e.r, &e.r.Summary.Results[0]) + "."}
	return doc.Markdown(table), nil
}

// bareTableOf returns the table of a section without its title and notes, which the text of the
// page replaces.
func bareTableOf(sections []doc.Section, id string) (doc.Table, error) {
	t, err := blockOf[doc.Table](sections, id)
	if err == nil && len(t.Rows) == 0 {
		err = errNoResults
	}
	return doc.Table{Columns: t.Columns, Rows: t.Rows}, err
}

// blockOf returns the first block of type B in the section with the given ID.
func blockOf[B doc.Block](sections []doc.Section, id string) (B, error) {
	block, ok := doc.First[B](doc.Select(sections, id)...)
	if !ok {
		return block, fmt.Errorf("section %s: %w", id, errNoResults)
	}
	return block, nil
}
