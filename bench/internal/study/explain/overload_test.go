package explain_test

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/explain"
	"raftlab/bench/internal/testsupport/labtest"
	"raftlab/kv/setting"
)

// No change can exceed the rate, so none gains much over a baseline that has almost reached it.
func TestEndingAnOverloadIsPromising(t *testing.T) {
	screening := &labtest.Lab{Complete: func(j lab.Job, t *results.Trial) {
		system{gains: map[string]float64{"calls=batched": 1.04}}.complete(j, t)
		t.Overloaded = !has(j, "calls=batched")
	}}
	load := labtest.NewRunner(t, explain.Study{}, "fixed: {topology: simulated, rate: 5000}")
	var lines []string
	runner, err := explain.Screen(t.Context(), load, func(_ context.Context, round *study.Runner) error {
		screening.Run(t, round)
		return nil
	}, func(line string) { lines = append(lines, line) })
	require.NoError(t, err)
	assert.Contains(t, lines, "calls=batched: handled the load (one trial)")

	var promising []string
	for _, v := range runner.Matrix.Variants {
		if v.Change != nil {
			promising = append(promising, v.Name)
		}
	}
	assert.Equal(t, []string{"calls=batched"}, promising)
}

func TestOverloadedCatchUpIsRankedByCatchUp(t *testing.T) {
	r, _ := system{
		flags: "rate=100 events=reconnect+at+1ms", isOverloaded: true, gains: map[string]float64{"calls=batched": 2},
	}.explain(t)
	assert.Equal(t, results.MetricCatchUp, r.Answer.Results[0].Metric)
}

func TestNoDesignIsTriedIfAnOptionEndsTheOverload(t *testing.T) {
	s := system{flags: "preset=saved/hashicorp-raft disk-delay=64ms rate=1040", reached: "append_count_reached"}
	for option, isDesignTried := range map[string]bool{"": true, "append-count=256": false} {
		screening := &labtest.Lab{Complete: func(j lab.Job, t *results.Trial) {
			s.complete(j, t)
			t.Overloaded = !has(j, option)
		}}
		screen(t, s.load(t), screening)
		isDesign := func(j lab.Job) bool { return j.Variant.Changes(setting.RoleDesign) }
		assert.Equal(t, isDesignTried, slices.ContainsFunc(screening.Jobs(), isDesign), option)
	}
}

func TestOverloadKeepsTheMetricThatTheUserChose(t *testing.T) {
	s := system{flags: "op=get rate=5000", isOverloaded: true, metric: results.MetricP99}
	comparison := screen(t, s.load(t), &labtest.Lab{Complete: s.complete})
	assert.Equal(t, results.MetricP99, comparison.Run.Experiment.Metric)
}
