package report

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// maker builds runs that look like real ones: the same seed makes the same run.
type maker struct {
	r   *rand.Rand
	run *results.Run
	// rate and p50 of each variant: the made figures scatter around them.
	rate, p50 map[string]float64
}

func newMaker(seed uint64, info results.ExperimentInfo) *maker {
	start := time.Date(2026, 11, 23, 10, 30, 0, 0, time.UTC)
	return &maker{
		r: rand.New(rand.NewPCG(seed, 1)), rate: map[string]float64{}, p50: map[string]float64{},
		run: &results.Run{
			Schema: results.Schema, ID: "2026-11-23-" + info.Name + "-1f0c", Experiment: info, Seed: seed,
			Command: []string{"raftbench", "run", info.Name}, Started: start, Ended: start.Add(131 * time.Second), Complete: true,
			Environment: results.Environment{
				Commit: "2f6c1a9be0d14b7f9f00aa3c5ddee0a1b2c3d4e5", Dirty: "false", ServerBin: "bin/raftkv", ServerInfo: "2f6c1a9be0d1",
				Go: "go1.26.8", OS: "linux", Arch: "amd64", CPU: "Example CPU @ 2.80GHz", Cores: 2, GOMAXPROCS: 2,
				MemoryBytes: 8 << 30, Kernel: "6.1.0", Governor: "unavailable",
			},
		},
	}
}

// variant adds one; params are key=value, ...
func (m *maker) variant(role string, rate, p50ns float64, params ...string) *results.Variant {
	v := results.Variant{
		ID: fmt.Sprintf("v%02d", len(m.run.Variants)+1), Name: strings.Join(params, "/"), Role: role, Params: map[string]string{},
		Config: map[string]string{"value-size": "256", "rate": "0", "max-message-size": "4MiB", "storage": "memory"},
	}
	for _, p := range params {
		key, value, _ := strings.Cut(p, "=")
		v.Params[key], v.Config[key] = value, value
	}
	m.run.Variants = append(m.run.Variants, v)
	m.rate[v.ID], m.p50[v.ID] = rate, p50ns
	return &m.run.Variants[len(m.run.Variants)-1]
}

// trials measures every variant once a block, then once more for its profiles.
func (m *maker) trials() {
	for b := range m.run.Experiment.Repetitions + 1 {
		for _, v := range m.run.Variants {
			t := m.trial(v, b+1)
			if b == m.run.Experiment.Repetitions {
				t.Kind, t.Repetition, t.Series = results.TrialProfile, 0, nil
				for _, name := range sortedKeys(t.Processes) {
					t.Profiles = append(t.Profiles, "pprof/"+v.ID+"/"+name+"/cpu.pb.gz")
				}
			}
			m.run.Trials = append(m.run.Trials, t)
		}
	}
	m.run.TrialsPlanned, m.run.TrialsCompleted = len(m.run.Trials), len(m.run.Trials)
}

func (m *maker) trial(v results.Variant, repetition int) results.Trial {
	scatter := func(x, by float64) float64 { return x * math.Exp(m.r.NormFloat64()*by) }
	rate, window, p50 := scatter(m.rate[v.ID], 0.03), m.run.Experiment.DurationS, m.p50[v.ID]
	size := analysis.Number(v.Config["value-size"])
	l := results.Latency{
		Count: uint64(rate * window), P50Ns: int64(scatter(p50, 0.01)), P90Ns: int64(scatter(1.6*p50, 0.02)),
		P99Ns: int64(scatter(3.5*p50, 0.1)), P999Ns: int64(scatter(8*p50, 0.1)), MaxNs: int64(scatter(14*p50, 0.1)),
	}
	t := results.Trial{
		Variant: v.ID, Repetition: repetition, Kind: results.TrialMeasured, Outcome: results.OutcomeOK, WindowS: window,
		Operations: l.Count, OpsPerS: rate, BytesPerS: rate * size, Response: map[string]results.Latency{"all": l}, Processes: map[string]results.Process{},
	}
	const points = 10
	for i := range points {
		t.Series = append(t.Series, results.Point{
			OffsetS: window * float64(i) / points, Operations: uint64(scatter(rate, 0.1) * window / points), P50Ns: l.P50Ns, P99Ns: int64(scatter(float64(l.P99Ns), 0.1)),
		})
	}
	names := []string{"generator", "node1", "node2", "node3"}
	if v.Role == results.RoleEcho {
		names = []string{"generator", v.Params["target"]}
	} else {
		t.Stages = &results.Stages{Leader: 1}
	}
	for i, name := range names {
		t.Processes[name] = results.Process{CPUS: window * (1.1 - 0.2*float64(i)) / 2, RSSBytes: uint64(40+10*i) << 20, AllocCount: l.Count * uint64(90-20*i)}
	}
	return t
}

