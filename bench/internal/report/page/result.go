package page

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
)

// ResultID is the ID of the section with the result of a run.
const ResultID = "result"

// resultSection leads the report with what happened, the conclusions, and whatever limits them.
func resultSection(r *report.Report) doc.Section {
	brief := briefResult(r)
	blocks := []doc.Block{brief, fullResult(r)}
	if account := briefAccount(r); len(account.Blocks) > 0 {
		account.Attached = true
		brief.Attached = false
		blocks = []doc.Block{account, brief, fullResult(r)}
	}
	return doc.Section{ID: ResultID, Title: "Result", HideTitle: true, Attached: true, Blocks: blocks}
}

func briefResult(r *report.Report) doc.Section {
	conclusions, moreConclusions := briefConclusions(r)
	failures, moreFailures := abridge(r.Findings.Failures, maxNotes, "more failure")
	return doc.InBrief(
		doc.Conclusions(conclusions),
		doc.Paragraph{Text: moreConclusions},
		failuresNote(failures),
		doc.Note{Severity: doc.Warning, Text: moreFailures},
		doc.Note{Severity: doc.Warning, Label: "INCOMPLETE:", Text: r.Findings.Incomplete},
	)
}

// abridge returns at most limit items. If there are more, it also returns a sentence that counts
// them with the given noun.
func abridge[T any](items []T, limit int, noun string) (shown []T, rest string) {
	if len(items) <= limit {
		return items, ""
	}
	return items[:limit], referToPage(len(items)-limit, noun)
}

// referToPage says how many things the brief report leaves to the page.
func referToPage(n int, noun string) string {
	return "The HTML report has " + humanize.Plural(n, noun) + "."
}

// fullResult also describes the run, which the brief report does above its tables.
func fullResult(r *report.Report) doc.Section {
	conclusions := doc.Conclusions(r.Conclusions())
	var noResult doc.Paragraph
	if len(conclusions) == 0 {
		noResult.Text = NoResult
	}
	return doc.InFull(
		SimulationBanner(r),
		Vetted(r, r.Findings.Stats),
		fullAccounts(r),
		noResult,
		conclusions,
		Shortfalls(r),
		doc.Paragraph{Text: r.DescribeUsualSettings(), Tone: doc.Soft},
		Caveats(len(warningsBesides(r, textsOf(r.Conclusions())))),
		setup(r),
	)
}

// Shortfalls says on a page which variants failed, and whether the run was interrupted.
func Shortfalls(r *report.Report) doc.Section {
	incomplete := doc.Note{Severity: doc.Warning, Label: "Incomplete run.", Text: r.Findings.Incomplete}
	return doc.InFull(failuresNote(r.Findings.Failures), incomplete)
}

// NoResult stands in for the conclusions of a run that has none.
const NoResult = "No result: there are no valid trials."

// Violations lists the consistency violations of a run. It is empty if there are none.
func Violations(run *results.Run) doc.Note {
	violations := run.Violations()
	if len(violations) == 0 {
		return doc.Note{}
	}
	return doc.Note{
		Severity: doc.Alert,
		Label:    "Consistency violations: lost writes, incorrect reads or diverged replicas.",
		Text:     "Don't rely on any result until they are explained.",
		Items:    violations,
	}
}

func failuresNote(failures []string) doc.Note {
	return doc.Note{Severity: doc.Warning, Items: failures}
}

// setup describes the load, the cluster and the schedule of the run.
func setup(r *report.Report) doc.Properties {
	properties := r.Conditions().Properties()
	if n := len(r.Run.MeasuredVariants()); n > 1 {
		order := "sequential"
		if r.Run.Experiment.Interleaved {
			order = "interleaved"
		}
		properties = append(properties, doc.Property{Name: "variants", Value: fmt.Sprintf("%d, %s", n, order)})
	}
	started := doc.Property{Name: "started", Value: phrase.Time(r.Run.Started)}
	return doc.Properties{Layout: doc.Inline, Items: append(properties, started)}
}

// briefConclusions returns the conclusions that the brief report has room for, and a sentence that counts the
// others. An overall conclusion stands for those that it combines.
func briefConclusions(r *report.Report) (shown []doc.Conclusion, rest string) {
	if r.Answer.Overall == nil {
		return abridge(r.Conclusions(), report.MaxDetailedResults, "more result")
	}
	return r.OverallConclusions(), "The HTML report has the result of each load."
}

// reasonSection follows the tables of the brief report with the explanation of the first conclusion.
func reasonSection(r *report.Report) doc.Section {
	conclusions := r.Conclusions()
	if len(conclusions) == 0 || len(conclusions[0].Reasons) == 0 {
		return doc.Section{}
	}
	return doc.InBrief(doc.Paragraph{Text: conclusions[0].Reasons[0]})
}

// SimulationBanner precedes the numbers on a page. It is empty unless the run has simulated variants.
func SimulationBanner(r *report.Report) doc.Note {
	label := results.SimulationOf(r.Run).Label()
	if label == "" {
		return doc.Note{}
	}
	return doc.Note{Severity: doc.Info, Text: "This run is " + label + "."}
}

// Vetted returns the large numbers that a page may show of a run. There are none after a
// consistency violation, and a notable share of failed operations precedes them.
func Vetted(r *report.Report, all doc.Stats) doc.Stats {
	if len(r.Run.Violations()) > 0 {
		return nil
	}
	failures := r.Summary.Failures
	if len(failures) == 0 {
		return all
	}
	worst := failures[0]
	return slices.Concat(doc.Stats{{
		Name:    "Failed operations",
		Value:   humanize.Percent(worst.Share),
		Subject: r.TitleOf(r.Variant(worst.Variant)),
		Tone:    doc.Bad,
	}}, all)
}
