package report

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// referenceRun is a real run that is part of the repository.
const referenceRun = "../../../profiles/reference"

// Analyze and Load are those of package all, which imports this package. Only an external test file can
// import it in turn, so studies_test.go sets them.
var (
	Analyze func(*Report)
	Load    func(dir string, targets *driver.Registry) (*Report, error)
)

func newReport(run *results.Run) *Report {
	r := &Report{Run: run}
	Analyze(r)
	return r
}

func loadReport(dir string) (*Report, error) { return Load(dir, experiment.NewRegistry()) }

func render(t *testing.T, write func(io.Writer) error) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, write(&b))
	return b.String()
}

func renderText(t *testing.T, reports ...*Report) string {
	t.Helper()
	return render(t, Digest(reports...).WriteText)
}

func renderHTML(t *testing.T, r *Report) string {
	t.Helper()
	return render(t, Page(r).WriteHTML)
}

func renderJSON(t *testing.T, r *Report) string {
	t.Helper()
	return render(t, func(w io.Writer) error { return WriteJSON(w, []*Report{r}) })
}

// unwrap replaces all whitespace with single spaces, which undoes line wrapping and alignment.
func unwrap(text string) string { return strings.Join(strings.Fields(text), " ") }

// renderBoth returns the unwrapped text and the unescaped page, by the name of the format.
func renderBoth(t *testing.T, r *Report) map[string]string {
	t.Helper()
	return map[string]string{"text": unwrap(renderText(t, r)), "HTML": html.UnescapeString(renderHTML(t, r))}
}

// saveRun writes a run to a new run directory.
func saveRun(t *testing.T, path string, run *results.Run) {
	t.Helper()
	dir, err := results.CreateRunDir(path)
	require.NoError(t, err)
	defer dir.Close()
	require.NoError(t, dir.WriteRun(run))
}

// runBuilder builds realistic runs. The same seed always yields the same run.
type runBuilder struct {
	random *rand.Rand
	run    *results.Run
	// The values of each variant's trials scatter around these. Both are indexed by variant ID.
	opsPerS map[string]float64
	p50Ns   map[string]float64
}

func newRunBuilder(seed uint64, info results.ExperimentInfo) *runBuilder {
	start := time.Date(2026, 11, 23, 10, 30, 0, 0, time.UTC)
	return &runBuilder{
		random:  rand.New(rand.NewPCG(seed, 1)),
		opsPerS: map[string]float64{},
		p50Ns:   map[string]float64{},
		run: &results.Run{
			Schema:     results.Schema,
			ID:         "2026-11-23-" + info.Name + "-1f0c",
			Experiment: info,
			Seed:       seed,
			Command:    []string{"raftbench", "run", info.Name},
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

// addVariant adds a variant with settings of the form name=value. The returned pointer is valid
// until the next call.
func (b *runBuilder) addVariant(role string, opsPerS, p50Ns float64, settings ...string) *results.Variant {
	v := results.Variant{
		ID:     fmt.Sprintf("v%02d", len(b.run.Variants)+1),
		Name:   strings.Join(settings, "/"),
		Role:   role,
		Params: map[string]string{},
		Config: map[string]string{"value-size": "256", "rate": "0", "max-message-size": "4MiB", "storage": "memory"},
	}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		v.Params[name] = value
		v.Config[name] = value
	}
	b.opsPerS[v.ID] = opsPerS
	b.p50Ns[v.ID] = p50Ns
	b.run.Variants = append(b.run.Variants, v)
	return &b.run.Variants[len(b.run.Variants)-1]
}

func (b *runBuilder) addMeasured(opsPerS, p50Ns float64, settings ...string) *results.Variant {
	return b.addVariant(results.RoleMeasured, opsPerS, p50Ns, settings...)
}

// addTrials measures every variant once per repetition, and once more for its profiles.
func (b *runBuilder) addTrials() {
	repetitions := b.run.Experiment.Repetitions
	for repetition := 1; repetition <= repetitions+1; repetition++ {
		for _, v := range b.run.Variants {
			t := b.newTrial(v, repetition)
			if repetition > repetitions {
				t.Kind = results.TrialProfile
				t.Repetition = 0
				t.Series = nil
				for _, process := range slices.Sorted(maps.Keys(t.Processes)) {
					t.Profiles = append(t.Profiles, "pprof/"+v.ID+"/"+process+"/cpu.pb.gz")
				}
			}
			b.run.Trials = append(b.run.Trials, t)
		}
	}
	b.run.TrialsPlanned = len(b.run.Trials)
	b.run.TrialsCompleted = len(b.run.Trials)
}

func (b *runBuilder) newTrial(v results.Variant, repetition int) results.Trial {
	scatter := func(x, noise float64) float64 { return x * math.Exp(b.random.NormFloat64()*noise) }
	opsPerS := scatter(b.opsPerS[v.ID], 0.03)
	window := b.run.Experiment.DurationS
	p50 := b.p50Ns[v.ID]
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
		WindowS:    window,
		Operations: latency.Count,
		OpsPerS:    opsPerS,
		BytesPerS:  opsPerS * analysis.LoadValue(v.Config["value-size"]),
		Response:   map[string]results.Latency{results.AllOperations: latency},
		Processes:  map[string]results.Process{},
	}

	t.Histograms = map[string]*results.Histogram{results.AllOperations: histogramOf(latency)}

	const intervals = 10
	for i := range intervals {
		t.Series = append(t.Series, results.Point{
			OffsetS:    window * float64(i) / intervals,
			Operations: uint64(scatter(opsPerS, 0.1) * window / intervals),
			P50Ns:      latency.P50Ns,
			P99Ns:      int64(scatter(float64(latency.P99Ns), 0.1)),
		})
	}

	processes := []string{"generator", "node1", "node2", "node3"}
	if v.Role == results.RoleEcho {
		processes = []string{"generator", v.Params["target"]}
	} else {
		t.Stages = &results.Stages{Leader: 1}
	}
	for i, name := range processes {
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
		{UpperNs: l.MaxNs, Count: l.Count / 100},
	}, func(b results.Bucket) bool { return b.Count == 0 })})
}

