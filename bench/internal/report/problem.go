package report

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report/phrase"
)

// failures returns one line for each variant that failed or had too many errors, with the reason.
// A regression gate has none, because its table shows the problem of each row.
func (r *Report) failures() []string {
	if r.Summary.Gate != "" {
		return nil
	}
	if r.Run.Tuning != nil {
		return r.tuningExclusions()
	}
	var lines []string
	for _, result := range r.Summary.Results {
		conditions := ""
		if len(r.Summary.Results) > 1 {
			conditions = phrase.Settings(result.Conditions, r.Run.Experiment.Axes)
		}
		ids := result.Variants
		comparisons := result.Comparisons
		if result.Combined != nil {
			ids = append(slices.Clone(ids), result.Combined.Variant)
			comparisons = append(slices.Clone(comparisons), *result.Combined)
		}

		for _, id := range ids {
			v := r.Variant(id)
			unnamed := "The baseline"
			if len(ids) == 1 {
				unnamed = "The benchmark"
			}
			name := cmp.Or(phrase.Join(" ", conditions, v.Name), unnamed)
			i := slices.IndexFunc(comparisons, func(c analysis.Comparison) bool { return c.Variant == id })
			switch {
			case v.Limit != nil: // a result, which the conclusion and the table state
			case v.Failed:
				lines = append(lines, phrase.Join(": ", name+" failed", v.Error))
			case i >= 0 && comparisons[i].Fails():
				lines = append(lines, name+" is excluded: "+phrase.Problem(&comparisons[i]))
			}
		}
	}
	return lines
}
