package results

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/load"
)

// Metric is a figure of a trial and, over its blocks, of a variant. Files, tables and sentences take all that
// they say about it from the list Metrics.
type Metric struct {
	Key      string // in run.json, results.txt and results.json
	Name     string // in tables, and of --metric
	Title    string // what it is
	Quantity string // in a sentence: 30 % less throughput
	Unit     Unit
	// HigherIsBetter is false for latencies and costs. Decides tells that it can decide an experiment.
	HigherIsBetter, CanBePrimary bool
	Quantile                     float64                      // of a percentile of response times; 1 is the maximum
	Value                        func(*Trial) (float64, bool) // false if it is unknown
}

// Unit is the unit of a metric, by which it is printed.
type Unit int

// Units.
const (
	UnitCount Unit = iota // or a rate
	UnitNanoseconds
	UnitSeconds
	UnitBytes
	UnitBytesPerSecond
	UnitFraction
	UnitRatio
)

// MetricAuto decides by p99 in an open loop, else by ops/s.
const MetricAuto = "auto"

// Keys of metrics.
const (
	MetricBytesPerSecond   = "bytes/s"
	MetricDowntime         = "downtime-ns"
	MetricMemoryRatio      = "RSS/live"
	MetricCatchUp          = "catch-up-s"
	MetricLeaderless       = "leaderless-ns"
	MetricFailedOps        = "failed-ops"
	MetricCPUPerOp         = "cpu-ns/op"
	MetricLeaderCPU        = "leader-cpu-ns/op" // without trials in which another node took the lead
	MetricEchoFraction     = "echo-fraction"
	MetricFastPathFraction = "fast-path-fraction"
)

// CounterWireBytes counts the bytes between nodes after compression.
const CounterWireBytes = "wire_bytes_sent"

// Metrics lists all metrics in the order of tables, those of single operation types last.
var Metrics = slices.Concat(overallMetrics, operationMetrics())

// overallMetrics cover all operations of a trial. Costs are of all its processes.
var overallMetrics = []Metric{
	{"ops/s", "ops/s", "operations per second", "throughput", UnitCount, true, true, 0, opsPerS},
	// It compares values of different sizes.
	{MetricBytesPerSecond, "MB/s", "megabytes of values per second", "throughput", UnitBytesPerSecond, true, true, 0, bytesPerS},
	percentile("p50", "median response time", 0.5),
	percentile("p90", "p90 of the response time", 0.9),
	percentile("p99", "p99 of the response time", 0.99),
	percentile("p99.9", "p99.9 of the response time", 0.999),
	percentile("max", "slowest operation", 1),
	{MetricCatchUp, "catch-up", "time until a node that joined had all data", "", UnitSeconds, false, false, 0, catchUp},
	{MetricDowntime, "downtime", "longest time without a successful response", "downtime", UnitNanoseconds, false, true, 0, outage},
	{MetricLeaderless, "leaderless", "time until another node led", "", UnitNanoseconds, false, false, 0, leaderless},
	{MetricMemoryRatio, "memory/data", "most memory that a node took, by its live data", "memory", UnitRatio, false, true, 0, memoryRatio},
	{MetricFailedOps, "errors", "operations that failed or had no answer, per repetition", "", UnitCount, false, false, 0, failed},
	{MetricEchoFraction, "vs echo", "throughput over that of a grpc-go server that only returns the same messages", "", UnitFraction, true, false, 0, none},
	{MetricLeaderCPU, "leader CPU", "CPU time of the leader per operation", "leader CPU", UnitNanoseconds, false, false, 0, leaderCPU},
	{MetricCPUPerOp, "CPU, all processes", "CPU time per operation", "CPU", UnitNanoseconds, false, false, 0, cpuPerOp},
	{"wire-B/op", "wire-B/op", "bytes between nodes as they travelled", "", UnitBytes, false, false, 0, counterPerOp(CounterWireBytes)},
	{
		Key: MetricFastPathFraction, Name: "fast path", Title: "share of Raft messages that took the peer fast path",
		Unit: UnitFraction, HigherIsBetter: true, Value: fastPathShare,
	},
	{"fsyncs/op", "fsyncs/op", "fsyncs of all nodes' logs", "", UnitCount, false, false, 0, counterPerOp("wal_fsyncs")},
	{"RSS", "memory", "most memory that a node took", "memory", UnitBytes, false, false, 0, memory},
	{"B/op", "B/op", "bytes allocated by nodes and generator", "", UnitBytes, false, false, 0, usedPerOp(allocBytes)},
	{"allocs/op", "allocs/op", "objects allocated by nodes and generator", "", UnitCount, false, false, 0, usedPerOp(allocCount)},
}