// topologyReport compares topologies at several numbers of clients. It has echo servers, an A/A
// control, warnings and an invalid trial.
func topologyReport() *Report {
	b := newRunBuilder(1, results.ExperimentInfo{
		Name: "quick",
		Question: "What is the throughput of a three-node cluster, by topology and concurrency, " +
			"and how does it compare with a bare gRPC echo server?",
		Axes:        []string{"topology", "target", "calls", "op", "clients"},
		Metric:      "ops/s",
		Repetitions: 4,
		DurationS:   0.4,
		Source:      "name: quick\nfixed: {nodes: 3, value-size: 256, keys: 1000}\n",
	})
	loads := []struct{ clients, direct, grpc float64 }{
		{clients: 1, direct: 61000, grpc: 1900},
		{clients: 16, direct: 420000, grpc: 14500},
		{clients: 256, direct: 730000, grpc: 21800},
	}
	echoIDs := map[float64]string{}
	for _, load := range loads {
		echo := b.addVariant(results.RoleEcho, load.grpc*1.6, load.clients/load.grpc*6e8,
			"target=echo", "calls=unary", fmt.Sprint("clients=", load.clients))
		echoIDs[load.clients] = echo.ID
	}
	baselineIDs := map[string]string{}
	for i, topology := range []string{"in-process", "in-process-grpc", "processes"} {
		isBaseline := i == 0
		for _, op := range []string{"put", "get"} {
			for _, load := range loads {
				opsPerS := load.grpc * (1 - 0.15*float64(i))
				client := "calls=unary"
				if isBaseline {
					opsPerS = load.direct
					client = "target=direct"
				}
				if op == "get" {
					opsPerS *= 1.35
				}
				clients := fmt.Sprint("clients=", load.clients)
				v := b.addMeasured(opsPerS, load.clients/opsPerS*1e9, "topology="+topology, client, "op="+op, clients)
				if isBaseline {
					v.Baseline = true
					baselineIDs[op+clients] = v.ID
				} else {
					v.EchoIDs = []string{echoIDs[load.clients]}
					v.BaselineID = baselineIDs[op+clients]
				}
			}
		}
	}
	batched := b.addMeasured(267e3, 3.2e6, "topology=processes", "calls=batched", "op=put", "clients=16")
	batched.BaselineID = "v05"
	control := b.addVariant(results.RoleAA, 10000, 1.6e6, "topology=processes", "calls=unary", "op=put", "clients=16")
	control.BaselineID = "v17"

	b.addTrials()
	b.run.Warnings = []string{
		"the 1-minute load average was 0.31 before the first trial",
		"the load generator and three nodes compete for 2 cores",
	}
	b.run.TrialsOf("v15", results.TrialMeasured)[1].Downgrade(results.OutcomeInvalid, "the load generator was CPU-bound")
	return newReport(b.run)
}