func (m *maker) data() *Report { return &Report{Run: m.run, Summary: analysis.Summarize(m.run)} }

// quickLike has the axes of the experiment quick: topologies over clients, with ceilings.
func quickLike() *Report {
	m := newMaker(1, results.ExperimentInfo{
		Name: "quick", Question: "How many operations a second does a three-node cluster commit, by topology and concurrency, and what share of the bare gRPC ceiling is that?",
		Axes: []string{"topology", "target", "calls", "op", "clients"}, Metric: "ops/s",
		Repetitions: 4, DurationS: 0.4, Source: "name: quick\nfixed: {nodes: 3, value-size: 256, keys: 1000}\n",
	})
	clients := []struct{ n, direct, grpc float64 }{{1, 61000, 1900}, {16, 420000, 14500}, {256, 730000, 21800}}
	ceilings, baselines := map[float64][]string{}, map[string]string{}
	for _, c := range clients {
		wire := m.variant(results.RoleEcho, c.grpc*1.6, c.n/c.grpc*6e8, "target=echo", "calls=unary", fmt.Sprint("clients=", c.n)).ID
		ceilings[c.n] = []string{wire}
	}
	for i, topology := range []string{"in-process", "in-process-grpc", "processes"} {
		for _, op := range []string{"put", "get"} {
			for _, c := range clients {
				rate, by := c.grpc*(1-0.15*float64(i)), "calls=unary"
				if i == 0 {
					rate, by = c.direct, "target=direct"
				}
				if op == "get" {
					rate *= 1.35
				}
				v := m.variant(results.RoleMeasured, rate, c.n/rate*1e9, "topology="+topology, by, "op="+op, fmt.Sprint("clients=", c.n))
				if v.Baseline = i == 0; i > 0 {
					v.EchoIDs, v.BaselineID = ceilings[c.n], baselines[op+fmt.Sprint(c.n)]
				} else {
					baselines[op+fmt.Sprint(c.n)] = v.ID
				}
			}
		}
	}
	m.variant(results.RoleMeasured, 267e3, 3.2e6, "topology=processes", "calls=batched", "op=put", "clients=16").BaselineID = "v05"
	m.variant(results.RoleAA, 10000, 1.6e6, "topology=processes", "calls=unary", "op=put", "clients=16").BaselineID = "v17"
	m.trials()
	m.run.Warnings = []string{"the machine's 1-minute load was 0.31 before the first trial", "2 cores run the generator and three nodes: they take CPU from each other"}
	for i := range m.run.Trials {
		if t := &m.run.Trials[i]; t.Variant == "v15" && t.Repetition == 2 {
			t.Outcome, t.Problem = results.OutcomeInvalid, "the generator used 61 % of the CPU it could have"
		}
	}
	return m.data()
}

