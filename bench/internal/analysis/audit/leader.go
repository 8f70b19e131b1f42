package audit

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// LeaderChangesAfterEvents returns the value for [answer.Summary.LeaderChanges].
func LeaderChangesAfterEvents(run *results.Run) warning.List {
	return leaderChanges(run, func(t *results.Trial) bool {
		return len(t.LeaderChanges) > 0 && !t.LeaderChangedUnprovoked()
	})
}

// leaderChanges describes one of the selected trials of each variant, and counts the others. It
// prefers a trial whose metrics mix two leaders.
func leaderChanges(run *results.Run, selects func(*results.Trial) bool) warning.List {
	byVariant := map[string][]*results.Trial{}
	for i := range run.Trials {
		if t := &run.Trials[i]; t.Kind != results.TrialProfile && !t.Superseded && selects(t) {
			byVariant[t.Variant] = append(byVariant[t.Variant], t)
		}
	}
	var warnings warning.List
	for _, v := range run.Variants {
		trials := byVariant[v.ID]
		if len(trials) == 0 {
			continue
		}
		example := xslices.Prefer(trials, (*results.Trial).LeaderChangedInWindow)
		w := warning.LeaderChanged.New("changes", example.DescribeLeaderChanges())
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
