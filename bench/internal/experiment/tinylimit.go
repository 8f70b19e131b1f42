package experiment

import (
	"maps"
	"slices"
	"strconv"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
)

// warnOfTinyLimits warns of each limit in bytes that was probably meant as a count, because it has no unit
// and every write exceeds it. If a setting has several such values, the conclusion says so instead.
func (m *Matrix) warnOfTinyLimits() {
	tiny := map[string][]string{}
	for _, v := range m.Variants {
		for key, value := range v.Config {
			_, err := strconv.Atoi(value)
			looksLikeCount := err == nil && m.experiment.IsExplicit(key)
			if looksLikeCount && v.EveryWriteExceeds(key) && !slices.Contains(tiny[key], value) {
				tiny[key] = append(tiny[key], value)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(tiny)) {
		if limit, ok := results.LookupByteLimit(key); ok && len(tiny[key]) == 1 {
			m.Warnings.Add(warning.TinyLimit.New(
				"setting", param.NewField(key, tiny[key][0]).Flag(), "effect", limit.Effect, "remedy", limit.Remedy))
		}
	}
}
