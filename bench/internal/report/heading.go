package report

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/param"
)

// Heading says in plain words what sets a result apart from the others of its run, as in "2MiB values,
// 3 clients, 2 ms RTT, codec=zero-copy". The tables have the full list, from [Report.FormatConditions].
func (r *Report) Heading(result *answer.Result) string {
	settings, variants := r.sharedSettings(result.Conditions)
	defaults := experiment.DefaultSettings(nil)
	distinctive := slices.Concat(r.ConditionAxes(), r.VaryingAxes())
	var load, changed, unchanged param.Key
	for _, f := range param.Select(settings, r.headingAxes(r.Run.Experiment.Axes, variants)...) {
		switch {
		case !slices.Contains(distinctive, f.Name):
		case param.IsWorkload(f.Name):
			load = append(load, f)
		case f.Value != defaults.Get(f.Name):
			changed = append(changed, f)
		default:
			unchanged = append(unchanged, f)
		}
	}
	text := cmp.Or(slices.Concat(load, changed).Sentence(), unchanged.Sentence())
	return cmp.Or(r.withKindOfTime(text, variants), DefaultSettings)
}