func opsPerS(t *Trial) (float64, bool)   { return t.OpsPerS, true }
func bytesPerS(t *Trial) (float64, bool) { return t.BytesPerS, true }
func catchUp(t *Trial) (float64, bool)   { return t.CatchUpS, t.CatchUpS > 0 }
func outage(t *Trial) (float64, bool)    { return float64(t.DowntimeNs), t.DowntimeNs > 0 }
func leaderless(t *Trial) (float64, bool) {
	return float64(t.LeaderlessNs), t.LeaderlessNs > 0
}
func failed(t *Trial) (float64, bool) { return float64(t.Failed()), true }
func none(*Trial) (float64, bool)     { return 0, false } // it takes another variant
func allocBytes(p *Process) uint64    { return p.AllocBytes }
func allocCount(p *Process) uint64    { return p.AllocCount }

func percentile(name, title string, quantile float64) Metric {
	of := func(t *Trial) (float64, bool) {
		all := t.Response["all"]
		return all.at(quantile), true
	}
	return Metric{name + "-latency-ns", name, title, name + " latency", UnitNanoseconds, false, true, quantile, of}
}

// MetricByKey returns the metric with a key, ops/s for an unknown one.
func MetricByKey(key string) *Metric {
	return &Metrics[max(0, slices.IndexFunc(Metrics, func(m Metric) bool { return m.Key == key }))]
}

// ParseMetric returns the key of a metric that can decide an experiment, by its name or key.
func ParseMetric(name string) (key string, err error) {
	names := []string{MetricAuto}
	for _, m := range Metrics {
		if !m.CanBePrimary {
			continue
		}
		if name == m.Name || name == m.Key {
			return m.Key, nil
		}
		if strings.Contains(m.Name, " ") { // which takes quotes
			m.Name = m.Key
		}
		if m.Operation() == AllOperations {
			names = append(names, m.Name)
		}
	}
	if name == MetricAuto {
		return name, nil
	}
	return "", fmt.Errorf("metric %q is not one of %s, or a percentile of one operation type, such as put-p99",
		name, strings.Join(names, ", "))
}

// counterPerOp divides a counter by the operations. Without nodes or a disk it is unknown.
func counterPerOp(counter string) func(*Trial) (float64, bool) {
	return func(t *Trial) (float64, bool) {
		n, ok := t.Counters[counter]
		return float64(n) / float64(max(t.Operations, 1)), ok
	}
}

// fastPathShare is unknown if no node of raftkv sent a message.
func fastPathShare(t *Trial) (float64, bool) {
	sent := t.Counters["peer_messages"]
	return min(1, float64(t.Counters["peer_messages_fast_path"])/float64(max(sent, 1))), sent > 0
}

// leaderCPU returns the leader's CPU time for an operation in nanoseconds, false if it is unknown.
func leaderCPU(t *Trial) (float64, bool) {
	for name, p := range t.Processes {
		if t.IsLeader(name) {
			return p.CPUS * 1e9 / float64(t.Operations), true
		}
	}
	return 0, false
}

// asked reports whether the use of all processes of a trial is known. The generator alone
// is not enough: then the nodes ran before the trial, and a sum would be too small.
func (t *Trial) asked() bool {
	others := false
	for name, p := range t.Processes {
		if p.Unavailable {
			return false
		}
		others = others || !IsGenerator(name)
	}
	return others
}

