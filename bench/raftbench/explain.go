package raftbench

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/explain"
	"raftlab/internal/cli"
)

const explainUsage = "find what would help the load by trying it. Each limit that the load reaches, each other " +
	"strategy and each piece of emulated hardware gets one trial, and the best changes are then compared. " +
	"It implies --topology simulated"

// checkExplain rejects what --explain cannot be combined with. names are the arguments of the command.
func (f *runFlags) checkExplain(names []string) error {
	switch {
	case !f.explain:
		return nil
	case len(names) > 0:
		return cli.Usagef("--explain takes one load and not the experiment %s; describe it with flags or --preset", names[0])
	case len(f.overrides.varied()) > 0:
		return cli.Usagef("--explain chooses its own variants, so %s must be a single value", f.overrides.varied()[0])
	case len(f.endpoints) > 0:
		return cli.Usagef("--explain implies topology=simulated, so it cannot use --endpoints; " +
			"describe that cluster with flags or --preset")
	case f.repetitions > 0 && f.repetitions < stats.MinRepetitions:
		return cli.Usagef("--repetitions %d is too few for --explain, whose confidence intervals need at least %d",
			f.repetitions, stats.MinRepetitions)
	case f.isGate():
		return cli.Usagef("--max-regression has no effect with --explain; remove one of the two")
	}
	return nil
}

// applyExplain makes an experiment simulated, unless the user has asked for something else.
func applyExplain(e *experiment.Experiment) error {
	for _, f := range []experiment.Field{
		{Key: "topology", Value: cluster.Simulated},
		{Key: "target", Value: results.TargetRaftkv},
	} {
		if given := e.Explicit()[f.Key]; given != "" && given != f.Value {
			return cli.Usagef("--explain implies %s=%s, so it cannot use %[1]s=%[3]s; remove one of the two",
				f.Key, f.Value, given)
		}
	}
	e.Kind = results.RunExplanation
	e.Question = explain.Question
	return e.Set("topology", cluster.Simulated)
}

// screen replaces the prepared load with the comparison of the changes that promise to help it. Each round
// of the screening is recorded below the directory of the run.
func (p *preparedRun) screen(ctx context.Context, progress *progressPrinter) error {
	defer progress.clear()
	rounds := 0
	dir := filepath.Join(p.config.Dir.Path, "screening")
	comparison, err := explain.Screen(ctx, p.runner, func(ctx context.Context, round *study.Runner) (err error) {
		var observer study.Observer = progress
		if rounds++; rounds == 1 {
			progress.Notify("measuring the load as it is")
		} else {
			progress.Notify("trying " + humanize.Plural(round.Plan().Trials(), "change"))
			observer = withoutNotices{progress}
		}
		config := p.config
		path := filepath.Join(dir, fmt.Sprint(rounds))
		if config.Dir, err = results.CreateRunDir(path); err != nil {
			return err
		}
		err = round.Execute(ctx, config, observer)
		return cmp.Or(checkViolations(round.Run), err)
	})
	if err != nil {
		progress.Notify("the screening did not finish, so there is no report; its trials are in " + dir)
		p.config.Dir.Close()
		return err
	}
	p.runner = comparison
	return nil
}

// withoutNotices shows only the progress. A change that fails is merely not promising, and under a load that
// stalls, most changes would repeat its error.
type withoutNotices struct{ study.Observer }

// Notify implements [study.Observer].
func (withoutNotices) Notify(string) {}
