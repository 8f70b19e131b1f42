// Package diff compares two recorded runs, which it calls A and B.
//
// The repetitions of a run show the noise within that run, but not how far the machine has drifted since the other
// one. So only simulated variants that did not depend on the machine get a verdict.
package diff

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
	"raftlab/internal/printable"
)

// labels name the two sides. Every array of two in this package is in this order.
var labels = [2]string{"A", "B"}

// Side is a run or an overview.
type Side struct {
	// Dir is its directory.
	Dir string
	// Reports has the run, or the runs of the overview. It must not be empty.
	Reports []*report.Report
}

func (s Side) isOverview() bool { return s.Dir != s.Reports[0].Dir }

// Digest returns what has changed from a to b, as a document for the terminal. The error is a
// *results.UsageError, unless the sides have variants in common and only lack valid trials of them.
func Digest(a, b Side, judge Judge) (doc.Document, error) {
	sides := [2]Side{a, b}
	if err := validate(sides); err != nil {
		return doc.Document{}, err
	}
	parts, err := match(sides)
	if err != nil {
		return doc.Document{}, err
	}
	pairs := slices.Concat(parts...)
	if !slices.ContainsFunc(pairs, pair.worked) {
		i := slices.IndexFunc(pairs[0].variants[:], func(v variant) bool { return !v.Worked() })
		return doc.Document{}, fmt.Errorf("no variant has a result in both runs: %s has %s",
			sides[i].Dir, pairs[0].variants[i].problem())
	}

	d := doc.Document{Compact: true}
	for i, s := range sides {
		text := fmt.Sprintf("%s  %s · %s", labels[i], s.Dir, phrase.Time(s.Reports[0].Run.Started))
		text = phrase.Join(" · ", text, results.SimulationOf(s.Reports[0].Run).Note())
		d.Preface = append(d.Preface, doc.Paragraph{Text: text})
	}
	d.Sections = append(d.Sections, differencesSection(pairs))
	for _, part := range parts {
		d.Sections = append(d.Sections, changesSection(part, commonDifferences(pairs)))
		if len(part) == 1 {
			d.Sections = append(d.Sections, stageSections(part[0])...)
		}
	}
	notes := slices.Concat(caveats(a, 0, pairs), caveats(b, 1, pairs))
	notes = append(notes, verdicts(pairs, judge), doc.Paragraph{Text: missingVerdicts(pairs)})
	d.Sections = append(d.Sections, doc.Section{Blocks: notes})
	if slices.ContainsFunc(pairs, pair.isInRealTime) {
		d.Sections = append(d.Sections, profilesSection(pairs))
	}
	return d, nil
}

func (v variant) dependsOnMachine() bool {
	return slices.Contains(v.report.Run.MachineDependentVariants(), v.Variant.ID)
}

func (p pair) isInRealTime() bool {
	return !p.variants[0].Variant.IsSimulated() && !p.variants[1].Variant.IsSimulated()
}

func validate(sides [2]Side) error {
	a, errA := os.Stat(sides[0].Dir)
	b, errB := os.Stat(sides[1].Dir)
	if errA == nil && errB == nil && os.SameFile(a, b) {
		return results.Usagef("%s and %s are the same run; name two different ones", sides[0].Dir, sides[1].Dir)
	}
	return nil
}

// problem says what has gone wrong with a variant, as the object of "has", or returns "".
func (v variant) problem() string {
	reason, _, _ := strings.Cut(v.Error, "\n")
	switch {
	case v.Failed:
		return phrase.Join(": ", "failed", reason)
	case v.NotDurable:
		return "puts that are " + answer.StatusNotDurable
	case v.Trials == 0:
		return phrase.Join(": ", "no valid trial", reason)
	case v.OutOfClients:
		return "a load that is " + answer.StatusOutOfClients
	case v.Overloaded:
		return "an " + answer.StatusOverloaded + " cluster"
	case reason != "":
		return "a trial that was excluded: " + reason
	case v.Errors > 0:
		return humanize.Plural(int(v.Errors), "failed operation")
	}
	return ""
}

// profilesSection has a command for each variant that both sides have profiled in the same way.
func profilesSection(pairs []pair) doc.Section {
	var commands []doc.Block
	for _, p := range pairs {
		a, sharedA := p.variants[0].profile()
		b, sharedB := p.variants[1].profile()
		if a == "" || b == "" || sharedA != sharedB {
			continue
		}
		line := fmt.Sprintf("%s -diff_base \\\n  %s \\\n  %s",
			profiles.PprofViewer, printable.ShellQuote(a), printable.ShellQuote(b))
		commands = append(commands, doc.Paragraph{Text: p.name}, doc.Code(line))
	}
	if commands == nil {
		return doc.Section{Attached: true, Blocks: doc.Paragraphs("The runs have no CPU profiles that can be compared.")}
	}
	return doc.Section{Title: "Change in the CPU profile, per operation", Blocks: commands}
}

// profile returns the path of the CPU profile of the variant's leader, or "", and whether it also covers
// the other nodes and the load generator.
func (v variant) profile() (path string, shared bool) {
	for _, t := range v.report.Run.ProfiledTrials(v.Variant.ID) {
		if t.LeaderProfile != nil && t.Outcome == results.OutcomeOK {
			return profiles.PerOperation(v.report, t.LeaderProfile), t.LeaderProfile.Shared
		}
	}
	return "", false
}
