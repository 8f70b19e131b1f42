package analysis

import (
	"slices"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
)

// LeaderChangesAfterEvents describes the leader changes that followed a planned event. Unlike the
// others, they are no reason for doubt, and so are not among the warnings of the run.
func LeaderChangesAfterEvents(run *results.Run) []string {
	return leaderChanges(run, func(t *results.Trial) bool {
		return len(t.LeaderChanges) > 0 && !t.LeaderChangedUnprovoked()
	}).Strings()
}

// leaderChanges describes one of the selected trials of each variant, and counts the others. It
// prefers a trial whose metrics mix two leaders.
func leaderChanges(run *results.Run, selects func(*results.Trial) bool) results.Warnings {
	byVariant := map[string][]*results.Trial{}
	for i := range run.Trials {
		if t := &run.Trials[i]; t.Kind != results.TrialProfile && !t.Superseded && selects(t) {
			byVariant[t.Variant] = append(byVariant[t.Variant], t)
		}
	}
	var warnings results.Warnings
	for _, v := range run.Variants {
		trials := byVariant[v.ID]
		if len(trials) == 0 {
			continue
		}
		example := trials[max(0, slices.IndexFunc(trials, (*results.Trial).LeaderChangedInWindow))]
		w := results.WarnLeaderChanged.New("changes", example.DescribeLeaderChanges())
		if len(trials) > 1 {
			w.Values["others"] = humanize.Plural(len(trials)-1, "other trial")
		}
		if len(run.Trials) > 1 {
			w.Subject = run.TrialName(example)
		}
		addTrials(&w, run, trials...)
		warnings = append(warnings, w)
	}
	return warnings
}
