package report

import (
	"cmp"
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// Heading says in plain words what sets a result apart from the others of its run, as in "2MiB values,
// 3 clients, 2 ms RTT, codec=zero-copy". The tables have the full list, from [Report.FormatConditions].
func (r *Report) Heading(result *judge.Result) string {
	settings, variants := r.sharedSettings(result.Conditions)
	defaults := experiment.DefaultSettings(nil)
	distinctive := slices.Concat(r.ConditionAxes(), r.VaryingAxes())
	var load, changed, unchanged []string
	for _, axis := range r.headingAxes(r.Run.Experiment.Axes, variants) {
		switch value := settings[axis]; {
		case value == "", !slices.Contains(distinctive, axis):
		case results.IsWorkloadSetting(axis):
			load = append(load, describeCondition(axis, value))
		case value != defaults.Get(axis):
			changed = append(changed, describeCondition(axis, value))
		default:
			unchanged = append(unchanged, describeCondition(axis, value))
		}
	}
	text := cmp.Or(phrase.Join(", ", slices.Concat(load, changed)...), phrase.Join(", ", unchanged...))
	return cmp.Or(r.withKindOfTime(text, variants), defaultSettings)
}

// describeCondition words the hardware as a quantity, and any other setting as [phrase.Label] does.
func describeCondition(name, value string) string {
	delay, _ := time.ParseDuration(value) // 0 for other settings
	switch {
	case name == "link-delay" && delay > 0:
		return humanize.Latency(2*delay) + " RTT"
	case name == "link-delay":
		return "no link delay"
	case name == "link-bandwidth":
		return phrase.SettingValue(name, value) + " links"
	case name == "disk-delay" && delay > 0:
		return humanize.Latency(delay) + " per fsync"
	}
	return phrase.Label(&results.Variant{Params: map[string]string{name: value}}, []string{name})
}
