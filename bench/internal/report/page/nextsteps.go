package page

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/printable"
)

// nextStepsSection points to the HTML report and the profile, and gives the remedies that the run
// needs. A page also has what it takes to reproduce its run.
func nextStepsSection(r *report.Report) doc.Section {
	steps := nextSteps(r)
	machine := doc.Properties{Layout: doc.Definitions, Items: environment(r)}
	return doc.Section{ID: "next", Title: "Next steps", Blocks: []doc.Block{
		doc.InBrief(doc.Commands{Items: append(localSteps(r), steps...)}),
		doc.InFull(
			doc.Commands{Items: steps},
			doc.Fold{Title: "Experiment definition", Blocks: definition(r)},
			doc.Fold{Title: "Machine and build", Blocks: []doc.Block{machine}},
		),
	}}
}

// localSteps says how to open the HTML report and the profiles.
func localSteps(r *report.Report) []doc.Command {
	steps := append(viewSteps(r), profiles.Steps(r)...)
	for i := range steps {
		steps[i].Local = true
	}
	return steps
}

// viewSteps says where the HTML report is.
func viewSteps(r *report.Report) []doc.Command {
	page := filepath.Join(r.Dir, HTMLFile)
	if _, err := os.Stat(page); err != nil || r.Dir == "" { // a run that was killed has no page
		return nil
	}
	return []doc.Command{{Purpose: "Report", Line: printable.ShellQuote(page)}}
}

// nextSteps returns the commands that the conclusions and the warnings ask for. It returns nil if
// the run did not record its request.
func nextSteps(r *report.Report) []doc.Command {
	if r.Run.Request.Program == "" {
		return nil
	}

	steps := r.Findings.Commands()
	for _, step := range []doc.Command{rerunStep(r), openLoopStep(r)} {
		if step.Line != "" {
			steps = append(steps, step)
		}
	}
	return steps
}

// openLoopStep returns the command that repeats a closed loop at the rate that a warning asks for. It has no line
// if none does.
func openLoopStep(r *report.Report) doc.Command {
	for _, w := range r.Summary.Warnings {
		if w.Kind == warning.HiddenDowntime || w.Kind == warning.CoordinatedOmission {
			open := r.Run.Request.Without(param.Clients.Name, param.ThinkTime.Name)
			return doc.Command{Purpose: "Open loop", Line: open.WithSetting(param.Rate.Name, w.Values["rate"]).String()}
		}
	}
	return doc.Command{}
}

// rerunStep returns the command that repeats a run with everything that its conclusions and warnings
// ask for. It has no line if they ask for nothing.
func rerunStep(r *report.Report) doc.Command {
	if !r.Run.Complete && r.Findings.Repetitions > 0 { // nothing suggests that the plan was too small
		line := withRepetitions(r.Run.Request, r.Run.Experiment.Repetitions).String()
		return doc.Command{Purpose: "Repeat the full run", Line: line}
	}

	warnings := slices.Clone(r.Summary.Warnings)
	for _, v := range r.Summary.Variants {
		if w := r.ComparisonOf(v.Variant.ID).Warning; w != nil {
			warnings = append(warnings, *w)
		}
	}
	switch longer, isLonger := withLongerTrials(r, warnings); {
	case isLonger:
		// More repetitions of trials that are too short would not help, but too few never give a verdict.
		if r.Findings.Repetitions > 0 && warnings.Has(warning.FewRepetitions) {
			longer = withRepetitions(longer, r.Findings.Repetitions)
		}
		return doc.Command{Purpose: "Run longer trials", Line: longer.String()}
	case r.Findings.Repetitions > 0:
		line := withRepetitions(r.Run.Request, r.Findings.Repetitions).String()
		return doc.Command{Purpose: "Narrow the intervals", Line: line}
	}
	return doc.Command{}
}

// RemeasureCommand returns the command that repeats a run with the longer trials that some of its warnings
// ask for, or else with twice the repetitions.
func RemeasureCommand(r *report.Report, warnings warning.List) string {
	if longer, isLonger := withLongerTrials(r, warnings); isLonger {
		return longer.String()
	}
	return withRepetitions(r.Run.Request, 2*r.Run.Experiment.Repetitions).String()
}

func withRepetitions(r request.Request, n int) request.Request {
	return r.WithMeasure("repetitions", strconv.Itoa(n))
}

// withLongerTrials returns the run's request with the lengths that its conclusions and some warnings ask for, and
// whether they ask for any.
func withLongerTrials(r *report.Report, warnings warning.List) (longer request.Request, isLonger bool) {
	lengths := map[string]time.Duration{"duration": r.Findings.Duration}
	for _, w := range warnings {
		if remedy, ok := r.Run.LengthRemedy(w); ok {
			lengths[remedy.Option] = max(lengths[remedy.Option], remedy.Length)
		}
	}
	longer = r.Run.Request
	for _, key := range []string{"warmup", "duration"} {
		if length := lengths[key]; length > 0 {
			longer = longer.WithMeasure(key, length.String())
			isLonger = true
		}
	}
	return longer, isLonger
}
