package findings

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
)

// OfRateCurve words the run of a curve of rates.
func OfRateCurve(r *report.Report) report.Findings {
	f := newFindings(r, func(r *report.Report, curve *answer.Result) []string {
		return withRemarks(r, curve, describeRates(r, curve))
	})
	f.Stats = rateStats(r)
	f.Chart = plot.Saturation(r, results.MetricP50) // every report has the one of p99
	for _, t := range f.Tables {
		for i, row := range t.Rows {
			if v := r.Variant(row.Variant); row.Verdict == "" && (v.Inconclusive || v.NeedsAllCPU()) {
				t.Rows[i].Verdict = "inconclusive"
			}
			t.Rows[i].Priority = doc.Essential
		}
	}
	f.Failures = failures(r, false) // overload is a point on a curve, which the table marks
	return f
}

// highestSustained returns the point of a curve with the highest rate that the cluster has sustained, below the
// first that it has missed or that had notable failures. next is the point above it. Either may be nil.
func highestSustained(r *report.Report, curve *answer.Result) (sustained, next *answer.VariantSummary) {
	var points []*answer.VariantSummary
	for _, id := range curve.Variants() {
		// A point without a trial says nothing, and neither does a closed loop.
		if v := r.Variant(id); v.Variant.Rate() > 0 && (v.Trials > 0 || v.Failed) {
			points = append(points, v)
		}
	}
	slices.SortFunc(points, func(a, b *answer.VariantSummary) int {
		return cmp.Compare(a.Variant.Rate(), b.Variant.Rate())
	})
	for _, v := range points {
		isOwn := func(f answer.Failures) bool { return f.Variant == v.Variant.ID }
		next = cmp.Or(next, v)
		if v.Failed || v.MissesRate() || slices.ContainsFunc(r.Summary.Failures, isOwn) {
			break
		}
		if !v.Inconclusive && !v.NeedsAllCPU() {
			sustained = v
			next = nil
		}
	}
	return sustained, next
}

// describeRates states the highest rate of a curve that was sustained, with its p99.
func describeRates(r *report.Report, curve *answer.Result) string {
	sustained, next := highestSustained(r, curve)
	switch {
	case sustained == nil && next == nil:
		return "No rate has a valid trial."
	case sustained == nil && next.Worked() && next.MissesRate():
		return fmt.Sprintf("%s even at %s.", phrase.RateLimit(next), formatRate(next))
	case sustained == nil && (next.Inconclusive || next.NeedsAllCPU()):
		return "No rate is known to be sustained."
	case sustained == nil:
		return fmt.Sprintf("The lowest rate, %s, was not sustained.", formatRate(next))
	}
	text := "The highest sustained rate was " + formatRate(sustained)
	if next == nil {
		text = "Every rate was sustained, up to " + formatRate(sustained)
	}
	if p99 := tables.MetricCell(sustained, results.MetricP99).Text; p99 != "" {
		text += ", with a p99 of " + p99
	}
	switch {
	case next == nil || !next.Worked():
	case next.OutOfClients:
		return fmt.Sprintf("%s at %s. %s.", phrase.RateLimit(next), formatRate(next), text)
	case next.NeedsAllCPU():
		return fmt.Sprintf("%s. A real node may not sustain %s, which took nearly all of the simulated CPU.",
			text, formatRate(next))
	case next.Inconclusive:
		return fmt.Sprintf("%s. The window is too short to tell whether %s can be sustained.", text, formatRate(next))
	}
	return text + "."
}

// formatRate formats the rate that a variant offers.
func formatRate(v *answer.VariantSummary) string { return humanize.Count(v.Variant.Rate()) + " ops/s" }

// rateStats shows the highest sustained rate and its p99, for as many curves as fit into a row.
func rateStats(r *report.Report) doc.Stats {
	if 2*len(r.Answer.Results) > statsPerRow {
		return nil
	}
	var list doc.Stats
	for i := range r.Answer.Results {
		if v, _ := highestSustained(r, &r.Answer.Results[i]); v != nil {
			rate := doc.Stat{Name: "Highest sustained rate", Value: humanize.Count(v.Variant.Rate()), Unit: "ops/s"}
			if len(r.Answer.Results) > 1 {
				rate.Subject = r.Heading(&r.Answer.Results[i])
			}
			list = append(list, rate, MetricStat(r, v, results.MetricP99))
		}
	}
	return list.Shown()
}
