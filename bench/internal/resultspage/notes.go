package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// Notes returns a sentence about the run's worst A/A control, if it has one with an interval, and one
// for each of its violations, failures and warnings.
func (e excerpt) Notes() []string {
	r := e.r
	clauses := slices.Concat([]string{describeControl(r)}, r.Run.Violations(), r.Findings.Failures)
	for i := range r.Summary.Warnings {
		clauses = append(clauses, describeWarning(r, &r.Summary.Warnings[i]))
	}
	var sentences []string
	for _, clause := range clauses {
		if clause == "" {
			continue
		}
		// The name of a setting keeps its case.
		if first, _, _ := strings.Cut(clause, " "); !strings.Contains(first, "=") {
			clause = phrase.Capitalize(clause)
		}
		sentences = append(sentences, doc.EscapeMarkdown(clause)+".")
	}
	return sentences
}

func describeControl(r *report.Report) string {
	control := analysis.WorstControl(r.Summary.Variants)
	if control == nil {
		return ""
	}
	verdict := "was " + phrase.Verdict(control.Ratio)
	if control.Ratio.Significant() {
		verdict = "differed significantly from the baseline, by " + phrase.Delta(control.Ratio)
	}
	return fmt.Sprintf("the A/A control %s (%s)", verdict, phrase.CI(control.Ratio))
}

// irrelevantToRecovery matches the warnings that say only what any fault does, or that concern
// latencies. They do not affect a downtime or a catch-up time.
var irrelevantToRecovery = regexp.MustCompile(`^operations failed|still had no response|accurate latencies$|` +
	`^downtime is checked separately|^warmup=\S+ was given|most gets took less`)

// isIrrelevant reports whether a warning has no bearing on the primary metric of a run.
func isIrrelevant(r *report.Report, warning string) bool {
	metric := r.Run.Experiment.Metric
	isRecovery := metric == results.MetricDowntime || metric == results.MetricCatchUp
	return isRecovery && irrelevantToRecovery.MatchString(warning)
}

// describeWarning words a warning for a reader who has neither the trials nor their names, and who
// needs no advice on how to repeat the run. It returns "" if the page covers the warning otherwise.
func describeWarning(r *report.Report, w *analysis.Warning) string {
	ofVariant := describeSubject(r, w.Variants)
	switch w.Kind {
	case analysis.WarnControlDiffers, analysis.WarnControlInconclusive:
		return ""
	case analysis.WarnDrift:
		return fmt.Sprintf("the trials%s reached no steady state: in their second half, the speed changed by %s (%s)",
			ofVariant, phrase.Delta(w.Estimate), phrase.CI(w.Estimate))
	case analysis.WarnTrial:
		facts := strings.Split(strings.ReplaceAll(w.Message, ": use a longer --duration", ""), "; ")
		facts = slices.DeleteFunc(facts, func(fact string) bool { return isIrrelevant(r, fact) })
		if len(facts) == 0 {
			return ""
		}
		return fmt.Sprintf("in %s%s, %s", humanize.Plural(len(w.Trials), "trial"), ofVariant, strings.Join(facts, "; "))
	case analysis.WarnLostWrites:
		return fmt.Sprintf("the trials%s lost acknowledged writes, which is allowed because %s", ofVariant, w.Message)
	case analysis.WarnReadBackFailed:
		return fmt.Sprintf("after %s%s, the acknowledged writes could not be read back, so any losses are not counted",
			humanize.Plural(len(w.Trials), "trial"), ofVariant)
	case analysis.WarnInvalidTrials:
		total := len(r.Run.TrialsOf("", results.TrialMeasured))
		return fmt.Sprintf("the run excluded %d of its %s as invalid, the first because %s",
			len(w.Trials), humanize.Plural(total, "trial"), withoutAdvice(w.Message))
	default:
		if isIrrelevant(r, w.Message) || strings.HasPrefix(w.Message, results.WarningReadConsistency) {
			return "" // the pages describe the guarantees of each store
		}
		if match := notInterleaved.FindStringSubmatch(w.Message); match != nil {
			var ids []string
			for _, v := range r.Run.Variants {
				if v.Name == match[1] {
					ids = append(ids, v.ID)
				}
			}
			return fmt.Sprintf("the throughput%s was %s ops/s in time slices but %s ops/s alone, "+
				"so it and the variants that it is compared with ran one at a time", describeSubject(r, ids), match[2], match[3])
		}
		return withoutAdvice(report.ShortWarning(r, w))
	}
}

// notInterleaved matches the lab's warning about a variant that time slices would misrepresent.
var notInterleaved = regexp.MustCompile("^" + strings.ReplaceAll(results.WarningNotInterleaved, "%s", "(.+)"))

// describeSubject returns " of" and the only variant that a warning concerns, or the only one of the
// compared stores. Otherwise it returns "".
func describeSubject(r *report.Report, ids []string) string {
	if len(ids) == 1 {
		if variant := describeVariant(r, ids[0]); variant != "" {
			return fmt.Sprintf(" of the variant “%s”", variant)
		}
	}
	var stores []string
	for _, v := range r.Run.Variants {
		if slices.Contains(ids, v.ID) {
			stores = append(stores, v.Params["target"])
		}
	}
	if stores = slices.Compact(stores); len(stores) == 1 && analysis.ComparesStores(r.Run) {
		return " of " + storeName(stores[0])
	}
	return ""
}

// withoutAdvice returns the part of a warning that says what happened.
func withoutAdvice(warning string) string {
	fact, _, _ := strings.Cut(warning, "; ")
	return fact
}
