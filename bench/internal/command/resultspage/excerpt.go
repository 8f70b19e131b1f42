package main

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/internal/printable"
	"raftlab/internal/xslices"
)

// excerpt provides the parts of a run's report from which the template assembles the page. Its
// figures and verdicts are those of the report. Unless noted otherwise, methods return Markdown.
type excerpt struct {
	r      *report.Report
	groups []variantGroup // those that its tables and charts show
}

func newExcerpt(r *report.Report) excerpt { return excerpt{r: r, groups: groupsOf(r)} }

// Command returns the shell command that repeats the run, as plain text.
func (e excerpt) Command() string { return printable.Line(e.r.Run.Request.String()) }

// Trials says how often and for how long each variant was measured.
func (e excerpt) Trials() string { return e.r.Conditions().Trials }

// Where narrows the excerpt to the groups whose variants all have some settings, such as
// "clients=1, storage=wal". It never drops a single variant. It fails if no group is left.
func (e excerpt) Where(selector string) (excerpt, error) {
	e.groups = xslices.Filter(e.groups, func(group variantGroup) bool {
		return xslices.All(group.rows, func(row variantRow) bool { return row.matches(selector) })
	})
	if len(e.groups) == 0 {
		return e, fmt.Errorf("no group of %s has %s in all of its variants", e.r.Run.Experiment.Name, selector)
	}
	return e, nil
}

// WithCeiling pairs each variant with the one of the same name in a simulation of the experiment. It
// fails if there is none with cores=0.
func (e excerpt) WithCeiling(simulation excerpt) (excerpt, error) {
	twins := allRows(simulation.groups)
	e.groups = slices.Clone(e.groups)
	for i := range e.groups {
		rows := slices.Clone(e.groups[i].rows)
		for j := range rows {
			name := rows[j].Variant.Name
			k := slices.IndexFunc(twins, func(twin variantRow) bool {
				return twin.Variant.Name == name && twin.Variant.HasFreeCPU()
			})
			if k < 0 {
				return e, fmt.Errorf("%s has no simulation of %s with cores=0", simulation.r.Dir, name)
			}
			rows[j].ceiling = &twins[k]
		}
		e.groups[i].rows = rows
	}
	return e, nil
}

func (row *variantRow) matches(selector string) bool {
	for setting := range strings.SplitSeq(selector, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(setting), "=")
		if row.Variant.ValueOf(name) != value {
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
