package results

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// Metric is a quantity that is computed for each trial and summarized over the repetitions of a
// variant. Files, tables and sentences take everything they say about a metric from [Metrics].
type Metric struct {
	// Key identifies the metric in run.json, results.txt and the JSON report.
	Key string
	// Name is the column heading in tables. --metric accepts it, [Metric.FlagValue] and Key.
	Name string
	// Title describes the metric in tooltips and on chart axes.
	Title string
	// Quantity is the noun to use in a sentence, as in "30% lower throughput".
	Quantity string
	// Unit determines how values are formatted.
	Unit Unit
	// HigherIsBetter is true for throughput, and false for latencies and costs.
	HigherIsBetter bool
	// CanBePrimary reports whether an experiment can compare its variants by this metric.
	CanBePrimary bool
	// Placement says where a report shows the metric, unless it is the primary one.
	Placement Placement
	// HideInterval omits the confidence interval from tables, to make room for other columns.
	HideInterval bool
	// Rule computes the metric from the trials.
	Rule

	operation string // see Operation
}

// Placement is a place for metrics in a report.
type Placement int

// The placements of metrics. Those of single operation types have a place of their own.
const (
	InDetails   Placement = iota // among the details of a variant
	InResources                  // among the details, as resource usage
	InMainTable                  // as a column of the table of variants
)

// Unit is the unit of a metric's values.
type Unit int

// The units of metrics.
const (
	UnitCount Unit = iota // a number of things, also per second or per operation
	UnitNanoseconds
	UnitSeconds
	UnitBytes
	UnitBytesPerSecond
	UnitFraction // formatted as a percentage
	UnitRatio    // formatted as a factor
)

// MetricAuto selects the primary metric by the workload: p99 latency for an open loop, throughput for
// a closed loop, and the catch-up time if that is the purpose of the events of all compared variants.
const MetricAuto = "auto"

// LookupMetric returns the one of [Metrics] that has the given key, and whether there is one.
func LookupMetric(key string) (*Metric, bool) {
	for i := range Metrics {
		if Metrics[i].Key == key {
			return &Metrics[i], true
		}
	}
	return nil, false
}

// MetricByKey is like [LookupMetric], but panics if there is no such metric. It is for the keys
// that the code has chosen or [ParseMetric] has returned, except for MetricAuto.
func MetricByKey(key string) *Metric {
	m, ok := LookupMetric(key)
	if !ok {
		panic(fmt.Sprintf("results: no metric has the key %q", key))
	}
	return m
}

// IsThroughput reports whether a metric is the throughput of all operations, in either unit.
func IsThroughput(key string) bool { return key == MetricThroughput || key == MetricBytesPerSecond }

// HoldsUnderOverload reports whether an overloaded trial measures a metric. Its latency and its memory only
// measure the length of the window, and its costs per operation miss the work on the backlog.
func HoldsUnderOverload(key string) bool {
	ofEvents := []string{MetricDowntime, MetricCatchUp, MetricJoinBytes, MetricJoinKeys}
	return IsThroughput(key) || slices.Contains(ofEvents, key)
}

// IsLatency reports whether a key is that of a latency percentile in [Metrics].
func IsLatency(key string) bool {
	m, ok := LookupMetric(key)
	return ok && m.Quantile > 0
}

// Percentiles returns the percentiles and the maximum of the response time of an operation type or
// of AllOperations over the whole window, in ascending order.
func Percentiles(op string) []*Metric {
	var percentiles []*Metric
	for i := range Metrics {
		if m := &Metrics[i]; m.isWindowPercentile() && m.Operation() == op {
			percentiles = append(percentiles, m)
		}
	}
	return percentiles
}

func (m *Metric) isWindowPercentile() bool { return m.Quantile > 0 && m.Key != MetricSnapshotP99 }

// isResponseTime reports whether the metric is a time that clients wait.
func (m *Metric) isResponseTime() bool {
	return m.Quantile > 0 || m.Unit == UnitNanoseconds && m.Operation() != AllOperations
}

// ParseMetric returns the key of the primary metric with the given name or key. It also accepts
// MetricAuto. The error lists the valid names.
func ParseMetric(name string) (key string, err error) {
	if name == MetricAuto {
		return name, nil
	}
	valid := []string{MetricAuto}
	for _, m := range Metrics {
		if !m.CanBePrimary {
			continue
		}
		if name == m.Name || name == m.FlagValue() || name == m.Key {
			return m.Key, nil
		}
		if m.Operation() == AllOperations {
			valid = append(valid, m.FlagValue())
		}
	}
	return "", fmt.Errorf("metric %q is not one of %s, or a percentile of one operation type, "+
		"such as put-p99 or small-p99",
		name, strings.Join(valid, ", "))
}

// ParseColumn is like [ParseMetric], but accepts any metric, and not MetricAuto.
func ParseColumn(name string) (key string, err error) {
	var valid []string
	for _, m := range Metrics {
		if name == m.Name || name == m.FlagValue() || name == m.Key {
			return m.Key, nil
		}
		if m.Operation() == AllOperations {
			valid = append(valid, m.FlagValue())
		}
	}
	return "", fmt.Errorf("column %q is not one of %s, or a metric of one operation type, such as put-p99",
		name, strings.Join(valid, ", "))
}

// FlagValue returns the metric's name in a form that needs no quotes on a command line.
func (m *Metric) FlagValue() string {
	if !strings.Contains(m.Name, " ") {
		return m.Name
	}
	return strings.ToLower(strings.ReplaceAll(m.Name, " ", "-"))
}

// Format formats a value of the metric. Rates get no unit, because the metric's name is the unit.
func (m *Metric) Format(value float64) string {
	switch m.Unit {
	case UnitNanoseconds:
		return humanize.Latency(value)
	case UnitSeconds:
		if value < 1 {
			return humanize.Latency(value * 1e9)
		}
		return humanize.Seconds(value)
	case UnitBytes:
		return humanize.Bytes(value)
	case UnitBytesPerSecond:
		return humanize.Number(value / 1e6)
	case UnitFraction:
		return humanize.Percent(value)
	case UnitRatio:
		return humanize.Number(value)
	case UnitCount:
	}
	return humanize.Count(value)
}

// FormatBound formats a censored value of the metric.
func (m *Metric) FormatBound(value float64) string {
	if m.HigherIsBetter { // a rate, whose time is a lower bound
		return "at most " + m.Format(value)
	}
	return "at least " + m.Format(value)
}

// Direction says whether higher or lower values of a metric are better.
func Direction(metric string) stats.Direction {
	return stats.Direction(MetricByKey(metric).HigherIsBetter)
}
