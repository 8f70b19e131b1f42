package analysis

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
)

// checkInconclusiveRates returns one warning about the open loops that have neither sustained nor missed their
// rates. With events, a cluster is not expected to keep up at all times.
func checkInconclusiveRates(variants []answer.VariantSummary) []warning.Warning {
	var ids, names, rates, otherRates []string
	for i := range variants {
		v := &variants[i]
		if v.Variant.Role != results.RoleMeasured {
			continue
		}
		rate := v.Variant.Field(param.Rate.Name).Flag()
		if !v.Worked() || !v.Inconclusive || v.Variant.HasEvents() {
			otherRates = append(otherRates, rate)
			continue
		}
		ids = append(ids, v.Variant.ID)
		names = append(names, v.Variant.Name)
		if !slices.Contains(rates, rate) {
			rates = append(rates, rate)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	w := warning.RateInconclusive.New("rates", humanize.List(rates)).About(ids...)
	if slices.ContainsFunc(rates, func(rate string) bool { return slices.Contains(otherRates, rate) }) {
		w.Subject = humanize.List(names) // the rates do not tell which variants are meant
	}
	return []warning.Warning{w}
}
