package page

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// describeHardware says what ran on how many cores, and what was simulated.
func describeHardware(r *report.Report) string {
	run := r.Run
	simulation := results.SimulationOf(run)
	if simulation.IsTotal() {
		return simulation.Note()
	}
	env := run.Environment
	processes := "nodes and generator"
	if len(run.Variants) > 0 && run.Variants[0].Has(param.TopologyExternal) { // if one variant is, all are
		processes = "load generator"
	}
	hardware := humanize.Plural(env.Cores, "core")
	if env.Machines > 1 {
		hardware = fmt.Sprintf("%d machines with %s each", env.Machines, hardware)
	}
	return phrase.Join(" · ", processes+" on "+hardware, simulation.Note())
}

// formatHeader returns the first line of a report: the build, the hardware and the duration.
func formatHeader(r *report.Report) string {
	duration := ""
	if total := r.Run.Ended.Sub(r.Run.Started); total > 0 {
		duration = humanize.Seconds(total.Round(time.Second).Seconds())
	}
	return phrase.Join(" · ", report.FormatBuild(r.Run.Environment), describeHardware(r), duration)
}

// environment identifies the run, and describes the machine and the build in full.
func environment(r *report.Report) []doc.Property {
	run := []doc.Property{{Name: "run", Value: r.Run.ID}}
	if given := r.Run.Request; given.Program != "" {
		run = append(run, doc.Property{Name: "reproduce with", Value: given.WithSeed(r.Run.Seed).String()})
	}
	env := r.Run.Environment
	program := xslices.Filter(report.Program(env.Program), func(p doc.Property) bool { return p.Value != "" })
	return slices.Concat(run, program, report.Machine(env))
}

// definition lists the values that every setting had in the measured variants, and how they were measured. The text
// of an experiment that the user has named follows, because its comments explain the variants.
func definition(r *report.Report) []doc.Block {
	varied := doc.Properties{Title: "Varied", Layout: doc.Inline}
	fixed := doc.Properties{Title: "Fixed", Layout: doc.Inline}
	names := slices.Clone(r.Run.Experiment.Axes)
	for _, v := range r.Run.MeasuredVariants() {
		names = slices.AppendSeq(names, maps.Keys(v.Config))
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		switch values := xslices.Without(r.ValuesOf(name), ""); {
		case len(values) > 1:
			varied.Items = append(varied.Items, doc.Property{Name: name, Value: strings.Join(values, ", ")})
		case len(values) == 1:
			fixed.Items = append(fixed.Items, doc.Property{Name: name, Value: values[0]})
		}
	}
	blocks := []doc.Block{doc.Paragraph{Text: r.Conditions().TrialsWithWarmup}, varied, fixed}
	if info := &r.Run.Experiment; r.Run.Request.Experiment != "" {
		source := []doc.Block{doc.Code(info.Source)}
		blocks = append(blocks, doc.Fold{Title: "The file of " + info.Name + ", before presets and flags", Blocks: source})
	}
	return blocks
}
