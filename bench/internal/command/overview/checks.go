package overview

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/internal/humanize"
	"raftlab/internal/printable"
)

// partChecks has what invalidates the results of one run, or is missing from them.
func partChecks(r *report.Report) doc.Section {
	var violations []string
	for _, violation := range r.Run.Violations() {
		violations = append(violations, "VIOLATION: "+violation)
	}
	return doc.InBrief(
		doc.Note{Severity: doc.Alert, Items: violations},
		doc.Note{Severity: doc.Warning, Items: runProblems(r)},
	)
}

// firstWarning has one warning that is not about noise. More would push the results off the screen.
func firstWarning(o *Overview) doc.Note {
	all := warnings(o.Reports(), false)
	if len(all) > 1 {
		all = []string{phrase.Aside(all[0], "the report has "+humanize.Plural(len(all)-1, "more warning"))}
	}
	return doc.Note{Severity: doc.Warning, Items: all}
}

// briefChecks has what concerns all parts, and says where to find more.
func briefChecks(o *Overview) doc.Section {
	return doc.Section{ID: page.ChecksID, Blocks: []doc.Block{
		doc.Note{Severity: doc.Warning, Items: missingParts(o)},
		firstWarning(o),
		noiseLine(o),
		doc.Note{Severity: doc.Passed, Text: strings.TrimSuffix(readBackCheck(o.Reports()), ".")},
		doc.Commands{Items: paths(o)},
	}}
}

// fullChecks ends the page. Violations and problems are at its top instead.
func fullChecks(o *Overview) doc.Section {
	reports := o.Reports()
	machine := doc.Properties{Layout: doc.Definitions, Items: report.Machine(reports[0].Run.Environment)}
	return doc.Section{ID: page.ChecksID, Title: "Checks", Blocks: []doc.Block{
		doc.Paragraph{Text: readBackCheck(reports)},
		page.Warnings(warnings(reports, true)),
		noiseRemedies(o),
		page.PassedChecks(controlChecks(reports)),
		page.Glossary(reports...),
		doc.Fold{Title: "Machine and build", Blocks: []doc.Block{machine}},
	}}
}

// problems lists the runProblems of all runs, and the parts without a run.
func problems(o *Overview) []string {
	var problems []string
	for _, r := range o.Reports() {
		for _, problem := range runProblems(r) {
			problems = append(problems, r.Run.Experiment.Name+": "+problem)
		}
	}
	return append(problems, missingParts(o)...)
}

// runProblems lists the variants that failed, and says whether results are missing.
func runProblems(r *report.Report) []string {
	problems := slices.Clone(r.Findings.Failures)
	if note := r.Findings.Incomplete; note != "" {
		problems = append(problems, "INCOMPLETE: "+note)
	}
	return problems
}

// missingParts says which parts were skipped and why, and which others have no run.
func missingParts(o *Overview) []string {
	var lines, notRun []string
	for _, part := range o.Plan {
		switch {
		case part.Skipped != "":
			lines = append(lines, "Skipped "+part.Dir+": "+part.Skipped)
		case o.Runs[part.Dir] == nil:
			notRun = append(notRun, part.Dir)
		}
	}
	if len(notRun) > 0 {
		lines = append(lines, "INCOMPLETE: no results for "+humanize.List(notRun))
	}
	return lines
}

// controlChecks returns the intervals of the A/A controls that are equivalent, each after the name of its
// experiment.
func controlChecks(reports []*report.Report) []string {
	var texts []string
	for _, r := range reports {
		if check := page.ControlCheck(&r.Summary); check != "" {
			texts = append(texts, r.Run.Experiment.Name+": "+check)
		}
	}
	return texts
}

// warnings returns each distinct warning once, after the names of its experiments unless all have
// it. Those about noise have no remedy, because noiseRemedies has one for each part.
func warnings(reports []*report.Report, includesNoise bool) []string {
	var warnings []string
	experiments := map[string][]string{}
	for _, r := range reports {
		for _, w := range r.Summary.Warnings {
			text := w.Brief()
			if isNoise(w) {
				if !includesNoise {
					continue
				}
				text = w.WithoutRemedy()
			}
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
	return page.ReadBackCheck(trials)
}

// paths says where the HTML report is, and how to open the leader's CPU profile.
func paths(o *Overview) []doc.Command {
	var paths []doc.Command
	dir := rundir.ShortPath(o.Dir)
	if _, err := os.Stat(filepath.Join(dir, page.HTMLFile)); err == nil { // an overview that was killed has no page
		paths = append(paths, doc.Command{Purpose: "Report", Line: printable.ShellQuote(filepath.Join(dir, page.HTMLFile))})
	}
	if r := o.Reports()[0]; profiles.LeaderDir(r) != "" {
		profile := filepath.Join(profiles.LeaderDir(r), results.CPUProfileFile)
		if below, err := filepath.Rel(o.Dir, profile); err == nil {
			line := profiles.PprofViewer + " " + printable.ShellQuote(filepath.Join(dir, below))
			paths = append(paths, doc.Command{Purpose: "Profile", Line: line})
		}
	}
	for i := range paths {
		paths[i].Local = true
	}
	return paths
}
