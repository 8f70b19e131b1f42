package runner

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/kv/setting"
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
		r := newTestRunner(t, "name: x\nfixed: {topology: processes"+tt.fixed+"}\n"+tt.rest)
		assert.Equal(t, slices.Repeat([]bool{tt.want}, len(r.Matrix.Variants)), r.shortSliceVariants(), name)

		r.MaxRegression = 0.02
		assert.NotContains(t, r.shortSliceVariants(), true, "%s in a regression gate", name)
	}
}

// Two comparisons keep their short slices although they share a plain-TCP reference, which itself gets
// only long slices, and no profile.
func TestTCPReferenceKeepsShortSlices(t *testing.T) {
	r := newTestRunner(t, `
name: x
fixed: {topology: processes, value-size: 1MiB}
vary: {calls: [unary, batched], chunk-size: [1MiB, 16KiB]}
baseline: {chunk-size: 1MiB}`)
	assert.NotContains(t, r.shortSliceVariants(), false)
	assert.Len(t, r.measuredVariants(), 4)

	withReference := 0
	for _, jobs := range scheduleRepetition(r.Matrix, 1, 1, r.groupMemory, nil) {
		var group []*interleavedTrial
		for _, j := range jobs {
			group = append(group, &interleavedTrial{trial: r.newTrial(j, 0)})
		}
		isTCP := func(t *interleavedTrial) bool { return t.variant.Role == results.RoleTCP }
		if !slices.ContainsFunc(group, isTCP) {
			continue
		}
		withReference++
		short, longRound := splitByShortSlices(group)
		assert.Equal(t, slices.DeleteFunc(group, isTCP), short)
		assert.Len(t, short, 3, "the baseline, its A/A control and the other variant")
		assert.Len(t, longRound, len(short)+5)
	}
	assert.Equal(t, 1, withReference)
}

// A slice holds the same number of response times however slow its cluster is.
func TestShortSliceTimes(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		latency      time.Duration
		isSparse     bool
		skip, length time.Duration
	}{
		{latency: 0, skip: 5 * ms, length: 15 * ms},
		{latency: ms, skip: 5 * ms, length: 15 * ms},
		{latency: 20 * ms, skip: 40 * ms, length: 120 * ms},
		{latency: 40 * ms, isSparse: true, skip: 0, length: 60 * ms},
	} {
		skip, length := shortSliceTimes(tt.latency, tt.isSparse)
		assert.Equal(t, tt.skip, skip, "%+v", tt)
		assert.Equal(t, tt.length, length, "%+v", tt)
	}
}

// A longer duration adds long slices, so that no cluster is suspended until gRPC gives up on it.
func TestPlanLongSlices(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		duration, latency, length time.Duration
		count                     int
	}{
		{duration: time.Second, latency: ms, length: 100 * ms, count: 2},
		{duration: time.Minute, latency: ms, length: 400 * ms, count: 30},
		{duration: time.Minute, latency: 50 * ms, length: time.Second, count: 12},
	} {
		length, count := planLongSlices(tt.duration, tt.latency)
		assert.Equal(t, tt.length, length, "%+v", tt)
		assert.Equal(t, tt.count, count, "%+v", tt)
	}
}

func TestSliceShares(t *testing.T) {
	const third = largeEffectShare
	nine := slices.Repeat([]float64{95}, 9)
	for name, tt := range map[string]struct {
		references   int // the first rates are those of the references
		rates, wants []float64
	}{
		"large effects yield":  {references: 1, rates: []float64{100, 95, 20, 200}, wants: []float64{1, 1, third, third}},
		"only a large effect":  {references: 2, rates: []float64{100, 100, 20}, wants: []float64{1, 1, 1}},
		"no baseline in group": {references: 0, rates: []float64{100, 20}, wants: []float64{1, 1}},
		"many variants": {
			references: 2,
			rates:      append([]float64{100, 100}, nine...),
			wants:      append([]float64{1.5, 1.5}, slices.Repeat([]float64{1}, 9)...),
		},
	} {
		isReference := make([]bool, len(tt.rates))
		for i := range tt.references {
			isReference[i] = true
		}
		assert.Equal(t, tt.wants, sliceShares(tt.rates, isReference), name)
	}
}