// chunkLike has the axes of the experiment chunk-size: settings of their own for each
// strategy, two links with an answer each, and one variant that cannot do the work.
func chunkLike() *Report {
	m := newMaker(2, results.ExperimentInfo{
		Name: "chunk-size", Question: "Which chunking strategy and size replicates 1 MiB values fastest under a 4 MiB message limit, on loopback and on a slower link?",
		Axes: []string{"link-delay", "link-bandwidth", "chunking", "chunk-size", "chunk-count"}, Metric: "ops/s",
		Repetitions: 4, DurationS: 2, Source: "name: chunk-size\ngroup-by: [link-delay, link-bandwidth]\n",
	})
	for _, link := range []struct {
		params    []string
		rate, p50 float64
	}{{[]string{"link-delay=0s", "link-bandwidth=0"}, 310, 48e6}, {[]string{"link-delay=1ms", "link-bandwidth=200MB/s"}, 88, 170e6}} {
		baseline := ""
		for _, c := range []struct {
			speed  float64
			params string
		}{
			{1, "chunking=raft chunk-size=1MiB"},
			{0.97, "chunking=none"},
			{0.9, "chunking=count chunk-size=1MiB chunk-count=2"},
			{0.93, "chunking=reactive"},
			{1.02, "chunking=bounded chunk-size=1MiB"},
			{1.1, "chunking=bounded chunk-size=4MiB"},
			{0.82, "chunking=fragment chunk-size=64KiB"},
			{1.04, "chunking=fragment chunk-size=256KiB"},
			{1.12, "chunking=fragment chunk-size=1MiB"},
			{1, "chunking=raft chunk-size=1MiB"},
		} {
			v := m.variant(results.RoleMeasured, link.rate*c.speed, link.p50/c.speed, slices.Concat([]string{"value-size=1MiB"}, link.params, strings.Fields(c.params))...)
			switch {
			case baseline == "":
				baseline, v.Baseline = v.ID, true
				continue
			case c.speed == 1:
				v.Role = results.RoleAA
			}
			v.BaselineID = baseline
		}
	}
	m.trials()
	for i := range m.run.Trials {
		if t := &m.run.Trials[i]; t.Variant == "v12" {
			t.Outcome, t.Problem = results.OutcomeFailed, "no operation was acknowledged (RESOURCE_EXHAUSTED 16)"
			t.Errors, t.ErrorsByCode = 16, map[string]uint64{"RESOURCE_EXHAUSTED": 16}
		}
	}
	m.run.Skipped = []results.Skipped{{Params: map[string]string{"chunking": "bounded", "chunk-size": "8MiB"}, Reason: "chunk-size 8MiB exceeds max-message-size=4MiB"}}
	d := m.data()
	for i := range d.Summary.Variants {
		if v := &d.Summary.Variants[i]; !v.Failed {
			stagesLike(v.Metrics)
		}
	}
	return d
}

// stagesLike divides latencies among the stages of a write.
func stagesLike(figures map[string]stats.Estimate) {
	for stage, share := range map[string]float64{"queue": 0.1, "commit": 0.6, "apply": 0.05, "respond": 0.01, "client": 0.24} {
		figures["write/"+stage+"/mean"] = stats.Estimate{Center: share * figures["p50-latency-ns"].Center, N: 4}
		figures["write/"+stage+"/p99"] = stats.Estimate{Center: share * figures["p99-latency-ns"].Center, N: 4}
	}
}

// systemsLike has the axes of the experiment rivals: stores under three loads, and two ways to call the first.
func systemsLike() *Report {
	m := newMaker(3, results.ExperimentInfo{
		Name: "rivals", Question: "How fast is raftlab compared with other stores?", Metric: "ops/s", Repetitions: 4, DurationS: 0.8,
		Axes: []string{"target", "calls", "op", "clients"}, GroupBy: []string{"op", "clients"},
	})
	for _, load := range []struct {
		op, clients string
		rate        float64
	}{{"put", "1", 1700}, {"put", "64", 24000}, {"get", "256", 47000}} {
		baseline := ""
		for _, v := range []struct {
			system, calls string
			speed         float64
		}{
			{"raftkv", "unary-raw", 1}, {"raftkv", "batched", 2.3}, {"nats", "", 0.76}, {"hashicorp", "", 0.98}, {"etcd", "", 0.34},
		} {
			params := []string{"target=" + v.system, "op=" + load.op, "clients=" + load.clients}
			if v.calls != "" {
				params = append(params, "calls="+v.calls)
			}
			variant := m.variant(results.RoleMeasured, load.rate*v.speed, 1e9/load.rate, params...)
			if variant.BaselineID = baseline; baseline == "" {
				baseline, variant.Baseline = variant.ID, true
			}
		}
	}
	m.trials()
	return m.data()
}

