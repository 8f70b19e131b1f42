package page

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// ChecksID is the anchor of the checks on a page.
const ChecksID = "checks"

// checksSection says how far the results can be trusted.
func checksSection(r *report.Report) doc.Section {
	return doc.Section{ID: ChecksID, Title: "Checks", Blocks: []doc.Block{briefChecks(r), fullChecks(r)}}
}

// Caveats is the small print below the large numbers of a page: a link to the warnings, if there are any.
func Caveats(numWarnings int) doc.Paragraph {
	if numWarnings == 0 {
		return doc.Paragraph{}
	}
	text := fmt.Sprintf("See the warnings about this run (%d).", numWarnings)
	return doc.Paragraph{Text: text, Tone: doc.Soft, Link: "#" + ChecksID, LinkText: text}
}

// briefChecks lists the first few violations and warnings, and the passed checks.
func briefChecks(r *report.Report) doc.Section {
	list := func(severity doc.Severity, label string, items []string) doc.Note {
		note := doc.Note{Severity: severity}
		for _, item := range items[:min(len(items), maxNotes)] {
			note.Items = append(note.Items, label+item)
		}
		if len(items) > maxNotes {
			note.Items = append(note.Items, fmt.Sprintf("The HTML report has %d more.", len(items)-maxNotes))
		}
		return note
	}
	return doc.InBrief(
		list(doc.Alert, "VIOLATION: ", r.Run.Violations()),
		list(doc.Warning, "", warningsBesides(r, briefVerdicts(r))),
		doc.Note{Severity: doc.Passed, Text: strings.Join(describePassedChecks(r), " ")},
	)
}

// warningsBesides returns the warnings of a run, except for those that the given sentences quote as the
// reason to withhold a verdict.
func warningsBesides(r *report.Report, sentences []string) []string {
	// The warning of a comparison may have a shorter name for its variant than the run's.
	quotable := slices.Clone(r.Summary.Warnings)
	for _, result := range r.Answer.Results {
		for _, c := range result.Comparisons() {
			if c.Warning != nil {
				quotable = append(quotable, *c.Warning)
			}
		}
	}

	text := strings.Join(sentences, "\n")
	isQuoted := func(w warning.Warning) bool {
		if w.Kind == warning.FewRepetitions {
			return slices.ContainsFunc(r.Answer.Results, func(result answer.Result) bool {
				return strings.Contains(text, phrase.NeedsRepetitions(result.MinRepetitions))
			})
		}
		return len(w.Variants) > 0 && slices.ContainsFunc(quotable, func(q warning.Warning) bool {
			return q.Kind == w.Kind && slices.Equal(q.Variants, w.Variants) && strings.Contains(text, q.String())
		})
	}
	return slices.DeleteFunc(slices.Clone(r.Summary.Warnings), isQuoted).Strings()
}

func textsOf(conclusions []doc.Conclusion) []string {
	var texts []string
	for _, c := range conclusions {
		texts = append(texts, c.Statement())
	}
	return texts
}

// briefVerdicts returns the conclusions that the brief report has room for, and the notes of its tables.
func briefVerdicts(r *report.Report) []string {
	conclusions, _ := briefConclusions(r)
	texts := textsOf(conclusions)
	for _, t := range r.Findings.Tables {
		texts = append(texts, t.Notes...)
	}
	return texts
}

// fullChecks also has what the results leave out, and the variants that were measured for reference.
func fullChecks(r *report.Report) doc.Section {
	var invalid, skipped []string
	for _, t := range r.Run.InvalidTrials() {
		invalid = append(invalid, r.Run.TrialName(t)+": "+t.Problem)
	}
	for _, s := range r.Run.Skipped {
		skipped = append(skipped, s.String())
	}
	return doc.InFull(
		Warnings(warningsBesides(r, textsOf(r.Conclusions()))),
		foldedList("Invalid trials, excluded from the results", invalid),
		foldedList("Skipped variants", skipped),
		PassedChecks(describePassedChecks(r)),
		doc.Fold{Title: "A/A controls and other references", Blocks: tables.References(r)},
		Glossary(r),
	)
}

// Warnings lists warnings for a page.
func Warnings(warnings []string) doc.Fold {
	list := foldedList("Warnings", warnings)
	list.Open = true
	list.Highlight = true
	return list
}

// PassedChecks lists for a page the checks that found nothing.
func PassedChecks(checks []string) doc.Fold { return foldedList("Passed checks", checks) }

