package main

import (
	"fmt"
	"maps"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
)

// Notes returns a sentence about the run's worst A/A control, if it has one with an interval, and one
// for each of its violations, failures and warnings.
func (e excerpt) Notes() []string {
	r := e.r
	clauses := slices.Concat([]string{describeControl(r)}, r.Run.Violations(), r.Findings.Failures)
	for _, w := range mergeFailedReadBacks(r.Summary.Warnings) {
		clauses = append(clauses, describeWarning(r, w))
	}
	var sentences []string
	for _, clause := range clauses {
		if clause != "" {
			sentences = append(sentences, doc.EscapeMarkdown(capitalize(clause))+".")
		}
	}
	return sentences
}

// mergeFailedReadBacks drops the errors of failed read-backs, which quote addresses that mean nothing
// to the reader, and combines the warnings that then differ only in their trials.
func mergeFailedReadBacks(warnings []warning.Warning) []warning.Warning {
	var merged []warning.Warning
	for _, w := range warnings {
		if w.Kind == warning.ReadBackFailed {
			w.Values = nil
			i := slices.IndexFunc(merged, func(other warning.Warning) bool {
				return other.Kind == w.Kind && slices.Equal(other.Variants, w.Variants)
			})
			if i >= 0 {
				merged[i].Trials = slices.Concat(merged[i].Trials, w.Trials)
				continue
			}
		}
		merged = append(merged, w)
	}
	return merged
}

func describeControl(r *report.Report) string {
	control := answer.WorstControl(r.Summary.Controls)
	if control == nil {
		return ""
	}
	verdict := "was " + phrase.Verdict(control.Ratio)
	if control.Ratio.Significant() {
		verdict = "differed significantly from the baseline, by " + phrase.Delta(control.Ratio)
	}
	return phrase.Aside("the A/A control "+verdict, phrase.CI(control.Ratio))
}

// isOmitted reports whether the page leaves a kind of warning out.
func isOmitted(r *report.Report, kind warning.Kind) bool {
	switch kind {
	case warning.ControlDiffers, warning.ControlInconclusive, warning.ReadConsistency:
		return true // the page describes the A/A control, and the guarantees of each store
	case warning.Errors, warning.ShortSliceErrors, warning.Unfinished, warning.InaccurateLatency:
		// These say only what any fault does, or concern latencies.
		return r.Run.Design.IsAbout(results.MetricDowntime, results.MetricCatchUp)
	case warning.NotCaughtUp:
		return r.Run.Design.IsAbout(results.MetricDowntime) // those tables have no catch-up time
	default:
		return false
	}
}

// describeWarning states the fact of a warning for a reader who knows the variants by the names that
// the page gives them, and who needs no advice on how to repeat the run. It returns "" if the page
// omits the warning.
func describeWarning(r *report.Report, w warning.Warning) string {
	if isOmitted(r, w.Kind) {
		return ""
	}
	variant := describeSubject(r, w.Variants)
	w.Values = maps.Clone(w.Values)
	switch {
	case w.Kind == warning.InvalidTrials:
		delete(w.Values, "trial") // the page does not list trials
	case variant != "" && w.Values["variant"] != "":
		w.Values["variant"] = variant
	}
	if w.Subject == "" || len(w.Variants) == 0 {
		return phrase.Join(": ", w.Subject, w.Fact())
	}
	trials := "the trials"
	if len(w.Trials) > 0 {
		trials = humanize.Plural(len(w.Trials), "trial")
	}
	return fmt.Sprintf("in %s, %s", phrase.Join(" of ", trials, variant), w.Fact())
}

// describeSubject names the only variant that a warning concerns, or the only one of the
// compared stores. Otherwise it returns "".
func describeSubject(r *report.Report, ids []string) string {
	if len(ids) == 1 {
		if variant := describeVariant(r, ids[0]); variant != "" {
			return fmt.Sprintf("the variant “%s”", variant)
		}
	}
	var stores []string
	for _, v := range r.Run.Variants {
		if slices.Contains(ids, v.ID) {
			stores = append(stores, v.Target())
		}
	}
	if stores = slices.Compact(stores); len(stores) == 1 && r.Run.ComparesStores() {
		return storeName(stores[0])
	}
	return ""
}
