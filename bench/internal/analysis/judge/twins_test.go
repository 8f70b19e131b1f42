package judge_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// withCounter makes the counter AXIS_reached the evidence that an axis has an effect. It is zero for all variants
// but the given ones, so the load cannot tell the others apart by that axis.
func withCounter(axis string, run *results.Run, reachedBy ...string) *results.Run {
	counter := axis + "_reached"
	if run.Experiment.Evidence == nil {
		run.Experiment.Evidence = map[string][]string{}
	}
	run.Experiment.Evidence[axis] = []string{counter}
	return runtest.EditTrials(run, "", func(t *results.Trial) {
		if t.Counters == nil {
			t.Counters = map[string]uint64{results.CounterCommands: 1, results.CounterPacedChunks: 0}
		}
		t.Counters[counter] = 0
		if slices.Contains(reachedBy, t.Variant) {
			t.Counters[counter] = 1
		}
	})
}

func TestTwinsGetNoAdviceOfTheirOwn(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=1": times(1), "a=2": times(2), "a=3": times(3)})
	assert.Equal(t, "unexercised: a=1 unexercised, a=2 unexercised, a=3 unexercised",
		describeAdvice(withCounter("a", run)))
	assert.Equal(t, "use: a=2 good, a=1 avoid, a=3 unexercised", describeAdvice(withCounter("a", run, "v01")))
}

// A report words each entry of Unexercised as one statement, which must hold for all its variants.
func TestUnexercised(t *testing.T) {
	equal := func(names ...string) *results.Run {
		byName := runtest.Throughputs{}
		for _, name := range names {
			byName[name] = times(1)
		}
		return runtest.Comparison(byName)
	}
	limits := func(smallest float64) *results.Run {
		return runtest.Comparison(runtest.Throughputs{"a=1": times(smallest), "a=2": times(1), "a=3": times(1)})
	}
	unreached := func(axis string, ids ...string) answer.Unexercised {
		return answer.Unexercised{Variants: ids, Setting: axis, Lacks: axis + "_reached"}
	}
	tooSmall := func(ids ...string) answer.Unexercised { // the values have 256 bytes
		return answer.Unexercised{Variants: ids, Setting: "batch-size", IsTooSmall: true}
	}
	for name, tt := range map[string]struct {
		run  *results.Run
		want []answer.Unexercised
	}{
		"a limit that is never reached": {
			run:  withCounter("a", limits(1)),
			want: []answer.Unexercised{unreached("a", "v01", "v02", "v03")},
		},
		"limits that are large enough": {
			run: withCounter("a", limits(0.5), "v01"),
			want: []answer.Unexercised{
				{Variants: []string{"v02", "v03"}, Setting: "a", Lacks: "a_reached", IsLargeEnough: true},
			},
		},
		"limits that lose to a smaller one are not large enough": {
			run:  withCounter("a", limits(2), "v01"),
			want: []answer.Unexercised{unreached("a", "v02", "v03")},
		},
		"limits that every write exceeds are not large enough": {
			run:  withFailure("v01", withCounter("batch-size", equal("batch-size=16", "batch-size=32", "batch-size=64"))),
			want: []answer.Unexercised{tooSmall("v02", "v03")},
		},
		"twins of different variants": {
			run:  withCounter("a", equal("a=1/b=1", "a=1/b=2", "a=2/b=1", "a=2/b=2")),
			want: []answer.Unexercised{unreached("a", "v01", "v03"), unreached("a", "v02", "v04")},
		},
		"twins in different settings": {
			run:  withCounter("a", withCounter("b", equal("a=1/b=1", "a=1/b=2", "a=2/b=1"))),
			want: []answer.Unexercised{unreached("b", "v01", "v02"), unreached("a", "v01", "v03")},
		},
		"twins for different reasons": {
			run:  withCounter("batch-size", equal("batch-size=16", "batch-size=32", "batch-size=4KiB")),
			want: []answer.Unexercised{tooSmall("v01", "v02"), unreached("batch-size", "v01", "v03")},
		},
	} {
		assert.Equal(t, tt.want, runtest.FirstResult(tt.run).Unexercised, name)
	}
}
