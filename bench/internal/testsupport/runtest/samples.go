package runtest

import (
	"fmt"
	"math"
	"strings"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
)

// Topologies compares topologies at several numbers of clients. It has an A/A control, warnings
// and an invalid trial.
func Topologies() *results.Run {
	b := NewBuilder(1, results.ExperimentInfo{
		Name:        "quick",
		Question:    "What is the throughput of a three-node cluster, by topology and concurrency?",
		Axes:        []string{"topology", "calls", "op", "clients"},
		Metric:      "ops/s",
		Repetitions: 4,
		DurationS:   0.4,
		Source:      "name: quick\nfixed: {nodes: 3, value-size: 256, keys: 1000}\n",
	})
	loads := []struct{ clients, inProcess, grpc float64 }{
		{clients: 1, inProcess: 61000, grpc: 1900},
		{clients: 16, inProcess: 420000, grpc: 14500},
		{clients: 256, inProcess: 730000, grpc: 21800},
	}
	for i, topology := range []string{"in-process", "in-process-grpc", "multi-process"} {
		isBaseline := i == 0
		for _, op := range []string{"put", "get"} {
			for _, load := range loads {
				opsPerS := load.grpc * (1 - 0.15*float64(i))
				if isBaseline {
					opsPerS = load.inProcess
				}
				if op == "get" {
					opsPerS *= 1.35
				}
				clients := fmt.Sprint("clients=", load.clients)
				v := b.AddMeasured(opsPerS, load.clients/opsPerS*1e9, "topology="+topology, "calls=unary", "op="+op, clients)
				v.Baseline = isBaseline
			}
		}
	}
	b.AddMeasured(267e3, 3.2e6, "topology=multi-process", "calls=batched", "op=put", "clients=16")
	b.AddVariant(results.RoleAA, 10000, 1.6e6, "topology=multi-process", "calls=unary", "op=put", "clients=16")

	b.AddTrials()
	b.Run.Warnings = warning.List{
		warning.TargetNote.New("note", "the 1-minute load average was 0.31 before the first trial"),
		warning.TargetNote.New("note", "the load generator and three nodes compete for 2 cores"),
	}
	b.Run.TrialsOf("v12", results.TrialMeasured)[1].Downgrade(results.OutcomeInvalid, "the load generator was CPU-bound")
	return b.Run
}

// Chunking resembles the chunk-size experiment: each strategy has its own settings, two
// links have one result each, and one variant fails.
func Chunking() *results.Run {
	b := NewBuilder(2, results.ExperimentInfo{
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
			return b.AddMeasured(link.opsPerS*speed, link.p50Ns/speed, settings...)
		}
		baseline := add(1, "chunking=raft chunk-size=1MiB")
		baseline.Baseline = true
		add(0.97, "chunking=none")
		add(0.9, "chunking=count chunk-size=1MiB chunk-count=2")
		add(0.93, "chunking=reactive")
		add(1.02, "chunking=bounded chunk-size=1MiB")
		add(1.1, "chunking=bounded chunk-size=4MiB")
		add(0.82, "chunking=fragment chunk-size=64KiB")
		add(1.04, "chunking=fragment chunk-size=256KiB")
		add(1.12, "chunking=fragment chunk-size=1MiB")
		control := add(1, "chunking=raft chunk-size=1MiB")
		control.Role = results.RoleAA
	}

	b.AddTrials()
	for i := range b.Run.Trials {
		if t := &b.Run.Trials[i]; t.Variant == "v12" {
			t.Downgrade(results.OutcomeFailed, "no operation was acknowledged (RESOURCE_EXHAUSTED 16)")
			t.Errors = 16
			t.ErrorsByCode = map[string]uint64{"RESOURCE_EXHAUSTED": 16}
		}
	}
	b.Run.Skipped = []results.Skipped{{
		Params: map[string]string{"chunking": "bounded", "chunk-size": "8MiB"},
		Reason: "chunk-size=8MiB exceeds max-message-size=4MiB",
	}}
	return b.Run
}

// Stores compares four stores under three loads, with two call modes for raftkv.
func Stores() *results.Run {
	b := NewBuilder(3, results.ExperimentInfo{
		Name:        "stores",
		Question:    "How does raftkv's throughput compare with that of other stores?",
		Axes:        []string{"target", "calls", "op", "clients"},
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
			return b.AddMeasured(load.opsPerS*speed, 1e9/load.opsPerS, strings.Fields(store+" "+load.settings)...)
		}
		baseline := add(1, "target=raftkv calls=unary")
		baseline.Baseline = true
		add(2.3, "target=raftkv calls=batched")
		add(0.76, "target=nats")
		add(0.98, "target=hashicorp")
		add(0.34, "target=etcd")
	}
	b.AddTrials()
	return Plan(b.Run, design.Question{GroupBy: []string{"op", "clients"}})
}

