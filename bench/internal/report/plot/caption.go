package plot

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// describeLoop says whether variants ran in a closed or an open loop.
func describeLoop(variants ...*answer.VariantSummary) string {
	var rates []float64
	for _, v := range variants {
		rates = append(rates, v.Variant.Rate())
	}
	lo := slices.Min(rates)
	hi := slices.Max(rates)
	switch {
	case hi == 0:
		return "closed loop"
	case lo == 0:
		return "open loop where a rate is set, and otherwise closed loop"
	case lo == hi:
		return "open loop at " + humanize.Count(hi) + " ops/s"
	}
	return "open loop"
}

// describeRepetitions says how the latencies of some variants were measured.
func describeRepetitions(variants ...*answer.VariantSummary) string {
	text := phrase.Capitalize(describeLoop(variants...))
	if slices.ContainsFunc(variants, func(v *answer.VariantSummary) bool { return v.Trials > 1 }) {
		text += ", all repetitions merged"
	}
	return text + "."
}

// withCondition starts a sentence with the settings under which it holds, if there are any.
func withCondition(settings, sentence string) string {
	if settings == "" {
		return phrase.Capitalize(sentence)
	}
	return "With " + phrase.InSentence(settings) + ", " + sentence
}

// errorBarCaption says what the error bars of a chart are. It returns "" if there are none.
func errorBarCaption(all []chart.Series) string {
	var estimates []stats.Estimate
	for _, p := range chart.Points(all) {
		if p.Y.Hi > p.Y.Lo {
			estimates = append(estimates, p.Y)
		}
	}
	if len(estimates) == 0 {
		return ""
	}
	return "Error bars: " + phrase.IntervalHeading(estimates) + "."
}
