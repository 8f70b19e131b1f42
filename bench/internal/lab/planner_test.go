package lab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/kv/setting"
)

// newTestPlanner returns a planner for an experiment of the built-in targets.
func newTestPlanner(t *testing.T, source string) *Planner {
	t.Helper()
	e, err := experiment.Parse([]byte("name: x\n"+source), "x.yaml", experiment.NewRegistry())
	require.NoError(t, err)
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	return NewPlanner(e, m, 0)
}

// newTestTrial returns a trial of a variant that has not been started.
func newTestTrial(p *Planner, variant, repetition int) *trial {
	j := Job{Variant: &p.matrix.Variants[variant], Repetition: repetition}
	return (&Lab{planner: p, notes: notebook{run: &results.Run{}}}).newTrial(&Batch{Jobs: []Job{j}, Seed: 5}, j)
}

func TestOnlyKnownInsertsRejectARun(t *testing.T) {
	check := func(fixed string) error {
		p := newTestPlanner(t, "measure: {duration: 1m}\nfixed: {op: insert, value-size: 4KiB, "+fixed+"}")
		p.memory = 1 << 30
		return p.CheckMemory()
	}
	assert.NoError(t, check("clients: 1, link-delay: 50ms, topology: simulated"))
	assert.NoError(t, check("clients: 1, storage: wal, disk-delay@1: 50ms"))
	assert.NoError(t, check("rate: 10"))
	assert.ErrorContains(t, check("rate: 10000"), "limit the inserts with a lower rate")
	assert.ErrorContains(t, check("keys: 1000000"), "reduce value-size, clients or keys")
}

// Every batch fits into the memory, also if that has room for a fraction of another cluster, and if
// the clusters differ in size.
func TestSplitKeepsToTheMemory(t *testing.T) {
	for _, axis := range []string{"chunk-size: [16KiB, 64KiB, 256KiB, 1MiB, 2MiB]", "nodes: [7, 5, 3, 1]"} {
		p := newTestPlanner(t, "fixed: {topology: multi-process, value-size: 1MiB}\nvary: {"+axis+"}")
		whole := Batch{Slicing: Long}
		for _, v := range p.matrix.Measured() {
			whole.Jobs = append(whole.Jobs, Job{Variant: v})
		}
		_, largest := requiredResources(whole.Jobs[0])
		for _, clusters := range []float64{1, 1.3, 1.7, 2.5, 5} {
			p.memory = setting.Size(clusters * float64(largest))
			var jobs []Job
			for _, b := range p.Split(whole) {
				_, required := requiredResources(b.Jobs...)
				assert.LessOrEqual(t, required, p.memory, "%s with room for %v clusters", axis, clusters)
				jobs = append(jobs, b.Jobs...)
			}
			assert.Equal(t, whole.Jobs, jobs)
		}
		assert.Len(t, p.Split(whole), 1, "all clusters fit")
	}
}

// All variants of a repetition receive the same operations, and the next repetition has different
// ones.
func TestSeedPerRepetition(t *testing.T) {
	p := newTestPlanner(t, "vary: {clients: [1, 2]}")
	seed := func(variant, repetition int) uint64 { return newTestTrial(p, variant, repetition).loadPlan().Seed }
	assert.Equal(t, seed(0, 1), seed(1, 1))
	assert.NotEqual(t, seed(1, 1), seed(1, 2))
}

// A store that is still growing has a live heap that is out of date, and too little for a snapshot.
func TestExperimentsOnTheDataLoadAllKeys(t *testing.T) {
	for name, want := range map[string]bool{"memory": true, "snapshot": true, "batching": false} {
		e, err := experiment.Load(name, experiment.NewRegistry())
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		assert.Equal(t, want, m.Variants[0].Spec().Preload.IsNeeded, name)
	}
}

func TestWhichLoadsWarmUpTheHeaps(t *testing.T) {
	for source, want := range map[string]bool{
		"fixed: {value-size: 4MiB}":                           true,
		"fixed: {value-size: 16KiB}":                          true,
		"fixed: {value-size: 4MiB, link-bandwidth: 1000MB/s}": true,
		"fixed: {value-size: 4MiB, link-bandwidth: 10MB/s}":   false,
		"fixed: {value-size: 16KiB, link-delay: 20ms}":        false,
		"fixed: {value-size: 256}":                            false,
		"fixed: {value-size: 4MiB, op: get}":                  false,
		"fixed: {value-size: 4MiB, rate: 10}":                 false,
		"fixed: {value-size: 4MiB, topology: external}":       false,
		"fixed: {value-size: 4MiB, events: join at 1s}":       false,
		"fixed: {value-size: 4MiB}\nmeasure: {warmup: 100ms}": false,
	} {
		p := newTestPlanner(t, source)
		assert.Equal(t, want, p.heapWarmupPuts(p.matrix.Variants[0].Spec()) > 0, source)
	}

	p := newTestPlanner(t, "fixed: {value-size: 4MiB}")
	p.experiment.Measure.Warmup = 0
	assert.Zero(t, p.heapWarmupPuts(p.matrix.Variants[0].Spec()), "a built-in experiment without a warm-up")
}

