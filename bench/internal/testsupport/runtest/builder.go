package runtest

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/results/rundir"
)

// Builder builds realistic runs. The same seed always yields the same run.
type Builder struct {
	random *rand.Rand
	Run    *results.Run
	// The values of each variant's trials scatter around these. Both are indexed by variant ID.
	OpsPerS map[string]float64
	P50Ns   map[string]float64
}

// NewBuilder starts a complete run of an experiment, without variants.
func NewBuilder(seed uint64, info results.ExperimentInfo) *Builder {
	start := time.Date(2026, 11, 23, 10, 30, 0, 0, time.UTC)
	return &Builder{
		random:  rand.New(rand.NewPCG(seed, 1)), //nolint:gosec // reproducible test data
		OpsPerS: map[string]float64{},
		P50Ns:   map[string]float64{},
		Run: &results.Run{
			Schema:     results.Schema,
			ID:         "2026-11-23-" + info.Name + "-1f0c",
			Experiment: info,
			Seed:       seed,
			Request:    request.Request{Program: "raftbench", Experiment: info.Name},
			Started:    start,
			Ended:      start.Add(131 * time.Second),
			Complete:   true,
			Environment: results.Environment{
				Version:       "0.1.0",
				ServerVersion: "0.1.0",
				Commit:        "2f6c1a9be0d14b7f9f00aa3c5ddee0a1b2c3d4e5",
				Dirty:         "false",
				ServerBin:     "bin/raftkv",
				ServerInfo:    "2f6c1a9be0d1",
				Go:            "go1.26.8",
				OS:            "linux",
				Arch:          "amd64",
				CPU:           "Example CPU @ 2.80GHz",
				Cores:         2,
				GOMAXPROCS:    2,
				MemoryBytes:   8 << 30,
				Kernel:        "6.1.0",
				Governor:      "unavailable",
			},
		},
	}
}

// AddVariant adds a variant with settings of the form name=value. The returned pointer is valid
// until the next call.
func (b *Builder) AddVariant(role string, opsPerS, p50Ns float64, settings ...string) *results.Variant {
	v := results.Variant{
		ID:     fmt.Sprintf("v%02d", len(b.Run.Variants)+1),
		Role:   role,
		Params: map[string]string{},
		Config: map[string]string{"value-size": "256", "rate": "0", "max-message-size": "4MiB", "storage": "memory"},
	}
	var axes []string
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		v.Params[name] = value
		v.Config[name] = value
		axes = append(axes, name)
	}
	v.Name = v.NewName(axes)
	if role == results.RoleAA {
		v.Name += results.ControlSuffix
	}
	b.OpsPerS[v.ID] = opsPerS
	b.P50Ns[v.ID] = p50Ns
	b.Run.Variants = append(b.Run.Variants, v)
	return &b.Run.Variants[len(b.Run.Variants)-1]
}

// AddMeasured is like AddVariant for a measured variant.
func (b *Builder) AddMeasured(opsPerS, p50Ns float64, settings ...string) *results.Variant {
	return b.AddVariant(results.RoleMeasured, opsPerS, p50Ns, settings...)
}

// AddTrials measures every variant once per repetition, and once more for its profiles.
func (b *Builder) AddTrials() {
	repetitions := b.Run.Experiment.Repetitions
	for repetition := 1; repetition <= repetitions+1; repetition++ {
		for _, v := range b.Run.Variants {
			t := b.NewTrial(v, repetition)
			if repetition > repetitions {
				t.Kind = results.TrialProfile
				t.Repetition = 0
				t.Series = nil
				for _, process := range slices.Sorted(maps.Keys(t.Processes)) {
					t.Profiles = append(t.Profiles, "pprof/"+v.ID+"/"+process+"/cpu.pb.gz")
				}
			}
			b.Run.Trials = append(b.Run.Trials, t)
		}
	}
	b.Run.TrialsPlanned = len(b.Run.Trials)
	b.Run.TrialsCompleted = len(b.Run.Trials)
}

// NewTrial returns a valid trial of a variant, without adding it to the run.
func (b *Builder) NewTrial(v results.Variant, repetition int) results.Trial {
	scatter := func(x, noise float64) float64 { return x * math.Exp(b.random.NormFloat64()*noise) }
	opsPerS := scatter(b.OpsPerS[v.ID], 0.03)
	window := b.Run.Experiment.DurationS
	p50 := b.P50Ns[v.ID]
	latency := results.Latency{
		Count:  uint64(opsPerS * window),
		P50Ns:  int64(scatter(p50, 0.01)),
		P90Ns:  int64(scatter(1.6*p50, 0.02)),
		P99Ns:  int64(scatter(3.5*p50, 0.1)),
		P999Ns: int64(scatter(8*p50, 0.1)),
		MaxNs:  int64(scatter(14*p50, 0.1)),
	}
	t := results.Trial{
		Variant:    v.ID,
		Repetition: repetition,
		Kind:       results.TrialMeasured,
		Outcome:    results.OutcomeOK,
		LoadS:      window,
		LoadResult: results.LoadResult{
			WindowS:    window,
			Operations: latency.Count,
			OpsPerS:    opsPerS,
			BytesPerS:  opsPerS * param.ValueSize.In(v.Config).Mean(),
			Response:   map[string]results.Latency{results.AllOperations: latency},
		},
		NodeResult: results.NodeResult{Processes: map[string]results.Process{}},
	}

	t.Histograms = map[string]*results.Histogram{results.AllOperations: histogramOf(latency)}

	const intervals = 10
	for i := range intervals {
		t.Series = append(t.Series, results.Point{
			OffsetS:    window * float64(i) / intervals,
			Operations: uint64(scatter(opsPerS, 0.1) * window / intervals),
			P50Ns:      latency.P50Ns,
			P99Ns:      int64(scatter(float64(latency.P99Ns), 0.1)),
			MaxNs:      latency.MaxNs,
		})
	}

	t.Stages = &results.Stages{Leader: 1}
	for i, name := range []string{"generator", "node1", "node2", "node3"} {
		t.Processes[name] = results.Process{
			CPUS:       window * (1.1 - 0.2*float64(i)) / 2,
			RSSBytes:   uint64(40+10*i) << 20,
			AllocCount: latency.Count * uint64(90-20*i),
		}
	}
	return t
}

// histogramOf returns a histogram that has roughly the given percentiles.
func histogramOf(l results.Latency) *results.Histogram {
	return results.MergeHistograms(&results.Histogram{MaxNs: l.MaxNs, Buckets: slices.DeleteFunc(results.Buckets{
		{UpperNs: l.P50Ns, Count: l.Count - l.Count/2},
		{UpperNs: l.P90Ns, Count: l.Count/2 - l.Count/10},
		{UpperNs: l.P99Ns, Count: l.Count/10 - l.Count/100},
		{UpperNs: l.P999Ns, Count: l.Count/100 - l.Count/1000},
		{UpperNs: l.MaxNs, Count: l.Count / 1000},
	}, func(b results.Bucket) bool { return b.Count == 0 })})
}

// Save writes a run to a new run directory.
func Save(t *testing.T, path string, run *results.Run) {
	t.Helper()
	dir, err := rundir.Create(path)
	require.NoError(t, err)
	defer dir.Close()
	require.NoError(t, dir.WriteRun(Planned(run)))
}