// chunkSizeReport resembles the chunk-size experiment: each strategy has its own settings, two
// links have one result each, and one variant fails.
func chunkSizeReport() *Report {
	b := newRunBuilder(2, results.ExperimentInfo{
		Name:        "chunk-size",
		Question:    "Which chunking strategy and size replicates 1 MiB values fastest, on loopback and on a slow link?",
		Axes:        []string{"link-delay", "link-bandwidth", "chunking", "chunk-size", "chunk-count"},
		Metric:      "ops/s",
		Repetitions: 4,
		DurationS:   2,
		Source:      "name: chunk-size\ngroup-by: [link-delay, link-bandwidth]\n",
	})
	for _, link := range []struct {
		settings       string
		opsPerS, p50Ns float64
	}{
		{settings: "link-delay=0s link-bandwidth=0", opsPerS: 310, p50Ns: 48e6},
		{settings: "link-delay=1ms link-bandwidth=200MB/s", opsPerS: 88, p50Ns: 170e6},
	} {
		add := func(speed float64, chunking string) *results.Variant {
			settings := strings.Fields("value-size=1MiB " + link.settings + " " + chunking)
			return b.addMeasured(link.opsPerS*speed, link.p50Ns/speed, settings...)
		}
		baseline := add(1, "chunking=raft chunk-size=1MiB")
		baseline.Baseline = true
		id := baseline.ID
		add(0.97, "chunking=none").BaselineID = id
		add(0.9, "chunking=count chunk-size=1MiB chunk-count=2").BaselineID = id
		add(0.93, "chunking=reactive").BaselineID = id
		add(1.02, "chunking=bounded chunk-size=1MiB").BaselineID = id
		add(1.1, "chunking=bounded chunk-size=4MiB").BaselineID = id
		add(0.82, "chunking=fragment chunk-size=64KiB").BaselineID = id
		add(1.04, "chunking=fragment chunk-size=256KiB").BaselineID = id
		add(1.12, "chunking=fragment chunk-size=1MiB").BaselineID = id
		control := add(1, "chunking=raft chunk-size=1MiB")
		control.Role = results.RoleAA
		control.BaselineID = id
	}

	b.addTrials()
	for i := range b.run.Trials {
		if t := &b.run.Trials[i]; t.Variant == "v12" {
			t.Downgrade(results.OutcomeFailed, "no operation was acknowledged (RESOURCE_EXHAUSTED 16)")
			t.Errors = 16
			t.ErrorsByCode = map[string]uint64{"RESOURCE_EXHAUSTED": 16}
		}
	}
	b.run.Skipped = []results.Skipped{{
		Params: map[string]string{"chunking": "bounded", "chunk-size": "8MiB"},
		Reason: "chunk-size=8MiB exceeds max-message-size=4MiB",
	}}

	r := newReport(b.run)
	for i := range r.Summary.Variants {
		if v := &r.Summary.Variants[i]; !v.Failed {
			addStages(v.Metrics)
		}
	}
	return r
}

// addStages divides a variant's latency among the stages of a write.
func addStages(metrics map[string]stats.Estimate) {
	for stage, fraction := range map[analysis.Stage]float64{
		analysis.StageQueue:       0.1,
		analysis.StageCommit:      0.6,
		analysis.StageApply:       0.05,
		analysis.StageRespond:     0.01,
		analysis.StageOutsideRaft: 0.24,
	} {
		metrics[stage.MeanKey()] = stats.Estimate{Center: fraction * metrics[results.MetricP50].Center, N: 4}
		metrics[stage.P99Key()] = stats.Estimate{Center: fraction * metrics[results.MetricP99].Center, N: 4}
	}
}