// usedPerOp adds up the use of all processes, 0 being unknown.
func usedPerOp(of func(*Process) uint64) func(*Trial) (float64, bool) {
	return func(t *Trial) (float64, bool) {
		var sum uint64
		for _, p := range t.Processes {
			used := of(&p)
			if used == 0 {
				return 0, false
			}
			sum += used
		}
		return float64(sum) / float64(max(t.Operations, 1)), t.asked()
	}
}

// memory returns the peak of the node that took most.
func memory(t *Trial) (float64, bool) {
	most := uint64(0)
	for name, p := range t.Processes {
		if !IsGenerator(name) {
			most = max(most, p.RSSBytes)
		}
	}
	return float64(most), most > 0
}

// memoryRatio returns the peak memory over the live heap, for the worst node.
func memoryRatio(t *Trial) (float64, bool) {
	most := 0.0
	for name, p := range t.Processes {
		if !IsGenerator(name) && p.HeapBytes > 0 {
			most = max(most, float64(p.RSSBytes)/float64(p.HeapBytes))
		}
	}
	return most, most > 0 && t.asked()
}

// cpuPerOp returns the CPU time of an operation in nanoseconds, false if it is unknown.
func cpuPerOp(t *Trial) (float64, bool) {
	sum := 0.0
	for _, name := range slices.Sorted(maps.Keys(t.Processes)) { // the order decides how sums are rounded
		sum += t.Processes[name].CPUS
	}
	return sum * 1e9 / float64(max(t.Operations, 1)), sum > 0 && t.asked()
}

// Latency summarises a histogram, in nanoseconds. Count and mean are of
// acknowledged operations.
type Latency struct {
	Count  uint64  `json:"count"`
	Failed uint64  `json:"failed,omitempty"` // operations with an error or without a response
	MeanNs float64 `json:"mean_ns"`
	P50Ns  int64   `json:"p50_ns"`
	P90Ns  int64   `json:"p90_ns"`
	P99Ns  int64   `json:"p99_ns"`
	P999Ns int64   `json:"p999_ns"`
	MaxNs  int64   `json:"max_ns"`
}

// FailedLatencyNs is the latency of a failed operation in percentiles, longer than any answer.
// Otherwise percentiles would improve by giving up on slow operations.
const FailedLatencyNs = int64(load.MaxLatency)

// NewLatency summarises a histogram, with failed operations in the percentiles. It adds them to the
// histogram.
func NewLatency(h *load.Histogram, failed uint64) Latency {
	if h.TotalCount() == 0 {
		return Latency{}
	}
	l := Latency{Count: uint64(h.TotalCount()), Failed: failed, MeanNs: h.Mean()}
	h.Record(load.MaxLatency, failed)
	at := func(percentile float64) int64 { return min(h.ValueAtPercentile(percentile), FailedLatencyNs) }
	l.P50Ns, l.P90Ns, l.P99Ns, l.P999Ns, l.MaxNs = at(50), at(90), at(99), at(99.9), min(h.Max(), FailedLatencyNs)
	return l
}

// IsLatency reports whether a metric is a percentile of latency.
func IsLatency(metric string) bool { return MetricByKey(metric).Quantile > 0 }

// at returns a percentile of the summary, 0 for others.
func (l *Latency) at(quantile float64) float64 {
	return float64(map[float64]int64{0.5: l.P50Ns, 0.9: l.P90Ns, 0.99: l.P99Ns, 0.999: l.P999Ns, 1: l.MaxNs}[quantile])
}

// Percentile returns the percentile of a latency metric, 0 for other metrics.
func (l Latency) Percentile(metric string) float64 { return l.at(MetricByKey(metric).Quantile) }

// ResponsePercentile returns the trial's response time by a latency metric.
func (t *Trial) ResponsePercentile(metric string) float64 {
	return t.Response[MetricByKey(metric).Operation()].Percentile(metric)
}
