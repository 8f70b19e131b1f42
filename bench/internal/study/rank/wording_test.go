package rank_test

import (
	"strings"
	"testing"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
)

// improving returns a ranking of settings that all help, the first most of all. If there are
// several, it also has their combination.
func improving(settings ...string) *results.Run {
	byID := runtest.Throughputs{"v00": runtest.Quiet, "v99": runtest.Scaled(3, runtest.Quiet)}
	for i, setting := range settings {
		byID[setting] = runtest.Scaled(1.9-0.4*float64(i), runtest.Quiet)
	}
	variants := runtest.Ranking(byID, settings...).Variants
	if len(settings) > 1 {
		combined := runtest.Variant("v99", strings.Join(settings, "/"), "v00")
		variants = append(variants, runtest.WithRole(results.RoleCombined, combined))
	}
	run := runtest.New(variants, byID)
	run.Experiment.OneAtATime = true
	return run
}

func TestWording(t *testing.T) {
	half := runtest.Scaled(0.5, runtest.Quiet)
	guarantee := improving("appendfsync=no", "io-threads=2")
	guarantee.Experiment.GuaranteeAxes = []string{"appendfsync", "timeout"}

	studytest.CheckWording(t, map[string]*results.Run{
		"no effect":                  twoChanges(runtest.Quiet, runtest.Scaled(0.99, runtest.Quiet)),
		"a setting is undecided":     twoChanges(half, runtest.MayLose),
		"slowdowns":                  twoChanges(runtest.Scaled(0.7, runtest.Quiet), half),
		"a gain is not ruled out":    twoChanges(half, runtest.MayGain),
		"inconclusive":               twoChanges(runtest.Quiet, runtest.MayGain),
		"a setting was not measured": twoChanges(half, nil),
		"a setting failed":           runtest.FailVariant(twoChanges(half, runtest.Quiet), "b=1", "too large"),
		"the baseline failed":        runtest.FailVariant(twoChanges(runtest.Quiet, runtest.Quiet), "v00", "too large"),
		"a gain":                     improving("stream-workers=3"),
		"a gain on shared cores":     improving("gomaxprocs=1"),
		"a guarantee":                guarantee,

		// A baseline may turn off a default of raftkv serve. Turning it on again is no advice.
		"a default":            improving("codec=zero-copy"),
		"a default and a gain": improving("codec=zero-copy", "stream-workers=3"),
		"two defaults":         improving("batching=greedy", "codec=zero-copy"),

		"combination: not measured": withCombination(0),
		"combination: better":       withCombination(1.6),
		"combination: as good":      withCombination(1.31),
		"combination: worse":        withCombination(1.1),
	})
}
