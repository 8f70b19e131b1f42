package main

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/plot"
)

// maxRows keeps a table short enough to be read.
const maxRows = 6

// exhibit is the evidence for one finding: a chart, a table and the commands that repeat the measurement.
type exhibit struct {
	name, title string // of the chart's file, and above the chart
	chart       chart.Chart
	headings    []string
	rows        [][]string
	commands    []string
}

// exhibitRows returns the exhibit of some rows as Markdown. They must have one metric, and include their baselines.
func (d *draft) exhibitRows(name, title string, rows ...*row) (string, error) {
	metric := rows[0].metric
	e := exhibit{name: name, title: title, headings: []string{"Variant", metric.Name, "Change"}}
	highest := 0.0
	for _, r := range rows {
		if r.metric.Key != metric.Key {
			return "", fmt.Errorf("%s mixes the metrics %s and %s", name, metric.Name, r.metric.Name)
		}
		isBaseline := func(other *row) bool { return other.Dir == r.Dir && other.summary.Variant.ID == r.comparison.Baseline }
		if r.comparison.Baseline != "" && !slices.ContainsFunc(rows, isBaseline) {
			return "", fmt.Errorf("%s lacks the baseline of %q", name, r.label)
		}

		bar := r.bar()
		highest = max(highest, bar.Hi)
		e.chart.Bars = append(e.chart.Bars, bar)
		e.rows = append(e.rows, []string{r.label, r.cell(), r.change()})
		if command := r.Run.Request.String(); !slices.Contains(e.commands, command) {
			e.commands = append(e.commands, command)
		}
	}
	e.chart.X = plot.ValueAxis(metric, highest)
	return d.format(&e)
}

func (r *row) bar() chart.Bar {
	bar := chart.Bar{Label: strings.ReplaceAll(r.label, "`", ""), Text: r.cell()}
	if r.hasFigure() {
		style := chart.Color(0)
		if r.isBaseline {
			style = chart.Rest
		}
		estimate := r.summary.Metrics[r.metric.Key]
		bar.Segments = []chart.Segment{{Style: style, Length: estimate.Center}}
		bar.Lo, bar.Hi = chart.Extent(estimate)
	}
	return bar
}

// format returns an exhibit as Markdown, and adds its chart to the gallery.
func (d *draft) format(e *exhibit) (string, error) {
	if len(e.rows) > maxRows {
		return "", fmt.Errorf("%s has %d rows, but the limit is %d", e.name, len(e.rows), maxRows)
	}
	image := chart.Image{Title: e.title, Charts: []*chart.Chart{&e.chart}}
	var b strings.Builder
	b.WriteString(doc.Markdown(&d.gallery, doc.Images{{Name: e.name, Title: e.title, Draw: image.WriteSVG}}))
	fmt.Fprintf(&b, "\n\n| %s |\n|---|%s\n", strings.Join(e.headings, " | "), strings.Repeat("--:|", len(e.headings)-1))
	for _, cells := range e.rows {
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
	}
	fmt.Fprintf(&b, "\n`%s`", strings.Join(e.commands, "`\n\n`"))
	return b.String(), nil
}
