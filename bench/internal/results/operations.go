package results

import (
	"slices"
	"strings"

	"raftlab/bench/internal/load"
)

// AllOperations can be used in place of an operation type to refer to all operations together.
const AllOperations = "all"

// OperationTypes lists the operations that a workload can contain.
var OperationTypes = []string{load.Put.String(), load.Get.String()}

// meanLatencySuffix follows the operation type in the key of a mean latency.
const meanLatencySuffix = "mean-latency-ns"

// operationMetrics returns the throughput and latency metrics of each operation type. Their keys
// and names start with the type, as in put-p99.
func operationMetrics() []Metric {
	var metrics []Metric
	for _, op := range OperationTypes {
		metrics = append(metrics, operationThroughput(op), operationMeanLatency(op))
		for _, m := range overallMetrics {
			if m.Quantile > 0 {
				metrics = append(metrics, operationPercentile(op, m))
			}
		}
	}
	return metrics
}

func operationThroughput(op string) Metric {
	return Metric{
		Key:            op + "-ops/s",
		Name:           op + "-ops/s",
		Title:          op + " throughput in operations per second",
		Quantity:       op + " throughput",
		Unit:           UnitCount,
		HigherIsBetter: true,
		Value: func(t *Trial) (float64, bool) {
			l, ok := t.Response[op]
			return t.OpsPerS * float64(l.Count) / float64(max(t.Operations, 1)), ok
		},
	}
}

func operationMeanLatency(op string) Metric {
	return Metric{
		Key:      op + "-" + meanLatencySuffix,
		Name:     op + "-mean",
		Title:    "mean latency of " + op + "s",
		Quantity: "mean " + op + " latency",
		Unit:     UnitNanoseconds,
		Value: func(t *Trial) (float64, bool) {
			l := t.Response[op]
			return l.MeanNs, l.Count > 0
		},
	}
}

// operationPercentile restricts a latency percentile to one operation type.
func operationPercentile(op string, m Metric) Metric {
	m.Key = op + "-" + m.Key
	m.Name = op + "-" + m.Name
	m.Title += " of " + op + "s"
	m.Quantity = op + " " + m.Quantity
	m.Value = func(t *Trial) (float64, bool) {
		l, ok := t.Response[op]
		return float64(l.atQuantile(m.Quantile)), ok
	}
	return m
}

// Operation returns the operation type that the metric covers, or AllOperations.
func (m *Metric) Operation() string {
	if op, _, _ := strings.Cut(m.Key, "-"); slices.Contains(OperationTypes, op) {
		return op
	}
	return AllOperations
}

// PerOperationMetrics returns the keys of the metrics that break the given metric down by operation
// type, or nil if there are none.
//
// For throughput it returns the mean latencies. The read ratio fixes each type's share of the
// throughput, so only latency reveals that one type has become slower.
func PerOperationMetrics(metric string) []string {
	m := MetricByKey(metric)
	switch {
	case m.Key == MetricThroughput, m.Key == MetricBytesPerSecond:
		metric = meanLatencySuffix
	case m.Quantile == 0, m.Operation() != AllOperations:
		return nil
	}
	var keys []string
	for _, op := range OperationTypes {
		keys = append(keys, op+"-"+metric)
	}
	return keys
}

// Counts returns the numbers of acknowledged and failed operations of one type, or of
// AllOperations.
func (t *Trial) Counts(op string) (acknowledged, failed uint64) {
	if op == AllOperations {
		return t.Operations, t.Failed()
	}
	return t.Response[op].Count, t.Response[op].Failed
}

// CountOverLimit returns the number of operations of one type, or of AllOperations, that exceeded a
// latency limit, which is given as an index into SLO.Limits. Failed operations exceed every limit.
func (t *Trial) CountOverLimit(op string, limit int) uint64 {
	counts := t.OverLimit
	if op != AllOperations {
		counts = t.OverLimitByOperation[op]
	}
	if limit >= len(counts) { // the trial had no operations of this type
		return 0
	}
	return counts[limit]
}