// Over many rounds, each trial gets its share of slices. Failed trials get none.
func TestScheduleShortRound(t *testing.T) {
	r := &runner{run: &results.Run{}}
	newSliced := func(opsPerS float64) *interleavedTrial {
		return &interleavedTrial{
			trial:       &trial{testbed: testbed{runner: r}},
			session:     &load.Session{},
			shortSlices: []stats.Slice{{Operations: opsPerS, Seconds: 1}},
		}
	}
	trials := []*interleavedTrial{newSliced(100), newSliced(90), newSliced(10), newSliced(100)}
	trials[0].variant.Baseline = true
	trials[3].Outcome = results.OutcomeFailed

	counts := make([]float64, len(trials))
	random := rand.New(rand.NewPCG(1, 1))
	for round := range minShortRounds + 30 {
		for _, scheduled := range scheduleShortRound(trials, round, random) {
			counts[slices.Index(trials, scheduled)]++
		}
	}
	assert.InDeltaSlice(t, []float64{minShortRounds + 30, minShortRounds + 30, minShortRounds + 10, 0}, counts, 1)
}

// The short slices determine the ratio between the trials, and the long ones their level.
func TestApplyShortSlices(t *testing.T) {
	trials := []results.Trial{
		{Variant: "a", Outcome: results.OutcomeOK, OpsPerS: 100, BytesPerS: 1000},
		{Variant: "b", Outcome: results.OutcomeOK, OpsPerS: 100, BytesPerS: 1000},
		{Variant: "c", Outcome: results.OutcomeInvalid, OpsPerS: 7},
	}
	constant := func(opsPerS float64) []stats.Slice {
		return slices.Repeat([]stats.Slice{{Operations: opsPerS, Seconds: 1}}, 3)
	}
	applyShortSlices(5, trials, map[string][]stats.Slice{"a": constant(60), "b": constant(240), "c": constant(1)})

	assert.InDelta(t, 50, trials[0].OpsPerS, 1e-9)
	assert.InDelta(t, 200, trials[1].OpsPerS, 1e-9)
	assert.InDelta(t, 2000, trials[1].BytesPerS, 1e-9)
	assert.Equal(t, &results.ShortSlices{Group: 5, Count: 3}, trials[0].ShortSlices)
	assert.Equal(t, results.Trial{Variant: "c", Outcome: results.OutcomeInvalid, OpsPerS: 7}, trials[2])
}

// Clusters are warmed up by work if that takes a few seconds at most, unless the user chose the
// warm-up.
func TestNeedsHeapWarmup(t *testing.T) {
	for name, tt := range map[string]struct {
		valueSize  setting.Size
		latency    time.Duration
		operations uint64
		fixed      bool
		want       bool
	}{
		"large values":    {valueSize: 4 << 20, latency: 50 * time.Millisecond, operations: 16, want: true},
		"already warm":    {valueSize: 4 << 20, latency: 50 * time.Millisecond, operations: 1000},
		"a fixed warm-up": {valueSize: 4 << 20, latency: 50 * time.Millisecond, operations: 16, fixed: true},
		"a slow link":     {valueSize: 4 << 20, latency: time.Second, operations: 2},
		"small values":    {valueSize: 256, latency: 500 * time.Microsecond, operations: 1000},
	} {
		settings := experiment.DefaultSettings(targets)
		settings.ValueSize = load.FixedSize(tt.valueSize)
		settings.Load.Clients = 2
		settings.Load.Keys = 4
		settings.Node.LogRetention = 32 << 20
		warming := &interleavedTrial{
			trial:            &trial{testbed: testbed{variant: experiment.Variant{Settings: settings}}},
			meanLatency:      tt.latency,
			warmupOperations: tt.operations,
		}
		r := &runner{Options: Options{Experiment: &experiment.Experiment{}}}
		r.Experiment.Measure.FixedWarmup = tt.fixed
		assert.Equal(t, tt.want, r.needsHeapWarmup([]*interleavedTrial{warming}), name)
	}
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
		e, err := experiment.Load(tt.experiment, targets)
		require.NoError(t, err)
		if name, value, ok := strings.Cut(tt.set, "="); ok {
			require.NoError(t, e.Set(name, value))
		}
		e.Measure.FixedDuration = tt.explicit == "duration"
		e.Measure.FixedRepetitions = tt.explicit == "repetitions"
		m, err := experiment.Expand(e)
		require.NoError(t, err)

		(&Options{Experiment: e, Matrix: m}).AdaptRepetitions()
		assert.Equal(t, tt.want, fmt.Sprintf("%d x %v", e.Measure.Repetitions, e.Measure.Duration), "%+v", tt)
	}
}
