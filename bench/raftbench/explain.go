package raftbench

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/explain"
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
		if config.Dir, err = rundir.Create(path); err != nil {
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
