package results

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/load"
)

// An overloaded service needs time to build up a queue and become slow, so the measurement window
// of a search has two lower bounds.
const (
	// MinSearchWindow is the shortest measurement window that a search uses by default.
	MinSearchWindow = 6 * time.Second
	// minWindowFactor is the shortest window as a multiple of the latency limit.
	minWindowFactor = 30
)

// DefaultMaxTrials is the default of [SLO.MaxTrials].
const DefaultMaxTrials = 32

// defaultPrecision is about as precisely as any machine reproduces a rate.
const defaultPrecision = 0.05

// SLO is a service level objective on latency, such as p99<10ms. A run with an SLO searches for the
// highest request rate at which each variant meets it. In a mixed workload every operation type
// must meet it. A metric such as small-p99 restricts that to the types that it includes.
type SLO struct {
	// Metric is the key of a latency percentile.
	Metric string `json:"metric"`
	// LimitNs is the latency below which the percentile must stay.
	LimitNs int64 `json:"limit_ns"`
	// MaxTrials limits the number of open-loop trials per variant. The search may stop after half
	// as many if the confidence interval is reasonably narrow.
	MaxTrials int `json:"max_trials"`
	// Precision is the relative half-width of the interval at which the search stops early: 0.05 is
	// ±5%.
	Precision float64 `json:"precision"`
	// Rates holds the result of the search for each variant.
	Rates []SearchResult `json:"rates"`
}

// ParseSLO parses an SLO such as "p99<10ms". Errors are of type *UsageError.
func ParseSLO(text string) (*SLO, error) {
	invalid := func(problem string) error { return Usagef("invalid SLO %q: %s", text, problem) }

	if strings.HasPrefix(strings.TrimSpace(text), MetricThroughput) {
		return nil, invalid("throughput is what the search finds; limit a latency instead, such as p99<10ms")
	}
	name, limitText, ok := strings.Cut(text, "<")
	if !ok {
		return nil, invalid("expected PERCENTILE<DURATION, such as p99<10ms")
	}

	metric, err := ParseMetric(strings.TrimSpace(name))
	if err != nil || !IsLatency(metric) {
		return nil, invalid("the metric must be p50, p90, p99, p99.9 or max, " +
			"optionally for one operation type, such as put-p99 or small-p99")
	}
	limit, err := time.ParseDuration(strings.TrimSpace(strings.TrimPrefix(limitText, "=")))
	if err != nil || limit <= 0 || limit > time.Minute {
		return nil, invalid("the limit must be a duration between 1ns and 1m, such as 10ms")
	}

	return &SLO{
		Metric:    metric,
		LimitNs:   int64(limit),
		MaxTrials: DefaultMaxTrials,
		Precision: defaultPrecision,
		Rates:     []SearchResult{},
	}, nil
}

// String formats the SLO in the syntax that ParseSLO accepts.
func (s *SLO) String() string {
	return fmt.Sprintf("%s<%v", strings.TrimSuffix(s.Metric, latencySuffix), time.Duration(s.LimitNs))
}

// Limits returns the latency limit of the SLO, followed by the higher limits that a search falls
// back to if no rate meets the SLO.
func (s *SLO) Limits() []time.Duration {
	var limits []time.Duration
	for _, factor := range []float64{1, 1.5, 2, 3, 5, 7, 10, 15, 20, 30, 50, 100} {
		limits = append(limits, time.Duration(factor*float64(s.LimitNs)))
	}
	return limits
}

// quantile returns the quantile that the SLO limits, with 1 for the maximum.
func (s *SLO) quantile() float64 { return MetricByKey(s.Metric).Quantile }

// ErrorBudget returns the fraction of operations that may exceed the limit. An SLO on the maximum
// is treated as allowing one operation in 10,000.
func (s *SLO) ErrorBudget() float64 { return max(1-s.quantile(), 1e-4) }

// TrialDurations takes the usual warm-up and measurement window, and returns them extended to suit
// the latency limit.
func (s *SLO) TrialDurations(warmup, window time.Duration) (time.Duration, time.Duration) {
	limit := time.Duration(s.LimitNs)
	return warmup + 3*limit, max(window, minWindowFactor*limit)
}

// Met reports whether a trial met the SLO. Failed operations exceed every limit, and the load
// generator's lag counts toward latency. Met returns an error if the trial allows no conclusion.
func (s *SLO) Met(t *Trial) (bool, error) {
	switch {
	case t.WindowS == 0 && t.Problem != "":
		return false, errors.New(t.Problem)
	case len(t.Violations) > 0:
		return false, errors.New("acknowledged writes were lost")
	case t.Outcome == OutcomeFailed:
		return false, nil
	case t.Outcome == OutcomeInvalid:
		return false, errors.New(t.Problem)
	case t.Operations == 0, t.LeftFollowerBehind():
		return false, nil
	}
	return s.Latency(t.Response) < float64(s.LimitNs), nil
}

// MissedDueToLag reports whether the load generator fell behind its schedule in a trial whose
// service times alone would have met the SLO.
func (s *SLO) MissedDueToLag(t *Trial) bool {
	lagged := t.Outcome == OutcomeLate || t.Outcome == OutcomeOK && t.LagFraction > NotableLagFraction
	return lagged && !t.LeftFollowerBehind() && s.Latency(t.Service) < float64(s.LimitNs)
}

// Latency returns the percentile in nanoseconds that must stay below the limit, given
// Trial.Response or Trial.Service. It is that of the slowest operation type that the metric
// includes.
func (s *SLO) Latency(latencies map[string]Latency) float64 {
	limited := MetricByKey(s.Metric).Operation()
	slowest := 0.0
	for op, l := range latencies {
		if includes(limited, op) {
			slowest = max(slowest, l.percentile(s.Metric))
		}
	}
	return slowest
}

// Operations returns the operation types that must each meet the SLO in a variant's workload.
func (s *SLO) Operations(v *Variant) []string {
	limited := MetricByKey(s.Metric).Operation()
	if !v.Mixed() {
		return []string{AllOperations}
	}
	if types := v.operationTypesIn(limited); len(types) > 0 {
		return types
	}
	// The metric names the only kind of operation, as put-p99 does with op=put.
	return slices.DeleteFunc(v.OperationTypes(), func(size string) bool {
		return IsSizeClass(limited) && !includes(size, limited)
	})
}

// countOverLimits returns, for each of s.Limits, the number of operations that exceeded it or
// failed.
func (s *SLO) countOverLimits(h *load.Histogram, failed uint64) []uint64 {
	var counts []uint64
	for _, limit := range s.Limits() {
		counts = append(counts, h.CountAbove(limit)+failed)
	}
	return counts
}
