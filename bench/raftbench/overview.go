package raftbench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftlab/bench/internal/command/overview"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results/rundir"
	"raftlab/internal/cli"
	"raftlab/internal/humanize"
	"raftlab/internal/wrap"
)

// overviewFlags are the flags of the run command that also apply to an overview.
var overviewFlags = []string{
	"set", "duration", "warmup", "repetitions", "seed", "out", "no-profiles", "profile-duration",
}

func newOverviewCommand(targets *driver.Registry) *cobra.Command {
	f := &runFlags{targets: targets}
	cmd := &cobra.Command{
		Use:   "overview",
		Short: "Measure throughput, latency, batching and chunking",
		Long: "Measure throughput, latency, batching and chunking, in about two minutes.\n\n" +
			"It prints the result of each part as soon as the part ends, and writes one HTML report with charts and CPU " +
			`profiles. Settings apply to all parts, and a part that they make pointless is skipped. ` +
			`The defaults below hold where a part does not choose a value. For the exit codes, see "help run".`,
		Example: `  # Measure this machine.
  raftbench overview

  # Narrow the confidence intervals, at more than twice the duration.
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
	for _, name := range []string{"duration", "warmup", "repetitions"} {
		flag := cmd.Flags().Lookup(name)
		description, _, _ := strings.Cut(flag.Usage, " (default")
		flag.Usage = description + " (default: each part has its own)"
	}
	addPresetFlag(cmd, &f.given.Presets, targets)
	f.addSettingFlags(cmd,
		cli.FlagGroup{Title: "Flags", Common: true, Flags: append([]string{"preset"}, overviewFlags...)},
		cli.FlagGroup{Title: "Common settings", Common: true, Flags: []string{"nodes", "storage", "link-delay", "tls"}})
	return cmd
}

// plannedPart is a part of an overview that is ready to run.
type plannedPart struct {
	*preparedRun
	id       string
	duration time.Duration // see overview.Part.RecordedTime
}

// runOverview runs the parts of an overview, and prints each one when it ends. If it is interrupted or
// a part fails, it still reports what it has measured.
func (f *runFlags) runOverview(cmd *cobra.Command) error {
	cli.IgnoreSIGPIPE()
	if err := f.calculateOverview(cmd); err != nil {
		return err
	}
	parts, plan, err := f.planOverview(cmd)
	if err != nil {
		return err
	}
	var remaining time.Duration
	for _, p := range parts {
		remaining += p.duration
	}

	f.noteUnusedEndpoints(cmd)
	o := &overview.Overview{Dir: f.newRunPath("overview", newRunID()), Plan: plan, Runs: map[string]*report.Report{}}
	if err := rundir.CreateOverview(o.Dir, plan...); err != nil {
		return err
	}
	stdout := doc.NewPrinter(cmd.OutOrStdout())
	stderr := cmd.ErrOrStderr()
	wrap.Printf(stderr, "Running %s (about %v by default) into %s\n",
		humanize.Plural(len(parts), "experiment"), remaining.Round(10*time.Second), o.Dir)

	began := time.Now()
	var done time.Duration // the recorded time of the parts so far
	var errs []error
	for i, p := range parts {
		if err := cmd.Context().Err(); err != nil { // interrupted after the last trial of the previous part
			errs = append(errs, err)
			break
		}
		path := filepath.Join(o.Dir, p.id)
		progress, err := p.createDir(path, stderr)
		if err != nil {
			errs = append(errs, err)
			break
		}
		atPace := func(recorded time.Duration) time.Duration { // of this machine and these flags
			if done == 0 {
				return recorded
			}
			return time.Duration(float64(recorded) * float64(time.Since(began)) / float64(done)).Round(time.Second)
		}
		remaining -= p.duration
		progress.beginPart(fmt.Sprintf("%d/%d %s", i+1, len(parts), p.id), began, atPace(p.duration), atPace(remaining))
		done += p.duration

		runErr := p.execute(cmd.Context(), progress)
		r, err := finish(path, p.runner.Run, f.given.Verify, runErr)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", p.id, err))
		}
		if r != nil {
			o.Runs[p.id] = r
			errs = append(errs, ignoreClosedPipe(stdout.Print(o.Progress())))
		}
		if r == nil || stopsCommand(err) {
			break
		}
	}

	if len(o.Runs) > 0 {
		errs = append(errs, o.Save())
		f.linkLatest(stderr, o.Dir)
		errs = append(errs, ignoreClosedPipe(stdout.Print(o.Digest())))
	}
	return errors.Join(errs...)
}

// planOverview prepares the parts of an overview, so that mistakes are found before anything runs. The
// plan also lists the parts that don't suit the user's settings. Settings that suit none are an error.
func (f *runFlags) planOverview(cmd *cobra.Command) (parts []plannedPart, plan []rundir.OverviewPart, err error) {
	var firstErr error
	for _, part := range overview.Parts {
		var p *preparedRun
		x, err := f.expandUntilCanceled(cmd, part.Experiment)
		if err == nil {
			p, err = f.prepare(cmd, x)
		}
		firstErr = cmp.Or(firstErr, err)
		skipped := ""
		switch lost, isLost := errors.AsType[*experiment.SubjectError](err); {
		case errors.Is(err, context.Canceled), err != nil && len(f.given.Settings) == 0 && len(f.given.Presets) == 0:
			return nil, nil, err
		case isLost:
			skipped = "for target=" + lost.Target + ", " + lost.Reason
		case err != nil:
			skipped = err.Error()
		case x.experiment.BrokenAssumption() != "":
			skipped = fmt.Sprintf(`it has its own conditions; to change %s, use "%s run %s"`,
				x.experiment.BrokenAssumption(), cmd.Root().DisplayName(), part.Experiment)
		}

		plan = append(plan, rundir.OverviewPart{Dir: part.ID, Skipped: skipped})
		if skipped == "" {
			parts = append(parts, plannedPart{preparedRun: p, id: part.ID, duration: part.RecordedTime})
		}
	}
	if len(parts) == 0 {
		return nil, nil, firstErr
	}
	return parts, plan, nil
}
