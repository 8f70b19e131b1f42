package overview

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/humanize"
	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
)

// checksID is the anchor of the checks on the page.
const checksID = "checks"

// briefChecks has what a reader must know to trust the overview, and says where to find more. It
// lists some warnings, and counts the omitted ones.
func briefChecks(o *Overview, shown []string, omitted int) doc.Section {
	var violations, caveats []string
	for _, r := range o.Reports() {
		for _, violation := range r.Run.Violations() {
			violations = append(violations, r.Run.Experiment.Name+": VIOLATION: "+violation)
		}
	}
	if note, isCPUBound := report.CPUNote(o.Reports()); isCPUBound {
		caveats = append(caveats, strings.TrimSuffix(note, "."))
	}
	caveats = append(caveats, shown...)
	if omitted > 0 {
		caveats = append(caveats, "The HTML report has "+humanize.Plural(omitted, "more warning"))
	}
	return doc.Section{ID: checksID, Blocks: []doc.Block{
		doc.Note{Severity: doc.Alert, Items: violations},
		doc.Note{Severity: doc.Warning, Items: problems(o)},
		doc.Note{Severity: doc.Passed, Text: strings.TrimSuffix(readBackCheck(o.Reports()), ".")},
		doc.Note{Severity: doc.Warning, Items: caveats},
		doc.Section{Attached: true, Blocks: doc.Paragraphs(reach(o)...)},
		doc.Commands{Items: paths(o)},
	}}
}

// fullChecks ends the page. Violations and problems are at its top instead.
func fullChecks(o *Overview) doc.Section {
	reports := o.Reports()
	machine := doc.Properties{Layout: doc.Definitions, Items: report.Machine(reports[0].Run.Environment)}
	return doc.Section{ID: checksID, Title: "Checks", Blocks: []doc.Block{
		doc.Paragraph{Text: readBackCheck(reports)},
		report.Warnings(warnings(reports)),
		report.Glossary(),
		doc.Fold{Title: "Machine and build", Blocks: []doc.Block{machine}},
	}}
}

// reach says how much time under load the results cover: in one line, or in one for each experiment if
// they have been checked under sustained load.
func reach(o *Overview) []string {
	reports := o.Reports()
	if !slices.ContainsFunc(reports, func(r *report.Report) bool { return len(r.Run.Sustained) > 0 }) {
		extent := "each cluster was under load for " + report.TimeUnderLoad(reports...)
		if !slices.ContainsFunc(reports, func(r *report.Report) bool { return report.RecordsTimeUnderLoad(r.Run) }) {
			extent = "each trial took " + report.TimeUnderLoad(reports...) + " after a warm-up"
		}
		return []string{fmt.Sprintf("Short-run results: %s; --sustain %v checks them.",
			extent, experiment.DefaultSustain)}
	}
	var lines []string
	for _, r := range reports {
		lines = append(lines, r.Run.Experiment.Name+": "+report.Reach(r))
	}
	return lines
}

// problems lists the variants that failed, and says which results are missing or contradicted.
func problems(o *Overview) []string {
	var problems []string
	for _, r := range o.Reports() {
		prefix := r.Run.Experiment.Name + ": "
		for _, failure := range r.Findings.Failures {
			problems = append(problems, prefix+failure)
		}
		if r.Summary.Contradiction() != nil {
			problems = append(problems, prefix+"DON'T RELY ON THESE RESULTS: "+r.Findings.Headline)
		}
		if note := r.Findings.Incomplete; note != "" {
			problems = append(problems, prefix+"INCOMPLETE: "+note)
		}
	}
	if missing := notRun(o); len(missing) > 0 {
		problems = append(problems, "INCOMPLETE: no results for "+humanize.List(missing))
	}
	return problems
}

// notRun names the parts of the overview that have no run.
func notRun(o *Overview) []string {
	var names []string
	if o.Throughput == nil {
		names = append(names, "throughput")
	}
	if o.ChunkSize == nil {
		names = append(names, "chunk sizes")
	}
	if o.Settings == nil {
		names = append(names, "settings")
	}
	return names
}

// warnings returns each distinct warning once, after the names of its experiments unless all have
// it.
func warnings(reports []*report.Report) []string {
	var warnings []string
	experiments := map[string][]string{}
	for _, r := range reports {
		for _, w := range r.Summary.Warnings {
			text := w.Brief()
			if experiments[text] == nil {
				warnings = append(warnings, text)
			}
			if name := r.Run.Experiment.Name; !slices.Contains(experiments[text], name) {
				experiments[text] = append(experiments[text], name)
			}
		}
	}
	for i, text := range warnings {
		if names := experiments[text]; len(names) < len(reports) {
			warnings[i] = strings.Join(names, ", ") + ": " + text
		}
	}
	return warnings
}

// readBackCheck sums up the read-back of all runs.
func readBackCheck(reports []*report.Report) string {
	var trials []results.Trial
	for _, r := range reports {
		if len(r.Run.Violations()) > 0 { // nothing may seem to contradict a violation
			return ""
		}
		trials = append(trials, r.Run.Trials...)
	}
	return report.ReadBackCheck(trials)
}

// paths says where the HTML report is, and how to open the leader's CPU profile.
func paths(o *Overview) []doc.Command {
	var paths []doc.Command
	dir := results.ShortPath(o.Dir)
	if _, err := os.Stat(filepath.Join(dir, report.HTMLFile)); err == nil { // an overview that was killed has no page
		paths = append(paths, doc.Command{Purpose: "Report", Line: cli.ShellQuote(filepath.Join(dir, report.HTMLFile))})
	}
	if o.Settings != nil && o.Settings.LeaderProfileDir() != "" {
		profile := filepath.Join(o.Settings.LeaderProfileDir(), results.CPUProfileFile)
		if below, err := filepath.Rel(o.Dir, profile); err == nil {
			line := report.PprofViewer + " " + cli.ShellQuote(filepath.Join(dir, below))
			paths = append(paths, doc.Command{Purpose: "Profile", Line: line})
		}
	}
	return paths
}
