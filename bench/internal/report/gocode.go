package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// WriteGo writes the settings of the runs' best variants as one Go source file. If there are none,
// it writes a comment that says why. It fails only if w does.
func WriteGo(w io.Writer, reports []*Report) error {
	_, err := io.WriteString(w, goCode(reports...))
	return err
}

func goCode(reports ...*Report) string {
	var best []*results.Variant
	var omissions strings.Builder
	for _, r := range reports {
		variants, omitted := bestVariants(r)
		best = append(best, variants...)
		for _, reason := range omitted {
			omissions.WriteString("// " + reason + "\n")
		}
	}
	code, err := experiment.GoCode(best...)
	switch {
	case err != nil:
		return fmt.Sprintf("// No code could be generated:\n// %s\n", doc.Sanitize(err.Error()))
	case omissions.Len() > 0:
		return phrase.Join("\n", code, omissions.String())
	case code == "":
		return "// No settings: either there is no best variant, or this program doesn't know its settings.\n" +
			"// That is the case for external clusters, and for targets of another program or version.\n"
	}
	return code
}

// bestVariants returns the best variant of each result, prepared for [experiment.GoCode]: Name
// holds the conditions and any reservations, and Params the compared settings. If the run compares
// anything, results about a single variant are left out. So are those that don't show raftkv to be
// the best of several targets, for each of which omitted has a sentence.
func bestVariants(r *Report) (variants []*results.Variant, omitted []string) {
	anyComparison := slices.ContainsFunc(r.Summary.Results, isComparison)
	for i, result := range r.Summary.Results {
		if result.Best == "" || anyComparison && !isComparison(result) {
			continue
		}
		if !favorsRaftkv(r, &result) {
			subject := phrase.Join(" for ", "No settings", r.FormatConditions(result.Conditions))
			omitted = append(omitted, doc.Sanitize(subject)+": the run did not show raftkv to be the best target.")
			continue
		}
		v := r.Variant(result.Best).Variant
		if v.Config == nil {
			continue
		}
		finding := r.Findings.finding(i)
		name := cmp.Or(finding.BestName, describeBest(&result, r.Variant(result.Best).Name))
		v.ID = ""
		v.Name = doc.Sanitize(phrase.Join(": ", r.FormatConditions(result.Conditions), name))
		v.Params = comparedSettings(&result, &v, finding.Compared)
		variants = append(variants, &v)
	}
	return variants, omitted
}

// favorsRaftkv reports whether a result's best variant runs raftkv, and is significantly better
// than the variants of all other targets. A run of a single target always favors that target.
func favorsRaftkv(r *Report, result *analysis.Result) bool {
	isRaftkv := func(target string) bool { return results.TargetOf(target).RunsNodes() }
	isOther := func(id string) bool { return !isRaftkv(r.Variant(id).Variant.Params["target"]) }
	targets := r.ValuesOf("target")
	switch {
	case len(targets) == 1, !slices.ContainsFunc(targets, func(target string) bool { return !isRaftkv(target) }):
		return true
	case isOther(result.Best):
		return false
	case !slices.ContainsFunc(result.Variants, isOther):
		return true
	case result.Best != result.Baseline:
		return result.Kind == analysis.UseBest && !slices.ContainsFunc(result.Contenders, isOther)
	}
	isUndefeated := func(c analysis.Comparison) bool {
		return isOther(c.Variant) && c.Verdict != stats.Worse && !c.Fails()
	}
	return result.Conclusive() && !slices.ContainsFunc(result.Comparisons, isUndefeated)
}

// comparedSettings returns the best variant's values for the settings that a result compares, which
// include the unchanged ones.
func comparedSettings(result *analysis.Result, best *results.Variant, unchanged []string) map[string]string {
	settings := map[string]string{}
	for axis, value := range best.Params {
		if result.Conditions[axis] == "" {
			settings[axis] = value
		}
	}
	for _, name := range unchanged {
		settings[name] = best.Config[name]
	}
	return settings
}

// describeBest follows the name of a result's best variant with any reservations.
func describeBest(result *analysis.Result, name string) string {
	name = result.Best + " " + name
	switch {
	case !result.Conclusive():
		name += ", inconclusive"
	case result.Kind == analysis.TradeOff:
		name += ", a trade-off"
	case len(result.Contenders) > 0:
		name += ", not significantly better than every other variant"
	}
	return name
}
