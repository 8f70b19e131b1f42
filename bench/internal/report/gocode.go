package report

import (
	"fmt"
	"io"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

// WriteGo writes the settings of the runs' best variants as one Go source file. If there are none,
// it writes a comment that says why. It fails only if w does.
func WriteGo(w io.Writer, reports []*Report) error {
	_, err := io.WriteString(w, goCode(reports...))
	return err
}

func goCode(reports ...*Report) string {
	var best []*results.Variant
	for _, r := range reports {
		best = append(best, r.bestVariants()...)
	}
	code, err := experiment.GoCode(best...)
	switch {
	case err != nil:
		return fmt.Sprintf("// No code could be generated:\n// %s\n", sanitize(err.Error()))
	case code == "":
		return "// No settings: either there is no best variant, or this program doesn't know its settings.\n" +
			"// That is the case for external clusters, and for targets of another program or version.\n"
	}
	return code
}

// bestVariants returns the best variant of each result, prepared for [experiment.GoCode]: Name
// holds the conditions and any reservations, and Params the compared settings. If the run compares
// anything, results about a single variant are left out.
func (r *Report) bestVariants() []*results.Variant {
	anyComparison := slices.ContainsFunc(r.Summary.Results, isComparison)
	var variants []*results.Variant
	for _, result := range r.Summary.Results {
		if result.Best == "" || anyComparison && !isComparison(result) {
			continue
		}
		v := r.variant(result.Best).Variant
		if v.Config == nil {
			continue
		}
		v.ID = ""
		v.Name = sanitize(r.describeBest(&result))
		v.Params = r.comparedSettings(&result)
		variants = append(variants, &v)
	}
	return variants
}

// comparedSettings returns the best variant's values for the settings that a result compares.
func (r *Report) comparedSettings(result *analysis.Result) map[string]string {
	best := &r.variant(result.Best).Variant
	settings := map[string]string{}
	for axis, value := range best.Params {
		if result.Conditions[axis] == "" {
			settings[axis] = value
		}
	}
	if result.Kind == analysis.Ranking { // each variant has only the setting that it changes
		for _, c := range result.Comparisons {
			for name := range r.variant(c.Variant).Variant.Params {
				settings[name] = best.Config[name]
			}
		}
	}
	return settings
}

func (r *Report) describeBest(result *analysis.Result) string {
	name := result.Best + " " + r.variant(result.Best).Name
	if result.Kind == analysis.Ranking && result.Best == result.Baseline {
		name = "the defaults"
	}
	switch {
	case !result.Conclusive():
		name += ", inconclusive"
	case result.Kind == analysis.TradeOff:
		name += ", a trade-off"
	case len(result.Contenders) > 0:
		name += ", not significantly better than every other variant"
	}
	return joinNonEmpty(": ", r.formatConditions(result.Conditions), name)
}
