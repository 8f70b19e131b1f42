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
func describeHardware(reports ...*report.Report) string {
	simulation := simulationOf(reports)
	if simulation.IsTotal() {
		return simulation.Note()
	}
	run := reports[0].Run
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

// formatHeader returns the first line of a report: the build, the hardware and the total duration.
func formatHeader(reports ...*report.Report) string {
	run := reports[0].Run
	var total time.Duration
	for _, r := range reports {
		total += r.Run.Ended.Sub(r.Run.Started)
	}
	duration := ""
	if total > 0 {
		duration = humanize.Seconds(total.Round(time.Second).Seconds())
	}
	return phrase.Join(" · ", report.FormatBuild(run.Environment), describeHardware(reports...), duration)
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

func simulationOf(reports []*report.Report) *results.Simulation {
	var runs []*results.Run
	for _, r := range reports {
		runs = append(runs, r.Run)
	}
	return results.SimulationOf(runs...)
}
