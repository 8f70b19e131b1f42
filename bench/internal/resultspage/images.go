package main

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// errNoResults is returned for a run that lacks the results for a table or a figure.
var errNoResults = errors.New("the run has no such results")

// footer describes the machine, and ends with notes.
func footer(r *report.Report, notes ...string) string {
	machine := "Nodes and load generator share " + humanize.Plural(r.Run.Environment.Cores, "core") + "."
	return phrase.Join(" ", machine, storageNote(r), phrase.Join(" ", notes...))
}

// barsImage draws the primary metric of each measured variant as a bar. It has a panel with its own
// scale for each group of variants. Of a run with closed and open loops, it draws the kind that comes
// first. It fails if there are no variants.
func barsImage(r *report.Report) (*chart.Image, error) {
	metric := results.MetricByKey(report.PrimaryMetric(r))
	groups := slices.DeleteFunc(groupsOf(r), func(group variantGroup) bool {
		return results.IsLatency(group.metric) != results.IsLatency(metric.Key)
	})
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
		img.Panels = append(img.Panels, barPanel(&groups[i], metric))
	}
	img.Footer = footer(r, notes...)
	return img, nil
}

// barPanel has a bar for each variant of a group that worked.
func barPanel(group *variantGroup, metric *results.Metric) *chart.Chart {
	c := &chart.Chart{Title: group.title}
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

// curvesImage draws the primary metric of the run's curves. Curves that differ only in their link
// or their codec share a panel. It fails if the run has no curve.
func curvesImage(r *report.Report) (*chart.Image, error) {
	var panels [][]analysis.Curve
	var names []string // of the lines, in the order of their styles
	for _, c := range report.BriefCurves(r) {
		sharesPanel := func(panel []analysis.Curve) bool {
			return panel[0].Setting == c.Setting &&
				maps.Equal(panelConditions(panel[0].Conditions), panelConditions(c.Conditions))
		}
		if i := slices.IndexFunc(panels, sharesPanel); i >= 0 {
			panels[i] = append(panels[i], c)
		} else {
			panels = append(panels, []analysis.Curve{c})
		}
		if name := lineName(&c); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(panels) == 0 {
		return nil, errNoResults
	}

	img := &chart.Image{}
	var notes []string
	if len(names) > 1 {
		for i, name := range names {
			img.Legend = append(img.Legend, chart.Key{Text: phrase.Capitalize(name), Style: chart.Color(i)})
		}
	}
	if len(r.ValuesOf("link-delay")) > 1 || len(r.ValuesOf("link-bandwidth")) > 1 {
		notes = append(notes, "The link is simulated.")
	}
	if len(panels) > 1 {
		notes = append(notes, "Scales differ.")
	}
	var lines []chart.Series
	for _, curves := range panels {
		panel := curvePanel(curves, names)
		img.Panels = append(img.Panels, panel)
		lines = append(lines, panel.Series...)
	}
	img.Footer = footer(r, append(notes, report.ErrorBarCaption(lines))...)
	return img, nil
}

// panelConditions returns the conditions of a curve that [lineName] does not cover.
func panelConditions(conditions map[string]string) map[string]string {
	others := maps.Clone(conditions)
	maps.DeleteFunc(others, func(name, _ string) bool { return name == "codec" || slices.Contains(linkSettings, name) })
	return others
}

// lineName distinguishes a curve from the others in its panel.
func lineName(c *analysis.Curve) string {
	return phrase.Join(", ", describeLink(c.Conditions), phrase.Settings(c.Conditions, []string{"codec"}))
}

// curvePanel has a line for each curve, in the style of its position among the names.
func curvePanel(curves []analysis.Curve, names []string) *chart.Chart {
	panel := &chart.Chart{}
	if phrases := inWords(panelConditions(curves[0].Conditions)); len(phrases) > 0 {
		panel.Title = phrase.Capitalize(phrases[0])
		panel.Takeaway = strings.Join(phrases[1:], ", ")
	}
	metric := results.MetricByKey(curves[0].Metrics[0])
	for _, c := range curves {
		for _, p := range c.Points {
			if report.PlottedValue(&p, metric.Key) > 0 {
				e := p.Metrics[metric.Key]
				plotted := chart.Point{X: p.X, Y: e, Tooltip: p.Value + ": " + phrase.WithUnit(metric, e)}
				panel.Series = chart.AddPoint(panel.Series, lineName(&c), plotted)
			}
		}
	}
	for i, s := range panel.Series {
		panel.Series[i].Style = chart.Color(slices.Index(names, s.Name))
	}

	longest := slices.MaxFunc(curves, func(a, b analysis.Curve) int {
		return cmp.Compare(len(a.Points), len(b.Points))
	})
	panel.X = report.CurveAxis(&longest)
	panel.X.Title = phrase.Capitalize(strings.ReplaceAll(longest.Setting, "-", " "))
	for i, tick := range panel.X.Ticks {
		panel.X.Ticks[i].Label = spaceUnit(tick.Label)
	}
	panel.Y = chart.Linear(chart.Highest(panel.Series...))
	panel.Y.Format = func(y float64) string { return phrase.WithUnit(metric, stats.Estimate{Center: y}) }
	return panel
}

// storageNote says that writes don't wait for the disk, if that is true of all variants.
func storageNote(r *report.Report) string {
	if slices.Equal(r.ValuesOf("storage"), []string{"memory"}) {
		return "Storage is in memory (no fsync)."
	}
	return ""
}
