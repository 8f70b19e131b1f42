package analysis

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// caveat returns why a variant's metric can't be compared with its baseline's. It is empty if it can.
func (s *summarizer) caveat(metric string, b, baseline *blockFigures) string {
	return cmp.Or(s.censoring(metric, b), s.censoring(metric, baseline), s.cold(b, baseline), s.cold(baseline, b))
}

// Keys of blockFigures.halves.
const firstHalf, secondHalf = "first", "second"

func (b *blockFigures) setHalves(t *results.Trial) {
	if len(t.Events) == 0 {
		first, second := halves(t, b.variant.Rate() > 0)
		b.halves.set(firstHalf, t.Repetition, first)
		b.halves.set(secondHalf, t.Repetition, second)
	}
}

// cold says that a variant was not warm when it was measured: its warm-up ran out, or it clearly sped up within its
// windows, and more than the other variant did. It is empty otherwise.
func (s *summarizer) cold(b, other *blockFigures) string {
	if b.variant.WarmupIncomplete {
		return stillCold(s.inSentence(b.variant.ID))
	}
	own := stats.PairedRatio(b.halves[secondHalf], b.halves[firstHalf], confidence)
	if own.Lo <= 1+steadyMargin {
		return ""
	}
	speedups := func(of *blockFigures) []float64 { return quotients(of.halves[secondHalf], of.halves[firstHalf]) }
	if stats.PairedRatio(speedups(b), speedups(other), confidence).Lo <= 1 {
		return ""
	}
	return fmt.Sprintf("%s was not warm, since it got %.1fx as fast within its trials; use a longer --warmup",
		s.inSentence(b.variant.ID), own.Center)
}

func stillCold(name string) string {
	return name + " was still getting faster when its warm-up ended; use a longer --warmup"
}

// auditCold warns of variants whose own metrics are those of cold servers.
func auditCold(run *results.Run) (warnings []Warning) {
	for _, v := range run.MeasuredVariants() {
		if v.WarmupIncomplete {
			warnings = append(warnings, Warning{[]string{v.ID}, stillCold("variant " + v.Name)})
		}
	}
	return warnings
}

// censoring says that a variant's metric is only a lower bound; it is empty for an exact one.
func (s *summarizer) censoring(metric string, b *blockFigures) string {
	e := b.estimate(metric)
	if !e.Censored {
		return ""
	}
	m := results.MetricByKey(metric)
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
	boundIsWorse := row.Gate == GateRegression && b.censored(row.Metric) && !baseline.censored(row.Metric) &&
		!b.variant.WarmupIncomplete
	if !boundIsWorse {
		row.Gate = GateInconclusive
		row.Verdict = stats.Inconclusive
	}
	row.Ratio = stats.Estimate{}
	row.MaxLoss = nil
}

// Caveat returns the first caveat among an answer's comparisons; it is empty without any.
func (a *Result) Caveat() string {
	for _, e := range a.Comparisons {
		if e.Caveat != "" {
			return e.Caveat
		}
	}
	return ""
}

// figureOf shows a variant's metric like FigureOf, and says so if it is a lower bound.
func (b *blockFigures) figureOf(metric string) string {
	e := b.estimate(metric)
	if m := results.MetricByKey(metric); e.Censored {
		return m.Quantity + " " + ShowEstimate(m, e)
	}
	return FigureOf(metric, e.Center)
}

// ShowEstimate prints the center of a metric's estimate, and says so if it is a lower bound.
func ShowEstimate(m *results.Metric, e stats.Estimate) string {
	if e.Censored {
		return "at least " + Show(m, e.Center)
	}
	return Show(m, e.Center)
}