// storesReport compares four stores under three loads, with two call modes for raftkv.
func storesReport() *Report {
	b := newRunBuilder(3, results.ExperimentInfo{
		Name:        "stores",
		Question:    "How does raftkv's throughput compare with that of other stores?",
		Axes:        []string{"target", "calls", "op", "clients"},
		GroupBy:     []string{"op", "clients"},
		Metric:      "ops/s",
		Repetitions: 4,
		DurationS:   0.8,
	})
	for _, load := range []struct {
		settings string
		opsPerS  float64
	}{
		{settings: "op=put clients=1", opsPerS: 1700},
		{settings: "op=put clients=64", opsPerS: 24000},
		{settings: "op=get clients=256", opsPerS: 47000},
	} {
		add := func(speed float64, store string) *results.Variant {
			return b.addMeasured(load.opsPerS*speed, 1e9/load.opsPerS, strings.Fields(store+" "+load.settings)...)
		}
		baseline := add(1, "target=raftkv calls=unary-raw")
		baseline.Baseline = true
		id := baseline.ID
		add(2.3, "target=raftkv calls=batched").BaselineID = id
		add(0.76, "target=nats").BaselineID = id
		add(0.98, "target=hashicorp").BaselineID = id
		add(0.34, "target=etcd").BaselineID = id
	}
	b.addTrials()
	return newReport(b.run)
}

// failoverReport resembles the failover experiment.
func failoverReport() *Report {
	b := newRunBuilder(4, results.ExperimentInfo{
		Name:        "failover",
		Question:    "How long is the downtime when the leader fails?",
		Axes:        []string{"events", "storage", "election-ticks"},
		GroupBy:     []string{"events"},
		Metric:      results.MetricDowntime,
		Margin:      0.05,
		Repetitions: 4,
		DurationS:   2,
	})
	const kill = "events=kill leader at 500ms; restart killed at 1500ms"
	b.addMeasured(500, 4e5, "events=none", "storage=wal", "election-ticks=50")
	b.addMeasured(500, 4e5, kill, "storage=wal", "election-ticks=50").Baseline = true
	b.addMeasured(500, 4e5, kill, "storage=wal", "election-ticks=15").BaselineID = "v02"
	for _, v := range b.run.Variants {
		v.Config["tick"] = "20ms"
	}

	b.addTrials()
	downtimeNs := map[string]int64{"v01": 5e6, "v02": 1100e6, "v03": 400e6}
	leaderlessNs := map[string]int64{"v02": 1060e6, "v03": 370e6}
	for i := range b.run.Trials {
		t := &b.run.Trials[i]
		t.DowntimeNs = downtimeNs[t.Variant] + int64(t.Repetition)*1e6
		t.LeaderlessNs = leaderlessNs[t.Variant]
	}
	return newReport(b.run)
}

// leaderKillReport compares a run without events with one that kills the leader in each trial.
func leaderKillReport() *Report {
	b := newRunBuilder(3, results.ExperimentInfo{
		Name:        "leader-kill",
		Question:    "How long is the downtime when the leader fails?",
		Axes:        []string{"events"},
		Metric:      results.MetricDowntime,
		Margin:      0.05,
		Repetitions: 4,
		DurationS:   2,
	})
	b.addMeasured(500, 4e5, "events=none")
	b.addMeasured(490, 5e5, "events=kill leader at 500ms")
	b.addTrials()
	for _, t := range b.run.TrialsOf("v01", results.TrialMeasured) {
		t.DowntimeNs = 5e6
	}
	for _, t := range b.run.TrialsOf("v02", results.TrialMeasured) {
		t.DowntimeNs = int64(t.Repetition) * 100e6
		t.DowntimeStartS = 0.5
		t.Errors = uint64(t.Repetition)
		for i := range t.Series { // there were no responses
			t.Series[i].P50Ns = 0
		}
		t.Events = []results.Event{
			{OffsetS: 0.51, Description: "node 2, the leader, was killed", Action: experiment.ActionKill, Node: 2},
		}
	}
	return newReport(b.run)
}

