package results

import (
	"slices"
	"strings"

	"raftlab/bench/internal/load"
)

// AllOperations stands for all operation types together, wherever a single type could be named.
const AllOperations = "all"

// OperationTypes are the operations of a load.
var OperationTypes = []string{load.Put.String(), load.Get.String()}

const meanLatency = "mean-latency-ns"

// operationMetrics returns the throughput and the latencies of each operation type. Their keys and names begin with the
// type, as in put-p99.
func operationMetrics() []Metric {
	var all []Metric
	for _, op := range OperationTypes {
		throughput := func(t *Trial) (float64, bool) {
			l, ok := t.Response[op]
			return t.OpsPerS * float64(l.Count) / float64(max(t.Operations, 1)), ok
		}
		mean := func(t *Trial) (float64, bool) { return t.Response[op].MeanNs, t.Response[op].Count > 0 }
		all = append(all,
			Metric{
				Key: op + "-ops/s", Name: op + "-ops/s", Title: op + "s per second", Quantity: op + " throughput",
				Unit: UnitCount, HigherIsBetter: true, Value: throughput,
			},
			Metric{
				Key: op + "-" + meanLatency, Name: op + "-mean", Title: "mean response time of " + op + "s",
				Quantity: "mean " + op + " latency", Unit: UnitNanoseconds, Value: mean,
			})
		for _, m := range overallMetrics {
			if m.Quantile == 0 {
				continue
			}
			m.Key = op + "-" + m.Key
			m.Name = op + "-" + m.Name
			m.Title += ", of " + op + "s"
			m.Quantity = op + " " + m.Quantity
			m.Value = func(t *Trial) (float64, bool) {
				l, ok := t.Response[op]
				return l.at(m.Quantile), ok
			}
			all = append(all, m)
		}
	}
	return all
}

// Operation returns the operation type that a metric is about, or AllOperations.
func (m *Metric) Operation() string {
	if op, _, _ := strings.Cut(m.Key, "-"); slices.Contains(OperationTypes, op) {
		return op
	}
	return AllOperations
}

// PerOperationMetrics returns the keys of the metrics that show for each operation type what a metric shows for all operations
// together; nil if there are none.
//
// For throughput these are the mean latencies. The read ratio fixes each type's share of the throughput, so only its
// latency shows whether one type got slower.
func PerOperationMetrics(metric string) []string {
	m := MetricByKey(metric)
	switch {
	case m.Key == "ops/s", m.Key == MetricBytesPerSecond:
		metric = meanLatency
	case m.Quantile == 0, m.Operation() != AllOperations:
		return nil
	}
	var keys []string
	for _, op := range OperationTypes {
		keys = append(keys, op+"-"+metric)
	}
	return keys
}

// SetLatencies summarizes the histograms of a recording, for all operations and for each type that occurred. With an
// objective, which may be nil, it also counts the operations beyond the objective's limits.
func (t *Trial) SetLatencies(rec *load.Recording, o *SLO) {
	failed := rec.Errors + rec.Unfinished
	t.Response = map[string]Latency{AllOperations: NewLatency(rec.ResponseAll(), failed)}
	t.Service = map[string]Latency{AllOperations: NewLatency(rec.ServiceAll(), failed)}
	if o != nil {
		t.OverLimit = o.countOverLimits(rec.ResponseAll(), failed)
		t.OverLimitByOperation = map[string][]uint64{}
	}
	for _, kind := range []load.Kind{load.Put, load.Get} {
		op := kind.String()
		failed := rec.FailedByKind[kind]
		if rec.Response(kind).TotalCount() == 0 && failed == 0 {
			continue
		}
		t.Response[op] = operationLatency(rec.Response(kind), failed)
		t.Service[op] = operationLatency(rec.Service(kind), failed)
		if o != nil {
			t.OverLimitByOperation[op] = o.countOverLimits(rec.Response(kind), failed)
		}
	}
}

// operationLatency summarizes the histogram of one operation type without changing it. All its operations may have
// failed while the other type works.
func operationLatency(h *load.Histogram, failed uint64) Latency {
	if h.TotalCount() == 0 {
		return Latency{
			Failed: failed, P50Ns: FailedLatencyNs, P90Ns: FailedLatencyNs, P99Ns: FailedLatencyNs, P999Ns: FailedLatencyNs, MaxNs: FailedLatencyNs,
		}
	}
	clone := load.NewHistogram()
	clone.Add(h)
	return NewLatency(clone, failed)
}

// Counts returns how many operations of a type, or of AllOperations, were acknowledged, and how many failed.
func (t *Trial) Counts(op string) (acknowledged, failed uint64) {
	if op == AllOperations {
		return t.Operations, t.Failed()
	}
	return t.Response[op].Count, t.Response[op].Failed
}

// CountOverLimit returns how many operations of a type, or of AllOperations, exceeded one of the objective's Limits, given
// by its index. Failed operations exceed every limit.
func (t *Trial) CountOverLimit(op string, limit int) uint64 {
	beyond := t.OverLimit
	if op != AllOperations {
		beyond = t.OverLimitByOperation[op]
	}
	if limit >= len(beyond) { // the trial had no such operation
		return 0
	}
	return beyond[limit]
}
