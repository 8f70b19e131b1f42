package verify

import (
	"fmt"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
)

// Fsyncs records in the trial whether a quorum had synced each put before it was acknowledged. If not, that is a
// violation with isStrict, and otherwise a warning, with which the trial keeps its metrics.
func Fsyncs(t *results.Trial, check results.FsyncCheck, isStrict bool) {
	t.Fsyncs = &check
	if check.Unsynced == 0 {
		return
	}
	w := warning.NotDurable.New("example",
		fmt.Sprintf("%s of %s", humanize.Integer(check.Unsynced), humanize.Integer(check.Puts)))
	if !isStrict {
		t.Warnings.Add(w)
		return
	}
	t.Violations = append(t.Violations, w.Fact())
	t.Downgrade(results.OutcomeInvalid, w.Fact())
}
