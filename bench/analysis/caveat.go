package analysis

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/results"
	"raftlab/bench/stats"
)

// caveat returns why a variant's metric can't be compared with its baseline's. It is empty if it can.
func (s *summarizer) caveat(metric string, b, baseline *blockFigures) string {
	return cmp.Or(s.censoring(metric, b), s.censoring(metric, baseline))
}

// censoring says that a variant's metric is only a lower bound; it is empty for an exact one.
func (s *summarizer) censoring(metric string, b *blockFigures) string {
	e := b.estimate(metric)
	if !e.AtLeast {
		return ""
	}
	m := results.MetricOf(metric)
	return fmt.Sprintf("the %s with %s is %s, which is only a lower bound",
		m.Quantity, s.inSentence(b.variant.ID), ShowEstimate(m, e))
}

// censored reports whether any repetition has only a lower bound of a metric.
func (b *blockFigures) censored(metric string) bool { return slices.Contains(b.atLeast, metric) }

// applyCaveat withdraws the ratio from a row of a gate if it has a caveat. The row is then inconclusive, unless even
// the variant's lower bound is a regression.
func (s *summarizer) applyCaveat(row *Comparison, b, baseline *blockFigures) {
	row.Caveat = s.caveat(row.Metric, b, baseline)
	if row.Caveat == "" {
		return
	}
	boundIsWorse := row.Gate == GateRegression && b.censored(row.Metric) && !baseline.censored(row.Metric)
	if !boundIsWorse {
		row.Gate = GateInconclusive
		row.Verdict = stats.Inconclusive
	}
	row.Ratio = stats.Estimate{}
	row.MaxLoss = nil
}

// caveat returns the first caveat among an answer's comparisons; it is empty without any.
func (a *Answer) caveat() string {
	for _, e := range a.Effects {
		if e.Caveat != "" {
			return e.Caveat
		}
	}
	return ""
}

// figureOf shows a variant's metric like FigureOf, and says so if it is a lower bound.
func (b *blockFigures) figureOf(metric string) string {
	e := b.estimate(metric)
	if m := results.MetricOf(metric); e.AtLeast {
		return m.Quantity + " " + ShowEstimate(m, e)
	}
	return FigureOf(metric, e.Center)
}

// ShowEstimate prints the center of a metric's estimate, and says so if it is a lower bound.
func ShowEstimate(m *results.Metric, e stats.Estimate) string {
	if e.AtLeast {
		return "at least " + Show(m, e.Center)
	}
	return Show(m, e.Center)
}