// failedOver has the axes of the experiment failover.
func failedOver() *Report {
	m := newMaker(4, results.ExperimentInfo{
		Name: "failover", Question: "How long is there no service?", Axes: []string{"events", "storage", "election-ticks"}, GroupBy: []string{"events"},
		Metric: results.MetricDowntime, Margin: 0.05, Repetitions: 4, DurationS: 2,
	})
	const kill = "events=kill leader at 500ms; restart killed at 1500ms"
	m.variant(results.RoleMeasured, 500, 4e5, "events=none", "storage=wal", "election-ticks=50")
	m.variant(results.RoleMeasured, 500, 4e5, kill, "storage=wal", "election-ticks=50").Baseline = true
	m.variant(results.RoleMeasured, 500, 4e5, kill, "storage=wal", "election-ticks=15").BaselineID = "v02"
	for i := range m.run.Variants {
		m.run.Variants[i].Config["tick"] = "20ms"
	}
	m.trials()
	for i := range m.run.Trials {
		trial := &m.run.Trials[i]
		trial.DowntimeNs = map[string]int64{"v01": 5e6, "v02": 1100e6, "v03": 400e6}[trial.Variant] + int64(trial.Repetition)*1e6
		trial.LeaderlessNs = map[string]int64{"v02": 1060e6, "v03": 370e6}[trial.Variant]
	}
	return m.data()
}

// loaded has the axes of the experiment quick: loads, and two ways to call.
func loaded() *Report {
	m := newMaker(5, results.ExperimentInfo{
		Name: "quick", Question: "How many operations a second does raftkv do?", Axes: []string{"op", "calls", "clients"},
		Metric: "ops/s", Repetitions: 4, DurationS: 1,
	})
	ceiling := m.variant(results.RoleEcho, 92e3, 2.7e6, "target=echo", "calls=unary-raw", "clients=256").ID
	m.variant(results.RoleMeasured, 2300, 4e5, "op=put", "calls=unary-raw", "clients=1")
	for _, op := range []struct {
		name string
		rate float64
	}{{"put", 50e3}, {"get", 63e3}} {
		one := m.variant(results.RoleMeasured, op.rate, 256e9/op.rate, "op="+op.name, "calls=unary-raw", "clients=256")
		one.Baseline, one.EchoIDs = true, []string{ceiling}
		against := one.ID
		m.variant(results.RoleMeasured, 2.55*op.rate, 1e11/op.rate, "op="+op.name, "calls=batched", "clients=256").BaselineID = against
	}
	m.trials()
	return m.data()
}

// searched is a search for the highest rate.
func searched() *Report {
	m := newMaker(6, results.ExperimentInfo{Name: "quick", Question: "How many operations a second does raftkv do?", Repetitions: 1, DurationS: 1})
	v := m.variant(results.RoleMeasured, 12e3, 8e5, "op=put", "clients=16")
	for _, rate := range []float64{4000, 8000, 11000, 12000, 12500, 13000} {
		t, met := m.trial(*v, 1), rate < 12400
		t.Kind, t.Rate, t.Met = results.TrialSearch, rate, &met
		m.run.Trials = append(m.run.Trials, t)
	}
	m.run.SLO = &results.SLO{Metric: "p99-latency-ns", LimitNs: 10e6, Rates: []results.SearchResult{{
		Variant: v.ID, Outcome: results.SearchFound, ClosedLoopOpsPerS: 15600, Rate: stats.Estimate{Center: 12345, Lo: 11900, Hi: 12700, Confidence: 0.95, N: 6},
	}}}
	return m.data()
}

// stalled is a search that finds no rate low enough for a p99 below 2ms.
func stalled() *Report {
	d := searched()
	for i := range d.Run.Trials {
		*d.Run.Trials[i].Met = false
		d.Run.Trials[i].OverLimit = []uint64{d.Run.Trials[i].Operations / 25}
	}
	d.Run.Variants[0].Config["storage"] = "wal"
	d.Run.SLO.LimitNs = 2e6
	f := &d.Run.SLO.Rates[0]
	f.Outcome, f.Rate = results.SearchMissed, stats.Estimate{Center: 300, Lo: 200, Hi: 500, Confidence: 0.95, N: 6}
	f.Relaxed = &results.RelaxedSLO{LimitNs: 10e6, Rate: stats.Estimate{Center: 12345, Lo: 11900, Hi: 12700, Confidence: 0.95, N: 6}}
	d.Summary = analysis.Summarize(d.Run)
	return d
}
