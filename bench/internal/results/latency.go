package results

import (
	"strings"

	"raftlab/bench/internal/load"
)

// FailedLatencyNs is the latency that a failed operation contributes to percentiles. It is the largest
// that a histogram can hold. If failed operations were left out, a system could improve its
// percentiles by giving up on slow operations.
const FailedLatencyNs = int64(load.MaxLatency)

// clampedLatencyNs is the value of a percentile that falls on an operation which has succeeded after more
// time than a histogram can hold.
const clampedLatencyNs = FailedLatencyNs - 1

// IsClamped reports whether a latency from a histogram is at the end of its range, and is therefore
// only a lower bound.
func IsClamped(ns int64) bool { return ns >= clampedLatencyNs }

// HasClampedLatency reports whether an operation of one type, or of AllOperations, has succeeded after more time
// than a histogram can hold. Their mean latency is then a lower bound.
func (t *Trial) HasClampedLatency(op string) bool {
	h := t.HistogramOf(op)
	return h != nil && IsClamped(h.MaxNs)
}

// isClampedIn reports whether the end of a histogram's range makes a trial's value of the metric a lower bound.
func (m *Metric) isClampedIn(t *Trial) bool {
	value, _ := m.Value(t)
	// A percentile that falls on a failure in this trial may fall on such a success among all trials.
	includesSlowest := strings.HasSuffix(m.Key, meanLatencySuffix) || IsFailedLatency(m.Key, value)
	return m.Quantile > 0 && int64(value) == clampedLatencyNs || includesSlowest && t.HasClampedLatency(m.Operation())
}

// Latency summarizes a latency histogram. Count and MeanNs cover only acknowledged operations,
// whereas the percentiles also include failed ones, as FailedLatencyNs.
type Latency struct {
	Count  uint64  `json:"count"`            // acknowledged operations
	Failed uint64  `json:"failed,omitempty"` // operations that returned an error or never finished
	MeanNs float64 `json:"mean_ns"`          // arithmetic mean
	P50Ns  int64   `json:"p50_ns"`           // median
	P90Ns  int64   `json:"p90_ns"`           // 90th percentile
	P99Ns  int64   `json:"p99_ns"`           // 99th percentile
	P999Ns int64   `json:"p999_ns"`          // 99.9th percentile
	MaxNs  int64   `json:"max_ns"`           // maximum
}

// NewLatency summarizes a histogram of acknowledged operations and a number of failed ones. It
// modifies h by recording the failed operations in it.
func NewLatency(h *load.Histogram, failed uint64) Latency {
	l := Latency{Count: uint64(h.TotalCount()), Failed: failed, MeanNs: h.Mean()}

	h.Record(load.MaxLatency, failed)
	percentile := func(p float64) int64 { return min(h.ValueAtPercentile(p), FailedLatencyNs) }
	l.P50Ns = percentile(50)
	l.P90Ns = percentile(90)
	l.P99Ns = percentile(99)
	l.P999Ns = percentile(99.9)
	l.MaxNs = min(h.Max(), FailedLatencyNs)
	return l
}

// atQuantile returns the latency at a quantile, and whether the summary has that quantile.
func (l Latency) atQuantile(quantile float64) (ns int64, ok bool) {
	switch quantile {
	case 0.5:
		return l.P50Ns, true
	case 0.9:
		return l.P90Ns, true
	case 0.99:
		return l.P99Ns, true
	case 0.999:
		return l.P999Ns, true
	case 1:
		return l.MaxNs, true
	}
	return 0, false
}

// responsePercentile returns the rule for a quantile of the response times of an operation type or
// of AllOperations. A trial's own value comes from its summary if possible, which is more precise
// than its histogram.
func responsePercentile(op string, quantile float64) Rule {
	return MergedHistogram(quantile, func(t *Trial) (Sample, bool) {
		summary, occurred := t.Response[op]
		if !occurred {
			return Sample{}, false
		}
		h := t.HistogramOf(op)
		ns, ok := summary.atQuantile(quantile)
		if !ok && h != nil {
			ns, ok = int64(h.Quantile(quantile)), true
		}
		// The summary does not tell a success at the end of the range from a failure. Only an overrun exceeds that end.
		hasSlowSuccess := h != nil && (IsClamped(h.MaxNs) || ns > FailedLatencyNs)
		if hasSlowSuccess && int64(h.Quantile(quantile)) < FailedLatencyNs {
			ns = min(ns, clampedLatencyNs)
		}
		acknowledged, failed := t.Counts(op)
		return Sample{Value: float64(ns), Weight: float64(acknowledged + failed), Histogram: h}, ok
	})
}

// setLatencies fills in Response, Service and Histograms, both for all operations and for
// each operation type that occurred.
func (r *LoadResult) setLatencies(measured *load.Measurement) {
	failed := measured.Errors + measured.Unfinished
	r.Response = map[string]Latency{AllOperations: NewLatency(measured.ResponseAll(), failed)}
	r.Service = map[string]Latency{AllOperations: NewLatency(measured.ServiceAll(), failed)}
	r.Histograms = map[string]*Histogram{AllOperations: NewHistogram(measured.ResponseAll(), failed)}

	for _, op := range operationTypes {
		if measured.Plan.Large.Size == 0 && IsSizeClass(op.name) {
			continue
		}
		var failed uint64
		for _, class := range op.classes {
			failed += measured.FailedByClass[class]
		}
		response := measured.Response(op.classes...)
		if response.TotalCount() == 0 && failed == 0 {
			continue
		}
		if uint64(response.TotalCount()) < r.Response[AllOperations].Count {
			r.Histograms[op.name] = NewHistogram(response, failed)
		}
		r.Response[op.name] = NewLatency(response, failed)
		r.Service[op.name] = NewLatency(measured.Service(op.classes...), failed)
	}
}

// HistogramOf returns the histogram of the response times of one operation type, or of AllOperations.
// It returns nil if the trial has none. The caller must not modify it.
func (t *Trial) HistogramOf(op string) *Histogram {
	if h := t.Histograms[op]; h != nil {
		return h
	}
	// A type to which all acknowledged operations belong has no histogram of its own.
	all := t.Histograms[AllOperations]
	if latency := t.Response[op]; all != nil && latency.Count == all.Count() {
		return &Histogram{Failed: latency.Failed, MaxNs: all.MaxNs, Buckets: all.Buckets}
	}
	return nil
}

// IncludeOverrun raises the maximum latencies to cover the operations that a closed loop had in
// flight at the end of its window. Otherwise, a stall that outlasts the window would not appear in
// any latency.
func (t *Trial) IncludeOverrun(measured *load.Measurement) {
	for op, latency := range t.Response {
		for _, class := range ClassesOf(op) {
			if overrun := int64(measured.MaxOverrun[class]); overrun > latency.MaxNs {
				latency.MaxNs = overrun
				t.Response[op] = latency
				if measured.Plan.Rate == 0 { // an interrupted open loop has service times of its own
					t.Service[op] = latency
				}
			}
		}
	}
}

// IsFailedLatency reports whether a metric is a latency percentile and the value means that the
// percentile falls on a failed operation.
func IsFailedLatency(metric string, value float64) bool {
	return IsLatency(metric) && value >= float64(FailedLatencyNs)
}
