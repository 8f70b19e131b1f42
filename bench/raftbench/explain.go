package raftbench

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/explain"
	"raftlab/internal/humanize"
)

const explainUsage = "find what would help the load by trying it. Each limit that the load reaches, each other " +
	"strategy and each piece of emulated hardware gets one trial, and the best changes are then compared. " +
	"It implies --topology simulated"

// screen replaces the prepared load with the comparison of the changes that promise to help it. Each round
// of the screening is recorded below the directory of the run.
func (p *preparedRun) screen(ctx context.Context, progress *progressPrinter) error {
	defer progress.clear()
	rounds := 0
	dir := filepath.Join(p.config.Dir.Path, "screening")
	execute := func(ctx context.Context, round *study.Runner) (err error) {
		rounds++
		observer := screeningObserver{Observer: progress, isQuiet: rounds > 1}
		if rounds == 1 {
			progress.Notify("measuring the load as it is")
		} else if changes := round.Plan().Trials(); changes > 1 {
			progress.Notify("trying " + humanize.Plural(changes, "change"))
		}
		config := p.config
		path := filepath.Join(dir, fmt.Sprint(rounds))
		if config.Dir, err = rundir.Create(path); err != nil {
			return err
		}
		err = round.Execute(ctx, config, observer)
		return cmp.Or(checkViolations(round.Run), err)
	}
	comparison, err := explain.Screen(ctx, p.runner, execute, func(line string) { progress.Notify("  " + line) })
	if err != nil {
		progress.Notify("the screening did not finish, so there is no report; its trials are in " + dir)
		p.config.Dir.Close()
		return err
	}
	p.runner = comparison
	return nil
}

// screeningObserver follows one round of a screening.
type screeningObserver struct {
	study.Observer

	// isQuiet drops the notices. A change that fails is merely not promising, and under a load that stalls,
	// most changes would repeat its error.
	isQuiet bool
}

// Show implements [study.Observer]. It omits what is left of the round, because each round decides whether
// there is another, and a countdown would start again.
func (o screeningObserver) Show(p *study.Progress) {
	open := *p
	open.Status = study.Status{Done: p.Done}
	o.Observer.Show(&open)
}

// Notify implements [study.Observer].
func (o screeningObserver) Notify(message string) {
	if !o.isQuiet {
		o.Observer.Notify(message)
	}
}
