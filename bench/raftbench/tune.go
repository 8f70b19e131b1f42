package raftbench

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/study/tune"
	"raftlab/bench/internal/study/tune/search"
	"raftlab/bench/internal/study/tune/space"
	"raftlab/internal/cli"
)

const defaultBudget = 3 * time.Minute

const tuneDescription = "Search for the best configuration of a store, and confirm its gain on fresh clusters. " +
	"--set target=FILE.yaml selects another store. " + targetFileWarning + "\n\n" +
	"--set describes the workload and the configuration to start from. The result is the smallest set of changes " +
	"that was found to achieve the gain. " +
	"The changes are printed as server options, and the gain with a 95% confidence interval. " +
	`The search tries the values that "run settings" ranks, and the target's defaults.` + "\n\n" +
	"The result is then checked under sustained load, and withdrawn if that contradicts it.\n\n" +
	"Settings that affect a guarantee, such as durability, read consistency, TLS and election timeouts, never " +
	"change. A configuration that causes errors is excluded. If it loses a write, so are all its changes.\n\n" +
	`Exit codes:
  0    success, whether or not a better configuration was found
  1    failure, including errors or a lost write with the starting configuration
  2    invalid command line, or a budget that is too short
  3    no configuration meets the SLO
  4    the budget ran out before a result was confirmed
  130  interrupted; the report shows the best configuration so far, unconfirmed`

const tuneExamples = `  # Find the settings with the highest throughput, starting from the codec of raftkv serve.
  raftbench tune --set value-size=64KiB --set clients=32 --set codec=zero-copy

  # Minimize the p99 latency at a fixed rate, and leave one setting as it is.
  raftbench tune --metric p99 --set rate=5000 --keep gomaxprocs

  # Tune etcd, which must be on PATH, with other candidate values for one setting.
  raftbench tune --set target=etcd --vary gogc=200,800 --budget 5m`

// tuneFlags holds the flags of the tune command.
type tuneFlags struct {
	runFlags

	candidates []string // the arguments of --vary, which here create no variants
	keep       []string
	budget     time.Duration
}

func newTuneCommand(targets *driver.Registry) *cobra.Command {
	f := &tuneFlags{runFlags: runFlags{targets: targets, noProfiles: true}}
	cmd := &cobra.Command{
		Use:     "tune",
		Short:   "Search for the best configuration and confirm its gain",
		Long:    tuneDescription,
		Example: tuneExamples,
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.tune(cmd) },
	}
	f.register(cmd.Flags())
	cli.GroupFlags(cmd, tuneFlagGroups...)
	return cmd
}

var tuneFlagGroups = []cli.FlagGroup{
	{Title: "What to search", Common: true, Flags: []string{"set", "vary", "keep"}},
	{Title: "What to optimize", Common: true, Flags: []string{"metric", "slo"}},
	{Title: "How long to measure", Common: true, Flags: []string{"budget", "duration", "warmup", "sustain"}},
	{Title: "Run options", Flags: []string{"verify", "out", "seed"}},
}

