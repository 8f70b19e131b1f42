package study_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
)

// Short slices are used only where they are known to give the same ratios as long ones.
func TestWhichExperimentsUseShortSlices(t *testing.T) {
	const chunkSizes = "vary: {chunk-size: [1MiB, 16KiB]}\nbaseline: {chunk-size: 1MiB}\n"
	for name, tt := range map[string]struct {
		fixed, rest string
		want        bool
	}{
		"a node setting":   {rest: chunkSizes, want: true},
		"MB/s":             {rest: chunkSizes + "metric: MB/s\n", want: true},
		"large values":     {fixed: ", value-size: 1MiB", rest: chunkSizes, want: true},
		"latency":          {rest: chunkSizes + "metric: p99\n"},
		"slices=long":      {rest: chunkSizes + "measure: {slices: long}\n"},
		"a short duration": {rest: chunkSizes + "measure: {duration: 900ms}\n"},
		"a WAL":            {fixed: ", storage: wal", rest: chunkSizes},
		"a link delay":     {fixed: ", link-delay: 1ms", rest: chunkSizes},
		"a distant node":   {fixed: ", link-delay@3: 1ms", rest: chunkSizes},
		"a slow link":      {fixed: ", link-bandwidth: 10MB/s", rest: chunkSizes},
		"an open loop":     {fixed: ", rate: 100", rest: chunkSizes},
		"a mixed load":     {fixed: ", op: mixed", rest: chunkSizes},
		"two sizes":        {fixed: ", large-value-size: 1MiB", rest: chunkSizes},
		"different loads":  {rest: "vary: {calls: [unary, batched]}\nbaseline: {calls: unary}\n"},
	} {
		s := newRunner(t, "fixed: {topology: processes"+tt.fixed+"}\n"+tt.rest)
		for _, b := range s.Plan().Batches {
			assert.Equal(t, tt.want, b.Slicing == lab.Short, name)
		}
	}
}

func TestAdaptRepetitions(t *testing.T) {
	const twoRepetitions = "../experiment/testdata/three-settings.yaml"
	for _, tt := range []struct {
		experiment string
		set        string // a setting as name=value
		explicit   string // a measurement option that the user chose
		want       string
	}{
		{experiment: "settings", want: "4 x 1.07s"},
		{experiment: "settings", set: "storage=wal", want: "6 x 600ms"},
		{experiment: "settings", explicit: "repetitions", want: "6 x 1s"},
		{experiment: "settings", set: "storage=wal", explicit: "repetitions", want: "6 x 600ms"},
		{experiment: "settings", explicit: "duration", want: "6 x 600ms"},
		{experiment: twoRepetitions, want: "2 x 1.25s"},
		{experiment: twoRepetitions, set: "link-delay=1ms", want: "4 x 630ms"},
		{experiment: twoRepetitions, set: "link-delay=1ms", explicit: "duration", want: "4 x 1.25s"},
		{experiment: twoRepetitions, set: "link-delay=1ms", explicit: "repetitions", want: "2 x 1.25s"},
	} {
		e, m := expandWith(t, tt.experiment, strings.Fields(tt.set)...)
		e.Measure.FixedDuration = tt.explicit == "duration"
		e.Measure.FixedRepetitions = tt.explicit == "repetitions"
		given := e.Measure
		options := study.NewRunner(compare.Study{}, study.NewRun(e, m), e, m).Plan().Options
		assert.Equal(t, given, e.Measure, "the experiment is unchanged")
		assert.Equal(t, tt.want, fmt.Sprintf("%d x %v", options.Repetitions, options.Duration), "%+v", tt)
	}
}
