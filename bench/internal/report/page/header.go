package page

import (
	"fmt"
	"slices"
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