func (f *tuneFlags) register(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.set, "set", nil,
		"describe the workload or the starting configuration; \"show --fields\" lists what `SETTING=VALUE` can set")
	flags.StringSliceVar(&f.keep, "keep", nil, "never change this `SETTING`")
	flags.StringArrayVar(&f.candidates, "vary", nil,
		"replace a setting's candidate values with `SETTING=A,B,...`; the starting value is always included")
	flags.DurationVar(&f.budget, "budget", defaultBudget, "finish the search and its confirmation within `DUR`")
	flags.DurationVar(&f.sustain, "sustain", experiment.DefaultSustain,
		"check the result under sustained load for `DUR`: "+
			"run the starting and the best configuration alone and without pause, "+
			"each for this long, in addition to --budget (0: no check)")
	flags.StringVar(&f.metric, "metric", "",
		"`METRIC` to improve, such as ops/s, MB/s or p99; a latency percentile "+
			"requires --set rate=N (default: ops/s, or p99 if a rate is set)")
	flags.StringVar(&f.sloText, "slo", "",
		"maximize throughput within a latency `SLO` such as p99<10ms; "+
			"the load is a closed loop with the given number of clients")
	flags.DurationVar(&f.duration, "duration", 0,
		"measure each cluster for at least `DUR` (default: 400ms; 1s with --slo, and at least 2s with a rate)")
	flags.DurationVar(&f.warmup, "warmup", 0,
		"warm up each cluster for `DUR` (default: for other stores, until latency is steady, up to 30s)")
	flags.BoolVar(&f.verify, "verify", false,
		"in the confirmation, also check that the histories of a sample of keys are linearizable")
	flags.Uint64Var(&f.seed, "seed", 0, "use the seed `N` for the workload and the search (default: random)")
	flags.StringVar(&f.out, "out", "", "record the run in `DIR` (default: "+runsRoot+"/DATE-tune-ID)")

	// The flag exists so that its error can say why it does not apply.
	flags.StringSliceVar(&f.endpoints, "endpoints", nil, "not supported")
	flags.Lookup("endpoints").Hidden = true
}

