package report

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/experiment"
	"raftlab/internal/cli"
)

// nextStepsSection suggests commands to run next. A page also has what it takes to reproduce its run.
func nextStepsSection(reports []*Report) doc.Section {
	r := reports[0]
	steps := nextSteps(reports...)
	fold := func(title string, content doc.Block) doc.Fold {
		return doc.Fold{Title: title, Blocks: []doc.Block{content}}
	}
	return doc.Section{ID: "next", Title: "Next steps", Blocks: []doc.Block{
		doc.InBrief(doc.Commands{Items: slices.Concat(viewSteps(reports), profileSteps(reports), steps)}),
		doc.InFull(
			doc.Commands{Items: steps},
			fold("Experiment definition", doc.Code(r.Run.Experiment.Source)),
			fold("Machine and build", doc.Properties{Layout: doc.Definitions, Items: environment(r)}),
			fold("Best settings as Go code", doc.Code(goCode(r))),
		),
	}}
}

// viewSteps says how to get from the terminal to the HTML report. It returns nil if the run did not
// record its command line.
func viewSteps(reports []*Report) []doc.Command {
	first := reports[0]
	if len(first.Run.Command) == 0 {
		return nil
	}
	var steps []doc.Command
	page := filepath.Join(first.Dir, HTMLFile)
	if _, err := os.Stat(page); err == nil { // a run that was killed has no page
		location := cli.ShellQuote(page)
		if len(reports) > 1 {
			location = HTMLFile + " in each run directory"
		}
		steps = append(steps, doc.Command{Purpose: "Open the HTML report", Line: location})
	}
	return append(steps, doc.Command{Purpose: "Browse all runs", Line: first.Program() + " view"})
}

// nextSteps suggests commands to run next. It returns nil if the run did not record its command
// line.
func nextSteps(reports ...*Report) []doc.Command {
	first := reports[0]
	if len(first.Run.Command) == 0 {
		return nil
	}
	program := first.Program()

	var steps []doc.Command
	for i, r := range reports {
		repetitions := r.Findings.Repetitions
		if repetitions == 0 {
			continue
		}
		name := "Narrow the intervals"
		if !r.Run.Complete { // nothing suggests that the planned repetitions are too few
			name = "Repeat the full run"
			repetitions = r.Run.Experiment.Repetitions
		}
		if len(reports) > 1 {
			name += fmt.Sprintf(" of experiment %d", i+1)
		}
		steps = append(steps, doc.Command{Purpose: name, Line: r.RerunCommand("--repetitions", strconv.Itoa(repetitions))})
	}

	if len(reports) == 1 {
		steps = append(steps, first.Findings.Steps...)
	}
	if len(reports) == 1 && first.Dir != "" && !first.Findings.Provisional {
		best, _ := bestVariants(first)
		if code, _ := experiment.GoCode(best...); code != "" {
			command := program + " report " + cli.ShellQuote(first.Dir) + " --format go"
			steps = append(steps, doc.Command{Purpose: "Print the settings as Go code", Line: command})
		}
	}
	return append(steps, doc.Command{Purpose: "List other experiments", Line: program + " list"})
}

// Program returns the first word of the run's command line, quoted for a shell, or "" if the run did
// not record it.
func (r *Report) Program() string {
	if len(r.Run.Command) == 0 {
		return ""
	}
	return cli.ShellQuote(r.Run.Command[0])
}

// RerunCommand returns the run's command line with the given value for a flag. It drops --out, so
// that the command writes to a new directory.
func (r *Report) RerunCommand(flag, value string) string {
	return strings.Join(append(CommandWithout(r, "--out", flag), flag, value), " ")
}

// CommandWithout returns the quoted words of the run's command, less some flags and their values.
func CommandWithout(r *Report, dropped ...string) []string {
	var words []string
	for i, arg := range r.Run.Command {
		name, _, _ := strings.Cut(arg, "=")
		isDroppedValue := i > 0 && slices.Contains(dropped, r.Run.Command[i-1])
		if !isDroppedValue && !slices.Contains(dropped, name) {
			words = append(words, cli.ShellQuote(arg))
		}
	}
	return words
}
