package main

import (
	"cmp"
	"errors"
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
)

// errNoResults is returned for a run that lacks the results for a table or a figure.
var errNoResults = errors.New("the run has no such results")

// footer says how the results were obtained, and ends with notes.
func footer(r *report.Report, notes ...string) string {
	method := "Nodes and load generator share " + humanize.Plural(r.Run.Environment.Cores, "core")
	method = capitalize(cmp.Or(results.SimulationOf(r.Run).Note(), method)) + "."
	return phrase.Join(" ", method, storageNote(r), phrase.Join(" ", notes...))
}

// barsImage draws the primary metric of each variant as a bar. It has a panel with its own scale for each
// group of variants. It fails if there are no variants.
func barsImage(e excerpt) (*chart.Image, error) {
	metric := results.MetricByKey(tables.PrimaryMetric(e.r))
	groups := e.groups
	rows := allRows(groups)
	if len(rows) == 0 {
		return nil, errNoResults
	}
	notes := []string{"Error bars: " + intervalHeadingOf(rows, metric.Key) + "."}
	if slices.ContainsFunc(rows, func(row variantRow) bool { return row.isBaseline }) {
		notes = append(notes, "The baseline is gray.")
	}
	if len(groups) > 1 {
		notes = append(notes, "Scales differ.")
	}
	img := &chart.Image{}
	for i := range groups {
		img.Panels = append(img.Panels, barPanel(&groups[i], groups[i].title(groups), metric))
	}
	img.Footer = footer(e.r, notes...)
	return img, nil
}

// barPanel has a bar for each variant of a group that worked.
func barPanel(group *variantGroup, title string, metric *results.Metric) *chart.Chart {
	c := &chart.Chart{Title: title}
	for _, label := range group.rows[0].labels {
		c.BarHeadings = append(c.BarHeadings, label.Name)
	}
	for _, row := range group.rows {
		bar := chart.Bar{Text: cmp.Or(row.cell(metric).Text, "failed"), Baseline: row.isBaseline}
		for _, label := range row.labels {
			bar.Labels = append(bar.Labels, label.Value)
		}
		if row.Worked() {
			bar.Value = new(row.Metrics[metric.Key])
		}
		c.Bars = append(c.Bars, bar)
	}
	return c
}

// storageNote says that writes don't wait for the disk, if that is true of all variants.
func storageNote(r *report.Report) string {
	if slices.Equal(r.ValuesOf(param.Storage.Name), []string{"memory"}) {
		return "Storage is in memory (no fsync)."
	}
	return ""
}
