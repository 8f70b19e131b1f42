package main

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// selection is the variants of a run that have some settings.
type selection struct {
	*report.Report

	draft    *draft
	settings map[string]string
}

func (d *draft) load(name string) (selection, error) {
	r, err := d.runs.load(name)
	return selection{Report: r, draft: d, settings: map[string]string{}}, err
}

// Where narrows the selection by a list such as "clients=4, storage=wal".
func (s selection) Where(settings string) selection {
	s.settings = maps.Clone(s.settings)
	for field := range strings.SplitSeq(settings, ", ") {
		name, value, _ := strings.Cut(field, "=")
		s.settings[name] = value
	}
	return s
}

// Row returns the only variant with the further settings. Its table and its chart call it by the label.
func (s selection) Row(settings, label string) (*row, error) {
	s = s.Where(settings)
	var ids []string
	for _, v := range s.Run.MeasuredVariants() {
		if v.Matches(s.settings) {
			ids = append(ids, v.ID)
		}
	}
	if len(ids) != 1 {
		return nil, fmt.Errorf("%s has %d variants with %v instead of one", s.Dir, len(ids), s.settings)
	}
	result := s.ResultOf(ids[0])
	return &row{
		selection:  s,
		label:      label,
		summary:    s.Variant(ids[0]),
		comparison: s.ComparisonOf(ids[0]),
		metric:     results.MetricByKey(result.Metric),
		isBaseline: result.Baseline == ids[0] && len(result.Rows) > 1,
	}, nil
}

// row is one variant of a run. The methods that word a comparison also claim that it is so. They refer to the
// baseline of the variant's group, as the run's own report does.
type row struct {
	selection

	label      string
	summary    *answer.VariantSummary
	comparison *answer.Comparison
	metric     *results.Metric // by which the run compares it
	isBaseline bool
}

// Value returns the row's figure, such as "12.3k ops/s".
func (r *row) Value() string { return r.Figure(r.metric.Key) }

// Figure is like Value for the metric with the given key.
func (r *row) Figure(metric string) string {
	e, isStated := r.summary.Stated(metric)
	r.claim("measured by "+metric, isStated)
	return phrase.WithUnit(results.MetricByKey(metric), e)
}

// Number returns the value of a metric in its base unit, for a claim of the template's own.
func (r *row) Number(metric string) float64 { return r.summary.Metrics[metric].Center }

// Higher returns words such as "66% higher" or "3.9x as high".
func (r *row) Higher() string { return r.differs("higher", r.comparison.Ratio.Center > 1) }

// Lower returns words such as "44% lower".
func (r *row) Lower() string { return r.differs("lower", r.comparison.Ratio.Center < 1) }

func (r *row) differs(direction string, holds bool) string {
	r.claim("significantly "+direction, holds && r.comparison.Significant())
	relation, _ := phrase.Relation(r.comparison)
	return relation
}

// Than returns the "than" or "as" that must follow the words of Higher.
func (r *row) Than() string {
	_, conjunction := phrase.Relation(r.comparison)
	return conjunction
}

// Within returns words such as "within 3%", and claims that the row is equivalent to its baseline.
func (r *row) Within() string {
	r.claim("equivalent", r.comparison.Ratio.Equivalent())
	return "within " + phrase.MaxDeviation(r.comparison.Ratio)
}

// Fails returns words such as "stalls on appends above 1MiB".
func (r *row) Fails() string {
	r.claim("stopped by a limit", r.summary.Limit != nil)
	return r.cell()
}

// NoDowntime returns "", and claims that no trial had an outage.
func (r *row) NoDowntime() string { return r.claim("without downtime", r.summary.NoDowntime) }

func (r *row) claim(what string, holds bool) string {
	return r.draft.claim(fmt.Sprintf("%s: %q is not %s: %s %s",
		filepath.Base(r.Dir), r.label, what, r.cell(), r.change()), holds)
}

// cell returns the row's figure for a table, or why it has none.
func (r *row) cell() string {
	switch {
	case r.summary.Limit != nil:
		return phrase.Limit(r.summary.Limit, 1)
	case r.summary.Status() != answer.StatusOK:
		return r.summary.Status()
	case !r.hasFigure():
		return "none"
	}
	return phrase.Estimate(r.metric, r.summary.Metrics[r.metric.Key])
}

func (r *row) hasFigure() bool {
	hasNoOutage := r.metric.Key == results.MetricDowntime && r.summary.NoDowntime
	return r.summary.Limit == nil && r.summary.Status() == answer.StatusOK && !hasNoOutage
}

// change returns the row's comparison with its interval, or "" if it has none.
func (r *row) change() string {
	switch {
	case !r.hasFigure():
		return ""
	case r.isBaseline:
		return "baseline"
	}
	change, interval := phrase.ChangeCells(r.comparison)
	return phrase.Join(" ", change, interval)
}
