package experiment

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
	"raftlab/kv/setting"
)

// ParseMetric is like results.ParseMetric, but its error suggests a similar name if there is one.
func ParseMetric(name string) (key string, err error) {
	if name == "memory/data" || name == "RSS/live" {
		return "", fmt.Errorf("metric %q has been removed, because a larger heap made it look better; "+
			"use memory, which is the peak RSS of a node", name)
	}
	key, err = results.ParseMetric(name)
	if err == nil {
		return key, nil
	}
	known := []string{results.MetricAuto}
	for _, m := range results.Metrics {
		if m.CanBePrimary {
			known = append(known, m.FlagValue(), m.Key)
		}
	}
	return "", fmt.Errorf("%w%s", err, cli.DidYouMean(name, known))
}

// unknownSettingError returns the error for a name that is not a setting. It suggests the setting
// of which name looks like a typo, or else those that share a word with it, as log-retention does
// with log-limit. As a last resort it lists all settings.
func unknownSettingError(name string, all []setting.Setting) error {
	if _, ok := setting.Lookup(new(Measure), name); ok {
		return fmt.Errorf(`%q describes the measurement, not the system or its load; `+
			`put it under "measure" in an experiment, or see "run --help" for a flag`, name)
	}

	var known, related []string
	words := strings.Split(name, "-")
	isWordOfName := func(word string) bool { return slices.Contains(words, word) }
	for _, field := range all {
		known = append(known, field.Name)
		if slices.ContainsFunc(strings.Split(field.Name, "-"), isWordOfName) {
			related = append(related, field.Name)
		}
	}

	// A match of only one word, such as rate for send-rate, is no better than the other related names.
	if typo := cli.Suggest(name, known); typo != "" && !isWordOfName(typo) {
		related = []string{typo}
	}
	if len(related) == 0 {
		return fmt.Errorf("unknown setting %q; the settings are %s", name, strings.Join(known, ", "))
	}
	return fmt.Errorf(`unknown setting %q (did you mean %s?); "show --fields" lists all settings`, name, joinOr(related))
}

// joinOr formats a non-empty list of alternatives as "a, b or c".
func joinOr(names []string) string {
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " or " + names[last]
}
