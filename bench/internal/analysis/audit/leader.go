package audit

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// unprovokedLeaderChanges describes one such trial of each variant, and counts the others. It
// prefers a trial whose metrics mix two leaders.
func unprovokedLeaderChanges(run *results.Run) warning.List {
	byVariant := map[string][]*results.Trial{}
	for i := range run.Trials {
		if t := &run.Trials[i]; t.Kind != results.TrialProfile && !t.Superseded && t.LeaderChangedUnprovoked() {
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
