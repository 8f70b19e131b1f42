package results

import (
	"cmp"
	"slices"
	"strings"

	"raftlab/bench/internal/load"
)

// meanLatencySuffix follows the operation type in the key of a mean latency.
const meanLatencySuffix = "mean-latency-ns"

// operationMetrics returns the throughput, latency and downtime of each operation type. Their keys
// and names start with the type, as in put-p99.
func operationMetrics() []Metric {
	var metrics []Metric
	for _, op := range operationTypes {
		metrics = append(metrics, operationThroughput(op), operationMeanLatency(op), operationDowntime(op))
		for _, m := range overallMetrics {
			if m.isWindowPercentile() {
				metrics = append(metrics, operationPercentile(op, m))
			}
		}
	}
	return metrics
}

// ThroughputMetric returns the key of the throughput of an operation type, or of AllOperations.
func ThroughputMetric(op string) string {
	if op == AllOperations {
		return MetricThroughput
	}
	return op + "-ops/s"
}

func operationThroughput(op operationType) Metric {
	return Metric{
		operation:      op.name,
		Key:            ThroughputMetric(op.name),
		Name:           op.name + "-ops/s",
		Title:          op.name + " throughput in operations per second",
		Quantity:       op.modifier() + " throughput",
		Unit:           UnitCount,
		HigherIsBetter: true,
		Rule: Rule{Kind: KindSumOverSum, ShareOf: MetricThroughput, Sample: func(t *Trial) (Sample, bool) {
			all := float64(t.Operations) + t.EdgeOperations[AllOperations]
			if all <= 0 || !t.HasThroughput() {
				return Sample{}, false
			}
			// A type that did not occur in a trial has a share of 0.
			share := (float64(t.Response[op.name].Count) + t.EdgeOperations[op.name]) / all
			// The whole weighs each trial's rate the same, however long its window is. If the shares
			// weighed operations, their product could exceed the type's throughput in every trial.
			return Sample{Value: share * t.OpsPerS, Weight: t.OpsPerS}, true
		}},
	}
}

// edgeOperations returns the value for [LoadResult.EdgeOperations].
func edgeOperations(measured *load.Measurement) map[string]float64 {
	edges := map[string]float64{}
	for class, n := range measured.EdgeOperations {
		if n == 0 {
			continue
		}
		edges[AllOperations] += n
		for _, op := range operationTypes {
			if slices.Contains(op.classes, load.Class(class)) {
				edges[op.name] += n
			}
		}
	}
	return edges
}

func operationMeanLatency(op operationType) Metric {
	return Metric{
		operation: op.name,
		Key:       op.name + "-" + meanLatencySuffix,
		Name:      op.name + "-mean",
		Title:     "mean latency of " + op.plural,
		Quantity:  "mean " + op.modifier() + " latency",
		Unit:      UnitNanoseconds,
		Rule: SumOverSum(func(t *Trial) (ns, operations float64) {
			l := t.Response[op.name]
			return l.MeanNs * float64(l.Count), float64(l.Count)
		}),
	}
}

// DowntimeMetric returns the key of the downtime of an operation type.
func DowntimeMetric(op string) string { return op + "-" + MetricDowntime }

func operationDowntime(op operationType) Metric {
	return Metric{
		operation: op.name,
		Key:       DowntimeMetric(op.name),
		Name:      op.name + "-downtime",
		Title:     "longest time in which no " + op.plural + " succeeded",
		Quantity:  op.modifier() + " downtime",
		Unit:      UnitNanoseconds,
		Rule: GeometricMean(func(t *Trial) (float64, bool) {
			downtime, ok := t.DowntimeByOperation[op.name]
			return float64(downtime), ok
		}),
	}
}

// operationPercentile restricts a latency percentile to one operation type.
func operationPercentile(op operationType, m Metric) Metric {
	m.operation = op.name
	m.Key = op.name + "-" + m.Key
	m.Name = op.name + "-" + m.Name
	m.Title += " of " + op.plural
	m.Quantity = op.modifier() + " " + m.Quantity
	m.HideInterval = false // the details of a variant have the room
	m.Rule = responsePercentile(op.name, m.Quantile)
	return m
}

// Operation returns the operation type that the metric covers, or AllOperations.
func (m *Metric) Operation() string { return cmp.Or(m.operation, AllOperations) }

// PerOperationMetrics returns the keys of the metrics that break the given metric down by the
// variant's OperationTypes, or nil if there are none. With op=mixed, small-p99 breaks down into
// small-put-p99 and small-get-p99.
//
// For throughput it returns the mean latencies. The workload fixes each type's share of the
// throughput, so only latency reveals that one type has become slower.
func (v *Variant) PerOperationMetrics(metric string) []string {
	m := MetricByKey(metric)
	suffix := strings.TrimPrefix(m.Key, m.Operation()+"-")
	switch {
	case m.Key == MetricThroughput, m.Key == MetricBytesPerSecond:
		suffix = meanLatencySuffix
	case !m.isWindowPercentile():
		return nil
	}
	var keys []string
	for _, op := range v.operationTypesIn(m.Operation()) {
		if op != m.Operation() {
			keys = append(keys, op+"-"+suffix)
		}
	}
	return keys
}

// IsOfLargeRequests reports whether the metric with the given key covers only large requests.
func IsOfLargeRequests(metric string) bool { return includes("large", MetricByKey(metric).Operation()) }

// CostToLarge returns the key of the metric that shows what large requests pay for a gain in a metric
// of small ones, which is their median latency. It returns "" for any other metric.
func CostToLarge(metric string) string {
	if kind, ok := strings.CutPrefix(MetricByKey(metric).Operation(), "small"); ok {
		return "large" + kind + "-" + MetricP50
	}
	return ""
}