// Failover resembles the failover experiment.
func Failover() *results.Run {
	b := NewBuilder(4, results.ExperimentInfo{
		Name:        "failover",
		Question:    "How long is the downtime when the leader fails?",
		Axes:        []string{"events", "storage", "election-ticks"},
		Metric:      results.MetricDowntime,
		Repetitions: 4,
		DurationS:   2,
	})
	const kill = "events=kill leader at 500ms; restart killed at 1500ms"
	b.AddMeasured(500, 4e5, "events=none", "storage=wal", "election-ticks=50")
	b.AddMeasured(500, 4e5, kill, "storage=wal", "election-ticks=50").Baseline = true
	b.AddMeasured(500, 4e5, kill, "storage=wal", "election-ticks=15")
	for _, v := range b.Run.Variants {
		v.Config["tick"] = "20ms"
		v.Config["rate"] = "500"
	}

	b.AddTrials()
	downtimeNs := map[string]int64{"v01": 5e6, "v02": 1100e6, "v03": 400e6}
	for i := range b.Run.Trials {
		t := &b.Run.Trials[i]
		t.DowntimeNs = downtimeNs[t.Variant] + int64(t.Repetition)*1e6
	}
	return Plan(b.Run, design.Question{GroupBy: []string{"events"}, IsDescriptive: true})
}

// Quick resembles the quick experiment: several loads and two call modes.
func Quick() *results.Run {
	b := NewBuilder(5, results.ExperimentInfo{
		Name:        "quick",
		Question:    "What are raftkv's throughput and latency?",
		Axes:        []string{"op", "calls", "clients"},
		Metric:      "ops/s",
		Repetitions: 4,
		DurationS:   1,
	})
	b.AddMeasured(2300, 4e5, "op=put", "calls=unary", "clients=1")
	addLoad := func(op string, opsPerS float64) {
		unary := b.AddMeasured(opsPerS, 256e9/opsPerS, "op="+op, "calls=unary", "clients=256")
		unary.Baseline = true
		b.AddMeasured(2.55*opsPerS, 1e11/opsPerS, "op="+op, "calls=batched", "clients=256")
	}
	addLoad("put", 50e3)
	addLoad("get", 63e3)
	b.AddTrials()
	return Plan(b.Run, design.Question{
		IsDescriptive: true,
		Pairs:         []design.Pair{{Axis: "calls", From: param.CallsUnary.Value, To: param.CallsBatched.Value}},
	})
}

// Settings changes three settings, one at a time, over eight repetitions.
func Settings() *results.Run {
	run := &results.Run{Schema: results.Schema, Complete: true, Experiment: results.ExperimentInfo{
		Name:        "settings",
		Question:    "Which settings matter?",
		Axes:        []string{"batching", "grpc-window", "codec"},
		Interleaved: true,
		Metric:      "ops/s",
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
		run.Variants = append(run.Variants, v)
		for repetition := range run.Experiment.Repetitions {
			opsPerS := change.opsPerS * (1 + 0.01*math.Sin(float64(7*i+repetition)))
			run.Trials = append(run.Trials, results.Trial{
				Variant:    v.ID,
				Repetition: repetition + 1,
				Kind:       results.TrialMeasured,
				Outcome:    results.OutcomeOK,
				LoadResult: results.LoadResult{Operations: uint64(opsPerS), OpsPerS: opsPerS, WindowS: 1},
			})
		}
	}
	return run
}

// ChunkSizes compares chunk sizes, which are not in order, and the given other variants.
func ChunkSizes(others ...string) *results.Run {
	b := NewBuilder(3, results.ExperimentInfo{
		Name:        "curve",
		Axes:        []string{"chunking", "chunk-size"},
		Metric:      "ops/s",
		Repetitions: 8,
		DurationS:   2,
	})
	b.AddMeasured(60, 30e6, "chunk-size=1MiB").Baseline = true
	b.AddMeasured(15, 120e6, "chunk-size=4KiB")
	b.AddMeasured(60, 30e6, "chunk-size=256KiB")
	b.AddMeasured(45, 40e6, "chunk-size=16KiB")
	for _, setting := range others {
		b.AddMeasured(30, 60e6, setting)
	}
	for _, v := range b.Run.Variants {
		v.Config["value-size"] = "4MiB"
	}
	b.AddTrials()
	return b.Run
}