// throughputReport resembles the quick experiment: several loads and two call modes.
func throughputReport() *Report {
	b := newRunBuilder(5, results.ExperimentInfo{
		Name:        "quick",
		Question:    "What are raftkv's throughput and latency?",
		Axes:        []string{"op", "calls", "clients"},
		Metric:      "ops/s",
		Repetitions: 4,
		DurationS:   1,
	})
	echoID := b.addVariant(results.RoleEcho, 92e3, 2.7e6, "target=echo", "calls=unary-raw", "clients=256").ID
	b.addMeasured(2300, 4e5, "op=put", "calls=unary-raw", "clients=1")
	addLoad := func(op string, opsPerS float64) {
		unary := b.addMeasured(opsPerS, 256e9/opsPerS, "op="+op, "calls=unary-raw", "clients=256")
		unary.Baseline = true
		unary.EchoIDs = []string{echoID}
		id := unary.ID
		b.addMeasured(2.55*opsPerS, 1e11/opsPerS, "op="+op, "calls=batched", "clients=256").BaselineID = id
	}
	addLoad("put", 50e3)
	addLoad("get", 63e3)
	b.addTrials()
	return newReport(b.run)
}

// rankingReport changes three settings, one at a time, over eight repetitions.
func rankingReport() *Report {
	run := &results.Run{Schema: results.Schema, Complete: true, Experiment: results.ExperimentInfo{
		Name:        "settings",
		Question:    "Which settings matter?",
		Axes:        []string{"batching", "grpc-window", "codec"},
		OneAtATime:  true,
		Interleaved: true,
		Metric:      "ops/s",
		Margin:      0.05,
		Repetitions: 8,
	}}
	for i, change := range []struct {
		params  map[string]string
		opsPerS float64
	}{
		{params: nil, opsPerS: 1000},
		{params: map[string]string{"batching": "none"}, opsPerS: 700},
		{params: map[string]string{"grpc-window": "64KiB"}, opsPerS: 900},
		{params: map[string]string{"codec": "proto"}, opsPerS: 1000},
	} {
		v := results.Variant{
			ID:       fmt.Sprintf("v%02d", i+1),
			Role:     results.RoleMeasured,
			Baseline: i == 0,
			Params:   change.params,
			Config:   map[string]string{"value-size": "256", "clients": "64", "batching": "greedy"},
		}
		if i > 0 {
			v.BaselineID = "v01"
		}
		run.Variants = append(run.Variants, v)
		for repetition := range run.Experiment.Repetitions {
			opsPerS := change.opsPerS * (1 + 0.01*math.Sin(float64(7*i+repetition)))
			run.Trials = append(run.Trials, results.Trial{
				Variant:    v.ID,
				Repetition: repetition + 1,
				Kind:       results.TrialMeasured,
				Outcome:    results.OutcomeOK,
				Operations: uint64(opsPerS),
				OpsPerS:    opsPerS,
				WindowS:    1,
			})
		}
	}
	return newReport(run)
}

var foundRate = stats.Estimate{Center: 12345, Lo: 11900, Hi: 12700, Confidence: 0.95, N: 6}

// sloReport is a search that finds the highest rate for p99<10ms.
func sloReport() *Report {
	b := newRunBuilder(6, results.ExperimentInfo{
		Name: "quick", Question: "What are raftkv's throughput and latency?", Repetitions: 1, DurationS: 1,
	})
	v := b.addMeasured(12e3, 8e5, "op=put", "clients=16")
	for _, rate := range []float64{4000, 8000, 11000, 12000, 12500, 13000} {
		t := b.newTrial(*v, 1)
		t.Kind = results.TrialSearch
		t.Rate = rate
		t.Met = new(rate < 12400)
		b.run.Trials = append(b.run.Trials, t)
	}
	b.run.SLO = &results.SLO{Metric: results.MetricP99, LimitNs: 10e6, MaxTrials: 32, Rates: []results.SearchResult{
		{Variant: v.ID, Outcome: results.SearchFound, ClosedLoopOpsPerS: 15600, Rate: foundRate},
	}}
	return newReport(b.run)
}

// missedSLOReport is a search in which no rate meets p99<2ms.
func missedSLOReport() *Report {
	run := sloReport().Run
	for i := range run.Trials {
		t := &run.Trials[i]
		t.Met = new(false)
		t.OverLimit = []uint64{t.Operations / 25}
	}
	run.Variants[0].Config["storage"] = "wal"
	run.SLO.LimitNs = 2e6
	search := &run.SLO.Rates[0]
	search.Outcome = results.SearchMissed
	search.Rate = stats.Estimate{Center: 300, Lo: 200, Hi: 500, Confidence: 0.95, N: 6}
	search.Relaxed = &results.RelaxedSLO{LimitNs: 10e6, Rate: foundRate}
	return newReport(run)
}
