package raftbench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/report/overview"
	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
)

// overviewParts lists the experiments of an overview, in the order in which they run.
var overviewParts = []struct {
	experiment string
	dir        string
}{
	{experiment: "throughput", dir: results.OverviewThroughput},
	{experiment: "chunk-size-short", dir: results.OverviewChunkSize},
	{experiment: "settings-short", dir: results.OverviewSettings},
}

// overviewFlags are the flags of the run command that also apply to an overview.
var overviewFlags = []string{"set", "duration", "warmup", "repetitions", "sustain", "seed", "out", "no-profiles"}

func newOverviewCommand(targets *driver.Registry) *cobra.Command {
	f := &runFlags{targets: targets}
	cmd := &cobra.Command{
		Use:   "overview",
		Short: "Measure throughput, latency, chunk sizes and the main settings",
		Long: "Measure throughput, latency, chunk sizes and the main settings, in about four minutes.\n\n" +
			`This is what "make bench" runs. It runs the experiments throughput, chunk-size-short and ` +
			"settings-short, prints a summary of all three, and writes one HTML report with charts and CPU " +
			`profiles. To change a setting or the workload, use the "run" command. ` +
			`For the exit codes, see "help run".`,
		Example: `  # Measure this machine.
  raftbench overview

  # Narrow the confidence intervals, at twice the duration.
  raftbench overview --repetitions 8`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.runOverview(cmd) },
	}

	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.register(all)
	for _, name := range overviewFlags {
		cmd.Flags().AddFlag(all.Lookup(name))
	}
	cmd.Flags().Lookup("out").Usage = "record the runs in `DIR` (default: " + runsRoot + "/DATE-overview-ID)"
	addSettingFlags(cmd,
		cli.FlagGroup{Title: "Flags", Common: true, Flags: overviewFlags},
		cli.FlagGroup{Title: "Common settings", Common: true, Flags: []string{"nodes", "storage", "link-delay", "tls"}})
	return cmd
}

// runOverview runs the experiments of an overview and reports on them together. If it is interrupted
// or an experiment fails, it still reports what it has measured.
func (f *runFlags) runOverview(cmd *cobra.Command) error {
	cli.IgnoreSIGPIPE()
	plans, durations, err := f.planOverview(cmd)
	if err != nil {
		return err
	}
	var remaining time.Duration
	for _, duration := range durations {
		remaining += duration
	}

	f.noteUnusedEndpoints(cmd)
	dir := f.newRunPath("overview", newRunID())
	if err := results.CreateOverviewDir(dir); err != nil {
		return err
	}
	stderr := cmd.ErrOrStderr()
	_, _ = fmt.Fprintf(stderr, "Running %d experiments in about %v, into %s\n", len(plans), remaining, dir)

	var errs []error
	for i, p := range plans {
		if err := cmd.Context().Err(); err != nil { // interrupted after the last trial of the previous part
			errs = append(errs, err)
			break
		}
		path := filepath.Join(dir, overviewParts[i].dir)
		progress, err := p.createDir(path, stderr)
		if err != nil {
			errs = append(errs, err)
			break
		}
		name := fmt.Sprintf("%d/%d %s", i+1, len(plans), p.runner.Experiment.Name)
		progress.beginPart(name, durations[i], remaining-durations[i])
		remaining -= durations[i]

		runErr := p.execute(cmd.Context(), progress)
		r, err := finish(path, p.runner.Run, f.targets, f.verify, runErr)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", p.runner.Experiment.Name, err))
		}
		if r == nil || errors.Is(err, context.Canceled) {
			break
		}
	}
	return errors.Join(append(errs, f.reportOverview(cmd.OutOrStdout(), stderr, dir))...)
}

// planOverview prepares all experiments of an overview and estimates their durations, so that
// mistakes are found before anything runs.
func (f *runFlags) planOverview(cmd *cobra.Command) (plans []*preparedRun, durations []time.Duration, err error) {
	if f.space, err = f.spaceBudget(); err != nil {
		return nil, nil, err
	}
	for _, part := range overviewParts {
		p, err := new(*f).prepareNamed(cmd, part.experiment)
		if err != nil {
			return nil, nil, err
		}
		_, duration := p.runner.Estimate()
		plans = append(plans, p)
		durations = append(durations, duration)
	}
	return plans, durations, nil
}

// reportOverview saves and prints the report of the overview in dir, unless nothing was measured.
func (f *runFlags) reportOverview(stdout, stderr io.Writer, dir string) error {
	o, err := overview.Load(dir, f.targets)
	if err != nil || len(o.Reports()) == 0 {
		return err
	}
	saveErr := o.Save()
	f.linkLatest(stderr, dir)
	return errors.Join(saveErr, printDigest(stdout, o.Digest()))
}
