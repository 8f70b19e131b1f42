package study_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
)

// Short slices are used only where they are known to give the same ratios as long ones.
func TestWhichExperimentsUseShortSlices(t *testing.T) {
	const chunkSizes = "vary: {chunk-size: [1MiB, 16KiB]}\nbaseline: {chunk-size: 1MiB}\n"
	const noEcho = "ceiling: none\n"
	for name, tt := range map[string]struct {
		fixed, rest string
		want        bool
	}{
		"a node setting":   {rest: chunkSizes + noEcho, want: true},
		"MB/s":             {rest: chunkSizes + noEcho + "metric: MB/s\n", want: true},
		"an echo server":   {rest: chunkSizes},
		"plain TCP":        {fixed: ", value-size: 1MiB", rest: chunkSizes, want: true},
		"only plain TCP":   {fixed: ", value-size: 1MiB"},
		"latency":          {rest: chunkSizes + noEcho + "metric: p99\n"},
		"slices=long":      {rest: chunkSizes + noEcho + "measure: {slices: long}\n"},
		"a short duration": {rest: chunkSizes + noEcho + "measure: {duration: 900ms}\n"},
		"a WAL":            {fixed: ", storage: wal", rest: chunkSizes + noEcho},
		"a link delay":     {fixed: ", link-delay: 1ms", rest: chunkSizes + noEcho},
		"a slow link":      {fixed: ", link-bandwidth: 10MB/s", rest: chunkSizes + noEcho},
		"an open loop":     {fixed: ", rate: 100", rest: chunkSizes + noEcho},
		"a mixed load":     {fixed: ", op: mixed", rest: chunkSizes + noEcho},
		"two sizes":        {fixed: ", large-value-size: 1MiB", rest: chunkSizes + noEcho},
		"different loads":  {rest: "vary: {calls: [unary, batched]}\nbaseline: {calls: unary}\n" + noEcho},
	} {
		s := newSession(t, "fixed: {topology: processes"+tt.fixed+"}\n"+tt.rest)
		for _, b := range s.Plan().Batches {
			assert.Equal(t, tt.want, b.Slicing == lab.Short, name)
		}
	}
}

// Two comparisons keep their short slices although they share a plain-TCP reference, which joins only
// one of them.
func TestTCPReferenceKeepsShortSlices(t *testing.T) {
	s := newSession(t, `fixed: {topology: processes, value-size: 1MiB}
vary: {calls: [unary, batched], chunk-size: [1MiB, 16KiB]}
baseline: {chunk-size: 1MiB}`)
	batches := study.NewRepetitions(s).Repetition(1, nil)
	require.Len(t, batches, 2)
	references := 0
	for _, b := range batches {
		assert.Equal(t, lab.Short, b.Slicing)
		if slices.ContainsFunc(b.Jobs, func(j lab.Job) bool { return j.Variant.Role == results.RoleTCP }) {
			references++
		}
	}
	assert.Equal(t, 1, references)
}

func TestAdaptRepetitions(t *testing.T) {
	for _, tt := range []struct {
		experiment string
		set        string // a setting as name=value
		explicit   string // a measurement option that the user chose
		want       string
	}{
		{experiment: "small-values", want: "4 x 1.13s"},
		{experiment: "small-values", set: "storage=wal", want: "8 x 400ms"},
		{experiment: "small-values", explicit: "repetitions", want: "8 x 1s"},
		{experiment: "small-values", set: "storage=wal", explicit: "repetitions", want: "8 x 400ms"},
		{experiment: "small-values", explicit: "duration", want: "8 x 400ms"},
		{experiment: "large-values", want: "2 x 2s"},
		{experiment: "large-values", set: "link-delay=1ms", want: "4 x 1s"},
		{experiment: "large-values", set: "link-delay=1ms", explicit: "duration", want: "4 x 2s"},
		{experiment: "large-values", set: "link-delay=1ms", explicit: "repetitions", want: "2 x 2s"},
	} {
		e, m := expandWith(t, tt.experiment, strings.Fields(tt.set)...)
		e.Measure.FixedDuration = tt.explicit == "duration"
		e.Measure.FixedRepetitions = tt.explicit == "repetitions"
		study.NewSession(compare.Study{}, study.NewRun(e, m), e, m)
		assert.Equal(t, tt.want, fmt.Sprintf("%d x %v", e.Measure.Repetitions, e.Measure.Duration), "%+v", tt)
	}
}