func foldedList(title string, items []string) doc.Fold {
	return doc.Fold{Title: fmt.Sprintf("%s (%d)", title, len(items)), Blocks: []doc.Block{doc.Note{Items: items}}}
}

// describePassedChecks returns a short sentence for each check that the run passed, with its coverage. It
// omits checks that covered nothing. A check that did not pass is a warning or a violation instead.
func describePassedChecks(r *report.Report) []string {
	var checks []string
	// Nothing may seem to contradict a violation.
	if len(r.Run.Violations()) == 0 {
		checks = append(checks, readsCheck(r), ReadBackCheck(r.Run.Trials), linearizabilityCheck(r.Run), replicaCheck(r.Run))
	}
	checks = append(checks, ControlCheck(&r.Summary))
	return xslices.Without(checks, "")
}

// readsCheck says how many gets found their key, and how much the scans returned.
func readsCheck(r *report.Report) string {
	if r.Summary.Warnings.Has(warning.Misses) {
		return ""
	}
	reads := r.Run.TotalReads("")
	var gets, scans string
	if reads.Gets > 0 {
		gets = fmt.Sprintf("Gets: %s of %s found their key.",
			humanize.PercentDown(float64(reads.Found)/float64(reads.Gets)), phrase.Count(reads.Gets))
	}
	if keys, known := reads.KeysPerScan(); known {
		scans = fmt.Sprintf("Scans: %.1f keys on average.", keys)
	}
	return phrase.Join(" ", gets, scans)
}

// ReadBackCheck says how many acknowledged keys were read back. It returns "" if none was, or if
// any was lost.
func ReadBackCheck(trials []results.Trial) string {
	var acknowledged, verified int
	var exception string
	for _, t := range trials {
		if t.Limit != nil && t.Limit.Kind == results.LimitStalls && t.VerifiedKeys == 0 {
			exception = " Stalled clusters were not read back."
		}
		if t.LostKeys > 0 { // a violation has the count
			return ""
		}
		acknowledged += t.AckedKeys
		if t.Unverified == "" {
			verified += t.VerifiedKeys
		}
	}
	switch verified {
	case 0:
		return ""
	case acknowledged:
		return fmt.Sprintf("Read-back: all %s keys checked, 0 lost.", phrase.Count(verified)) + exception
	}
	return fmt.Sprintf("Read-back: %s keys sampled (of %s written), 0 lost.",
		phrase.Count(verified), phrase.Count(acknowledged)) + exception
}

// linearizabilityCheck says how many histories are linearizable. It returns "" if any could not be checked.
func linearizabilityCheck(run *results.Run) string {
	var histories, operations, indeterminate, unchecked int
	for _, t := range run.Trials {
		if h := t.Histories; h != nil && !h.IsMostlyIndeterminate() {
			histories += h.Keys
			operations += h.Operations
			indeterminate += h.Indeterminate
			unchecked += h.Inconclusive
		}
	}
	if histories == 0 || unchecked > 0 {
		return ""
	}
	return fmt.Sprintf("Linearizability: %s per-key histories are linearizable (%s operations, %s indeterminate).",
		phrase.Count(histories), phrase.Count(operations), phrase.Count(indeterminate))
}

// replicaCheck says how many nodes had the same state. It returns "" if no two were compared.
func replicaCheck(run *results.Run) string {
	var nodes []int // that were compared in each trial
	for _, t := range run.Trials {
		if t.Replicas != nil && !t.Replicas.IsInconclusive() {
			nodes = append(nodes, len(t.Replicas.Compared))
		}
	}
	if len(nodes) == 0 {
		return ""
	}
	count := fmt.Sprint(slices.Min(nodes))
	if slices.Max(nodes) > slices.Min(nodes) {
		count += fmt.Sprint(" to ", slices.Max(nodes))
	}
	if len(nodes) == 1 {
		return fmt.Sprintf("Replicas: %s nodes have the same state hash.", count)
	}
	return fmt.Sprintf("Replicas: %s nodes have the same state hash in each of %d trials.", count, len(nodes))
}

// ControlCheck gives the interval of the worst A/A control. It returns "" unless there are controls, and all of
// them are equivalent.
func ControlCheck(summary *answer.Summary) string {
	control := answer.WorstControl(summary.Controls)
	if control == nil || !control.Ratio.Equivalent() {
		return ""
	}
	return "A/A control: " + phrase.Equivalence(control.Ratio) + "."
}