// The heap grows up to an explicit memory-limit, unless the garbage collector stops it earlier.
func TestHeapWarmupFollowsMemoryLimit(t *testing.T) {
	puts := func(settings string) uint64 {
		p := newTestPlanner(t, "fixed: {value-size: 1MiB, keys: 8, clients: 4"+settings+"}")
		return p.heapWarmupPuts(p.matrix.Variants[0].Spec())
	}
	assert.EqualValues(t, 128, puts(", memory-limit: 128MiB"))
	assert.EqualValues(t, 320, puts(", memory-limit: 320MiB"))
	assert.Equal(t, puts("")+256, puts(", memory-limit: 8GiB"))
}

// The heaps of two builds get the same amount of data, whatever their speed.
func TestBuildsGetTheSameHeapWarmup(t *testing.T) {
	e := newTestPlanner(t, "fixed: {value-size: 4MiB}").experiment
	require.NoError(t, e.SetVary(param.ServerBin.Name, []string{"old/raftkv", "new/raftkv"}))
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	p := NewPlanner(e, m, 0)
	puts := p.heapWarmupPuts(p.matrix.Variants[0].Spec())
	assert.Positive(t, puts)
	assert.Equal(t, puts, p.heapWarmupPuts(p.matrix.Variants[1].Spec()))
}

func TestWhichLengthsAreExtended(t *testing.T) {
	for source, want := range map[string]struct{ warmup, window bool }{
		"fixed: {clients: 4}":                {warmup: true, window: true},
		"measure: {warmup: 1s}":              {window: true},
		"measure: {duration: 1s}":            {warmup: true},
		"fixed: {rate: 10}":                  {warmup: true},
		"vary: {events: [none, join at 1s]}": {warmup: true},
	} {
		cfg := newTestTrial(newTestPlanner(t, source), 0, 1).loadPlan()
		assert.Equal(t, want.warmup, !cfg.WarmupRange.IsFixed(), source)
		assert.Equal(t, want.window, !cfg.DurationRange.IsFixed(), source)
	}
}

func TestOnlyABriefSimulationEndsBeforeAGivenWindow(t *testing.T) {
	p := newTestPlanner(t, "measure: {duration: 10s}\nfixed: {topology: simulated, rate: 10}")
	windows := func(policy LengthPolicy) load.LengthRange {
		return p.planLoad(p.matrix.Variants[0].Spec(), results.TrialMeasured, 10*time.Second, policy).DurationRange
	}
	assert.Equal(t, load.LengthRange{Min: 10 * time.Second, Max: 10 * time.Second}, windows(OwnLengths))
	assert.Equal(t, load.LengthRange{Min: minTrendWindow, Max: 10 * time.Second}, windows(BriefLengths))
	assert.True(t, newTestTrial(p, 0, 1).loadPlan().Counting.HasChosenWindow)
}

func TestBriefSimulationPlansABriefWarmup(t *testing.T) {
	const window = 100 * time.Millisecond
	for _, tt := range []struct {
		source string
		policy LengthPolicy
		want   time.Duration
	}{
		{source: "fixed: {topology: simulated}", policy: BriefLengths, want: window},
		{source: "fixed: {topology: simulated}", policy: OwnLengths, want: 5 * window},
		{source: "fixed: {topology: simulated, rate: 10}", policy: BriefLengths, want: 5 * window},
		{source: "fixed: {topology: simulated}\nmeasure: {warmup: 1s}", policy: BriefLengths, want: time.Second},
	} {
		p := newTestPlanner(t, tt.source)
		plan := p.planLoad(p.matrix.Variants[0].Spec(), results.TrialMeasured, window, tt.policy)
		assert.Equal(t, tt.want, plan.Warmup, "%+v", tt)
	}
}

func TestSimulationKeepsItsMinimumLengths(t *testing.T) {
	const ms = time.Millisecond
	for settings, want := range map[string]lengths{
		"clients: 4": {Window: 50 * ms},
		"rate: 10":   {Warmup: 500 * ms, Window: 2 * time.Second},
		"cores@3: 1": {Warmup: 500 * ms, Window: 2 * time.Second},
	} {
		p := newTestPlanner(t, "fixed: {topology: simulated, "+settings+"}")
		cfg := p.planLoad(p.matrix.Variants[0].Spec(), results.TrialMeasured, 10*time.Second, OwnLengths)
		assert.Equal(t, want, lengths{Warmup: cfg.WarmupRange.Min, Window: cfg.DurationRange.Min}, settings)
	}
}