// tune runs the search and prints its report.
func (f *tuneFlags) tune(cmd *cobra.Command) error {
	cli.IgnoreSIGPIPE()
	e, tuning, err := f.plan(cmd)
	if err != nil {
		return err
	}
	run := f.newRun(cmd, e, tuning.Space.Matrix, reproduceCommand(cmd, "tune"))
	p, err := f.prepare(cmd.Context(), study.NewRunner(tuning, run, e, tuning.Space.Matrix))
	if err != nil {
		return err
	}

	dir := f.newRunPath(e.Name, run.ID)
	progress, err := p.createDir(dir, cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	printTuningPlan(cmd.ErrOrStderr(), p, tuning)
	runErr := p.execute(cmd.Context(), progress)

	// If the search failed before it knew anything, the report would add nothing to the error.
	if runErr != nil && cmd.Context().Err() == nil && len(run.Tuning.Changes) == 0 {
		if _, ok := errors.AsType[*search.BudgetError](runErr); ok {
			f.discardRun(dir)
		}
		return runErr
	}
	r := all.NewReport(dir, run, f.targets)
	saveErr := r.Save()
	f.linkLatest(cmd.ErrOrStderr(), dir)
	if err := errors.Join(runErr, saveErr, printDigest(cmd.OutOrStdout(), report.Digest(r))); err != nil {
		return err
	}
	return cmp.Or(checkViolations(run), tuning.Outcome(run, &r.Summary))
}

// discardRun removes the record of a run that has no result, so that the command can be repeated with
// the same --out. A directory that the user has named, or that holds other files, stays.
func (f *tuneFlags) discardRun(dir string) {
	_ = os.Remove(filepath.Join(dir, results.RunFile))
	_ = os.Remove(filepath.Join(dir, results.ResultsFile))
	if f.out == "" {
		_ = os.Remove(dir)
	}
}

// plan turns the flags into an experiment, a search space and a goal.
func (f *tuneFlags) plan(cmd *cobra.Command) (*experiment.Experiment, tune.Study, error) {
	tuning := tune.Study{Budget: f.budget}
	switch {
	case len(f.endpoints) > 0:
		return nil, tuning, cli.Usagef("tune has to start servers with different settings, so it cannot use --endpoints; " +
			"describe how to start the store in a target file, and use --set target=FILE.yaml")
	case f.budget <= 0:
		return nil, tuning, cli.Usagef("--budget %v is not a positive duration, such as 3m", f.budget)
	case f.sloText != "" && f.metric != "":
		return nil, tuning, cli.Usagef("--metric %s cannot be combined with --slo, which maximizes throughput", f.metric)
	}
	varied, err := f.variedAxes()
	if err != nil {
		return nil, tuning, err
	}
	if f.sloText != "" {
		if tuning.SLO, err = results.ParseSLO(f.sloText); err != nil {
			return nil, tuning, err
		}
	}

	if err := f.useTargets(); err != nil {
		return nil, tuning, err
	}
	e, err := space.NewExperiment(f.targets)
	if err != nil {
		return nil, tuning, err
	}
	withoutSLO := f.runFlags // applyTo would prepare a rate search
	withoutSLO.sloText = ""
	if err := withoutSLO.applyTo(e, cmd.Flags().Changed); err != nil {
		return nil, tuning, err
	}
	if err := chooseGoal(e, tuning.SLO); err != nil {
		return nil, tuning, err
	}
	if tuning.Space, err = space.New(e, varied, f.keep); err != nil {
		return nil, tuning, err
	}
	limited := e.Metric
	if tuning.SLO != nil {
		limited = tuning.SLO.Metric
	}
	return e, tuning, cmp.Or(checkOperation(limited, tuning.Space.Matrix), checkSustain(e, tuning.Space.Matrix))
}

// variedAxes parses the arguments of --vary. Unlike in the run command, --set may name the same setting.
func (f *tuneFlags) variedAxes() ([]experiment.Axis, error) {
	if err := (&runFlags{vary: f.candidates}).checkDuplicates(); err != nil {
		return nil, err
	}
	var axes []experiment.Axis
	for _, arg := range f.candidates {
		key, values, err := parseVary(arg)
		if err != nil {
			return nil, err
		}
		axes = append(axes, experiment.Axis{Key: key, Values: values})
	}
	return axes, nil
}

// chooseGoal resolves the experiment's metric, and checks that it suits the load.
func chooseGoal(e *experiment.Experiment, slo *results.SLO) (err error) {
	if e.Metric == results.MetricAuto {
		e.Metric = results.MetricThroughput
		if e.HasRate() {
			if e.Metric, err = results.ParseMetric("p99"); err != nil {
				return err
			}
		}
	}
	name := results.MetricByKey(e.Metric).Name
	isLatency := results.IsLatency(e.Metric)
	isThroughput := e.Metric == results.MetricThroughput || e.Metric == results.MetricBytesPerSecond
	switch {
	case !isLatency && !isThroughput:
		return cli.Usagef("--metric %s cannot be tuned; use ops/s, MB/s or a latency percentile such as p99", name)
	case slo != nil && e.HasRate():
		return cli.Usagef("rate cannot be set together with --slo, which maximizes throughput; remove one of them")
	case isThroughput && e.HasRate():
		return cli.Usagef("--metric %s is fixed by the rate; remove the rate, or use --metric p99", name)
	case isLatency && !e.HasRate():
		return cli.Usagef("--metric %s requires a fixed rate, such as --set rate=5000, "+
			"because a closed loop hides stalls (coordinated omission)", name)
	}
	return nil
}

// printTuningPlan tells the user what the search may change and how long it will take.
func printTuningPlan(w io.Writer, p *preparedRun, tuning tune.Study) {
	var settings []string
	values := 0
	for _, axis := range tuning.Space.Axes {
		settings = append(settings, axis.Key)
		values += len(axis.Values) - 1
	}
	duration := tuning.Budget + study.MaxSustained*p.runner.Plan().Options.Sustain
	_, _ = fmt.Fprintf(w, "%s: %s\n", p.runner.Experiment.Name, p.runner.Experiment.Question)
	_, _ = fmt.Fprintf(w, "%s of %s, at most about %v; seed %d; run directory %s\n",
		humanize.Plural(values, "other value"), humanize.Plural(len(settings), "setting"),
		duration, p.runner.Run.Seed, p.config.Dir.Path)
	_, _ = fmt.Fprintf(w, "may change %s\n", strings.Join(settings, ", "))
	for _, warning := range p.runner.Matrix.Warnings {
		_, _ = fmt.Fprintln(w, warning)
	}
}
