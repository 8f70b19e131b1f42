package results

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/param"
)

// AllOperations can be used in place of an operation type to refer to all operations together.
const AllOperations = "all"

// An operationType is a part of a workload that has metrics of its own: a kind of operation, a size
// class, or one kind within one size class.
type operationType struct {
	name    string
	plural  string // as in "1% of small puts failed"
	classes []load.Class
}

// operationTypes lists the narrow types after the wide ones that include them.
var operationTypes = []operationType{
	{name: "put", plural: "puts", classes: []load.Class{load.SmallPut, load.LargePut}},
	{name: "get", plural: "gets", classes: []load.Class{load.SmallGet, load.LargeGet}},
	{name: "scan", plural: "scans", classes: []load.Class{load.RangeScan}},
	{name: "insert", plural: "inserts", classes: []load.Class{load.Insert}},
	{name: "rmw", plural: "read-modify-writes", classes: []load.Class{load.ReadModifyWrite}},
	{name: "small", plural: "small requests", classes: []load.Class{load.SmallPut, load.SmallGet}},
	{name: "large", plural: "large requests", classes: []load.Class{load.LargePut, load.LargeGet}},
	{name: "small-put", plural: "small puts", classes: []load.Class{load.SmallPut}},
	{name: "small-get", plural: "small gets", classes: []load.Class{load.SmallGet}},
	{name: "large-put", plural: "large puts", classes: []load.Class{load.LargePut}},
	{name: "large-get", plural: "large gets", classes: []load.Class{load.LargeGet}},
}

// lookupOperation returns the operation type with the given name, which may be AllOperations, and
// whether there is one.
func lookupOperation(name string) (operationType, bool) {
	if i := slices.IndexFunc(operationTypes, func(op operationType) bool { return op.name == name }); i >= 0 {
		return operationTypes[i], true
	}
	if name == AllOperations {
		return operationType{name: AllOperations, plural: "operations", classes: load.AllClasses}, true
	}
	return operationType{}, false
}

// operationByName is like lookupOperation, but panics if there is no such type.
func operationByName(name string) operationType {
	op, ok := lookupOperation(name)
	if !ok {
		panic(fmt.Sprintf("results: no operation type has the name %q", name))
	}
	return op
}

// PluralOperation names the operations of a type in a sentence, such as "small puts", or
// "operations" for AllOperations. It panics for any other name.
func PluralOperation(op string) string { return operationByName(op).plural }

// ClassesOf returns the classes that make up an operation type, or all classes for AllOperations.
// It panics for any other name. The caller must not modify the classes.
func ClassesOf(op string) []load.Class { return operationByName(op).classes }

// IsSizeClass reports whether a name is that of an operation type with only small or only large
// values.
func IsSizeClass(op string) bool { return includes("small", op) || includes("large", op) }

// includes reports whether part is an operation type whose operations are all of the type whole.
func includes(whole, part string) bool {
	classes := ClassesOf(whole)
	isOutside := func(class load.Class) bool { return !slices.Contains(classes, class) }
	op, ok := lookupOperation(part)
	return ok && !slices.ContainsFunc(op.classes, isOutside)
}

// OperationTypes returns the narrowest types into which the variant's workload divides: kinds such
// as put and get, small and large, or their combinations, such as small-put. It returns nil for a
// workload with one kind of operation and without large-value-size.
func (v *Variant) OperationTypes() []string {
	kinds := v.operationKinds()
	sizes := v.sizeClasses()
	if len(kinds) == 1 {
		return sizes
	}
	if len(sizes) == 0 {
		return kinds
	}
	var types []string
	for _, size := range sizes {
		for _, kind := range kinds {
			types = append(types, size+"-"+kind)
		}
	}
	return types
}

// operationKinds returns those of put, get, scan, insert and rmw that the workload has.
func (v *Variant) operationKinds() []string {
	if !v.Has(param.OpMixed) {
		return []string{cmp.Or(param.Op.Of(v.Config), param.OpPut.Value)}
	}
	readRatio, isRecorded := param.ReadRatio.Lookup(v.Config)
	if !isRecorded {
		readRatio = 0.5
	}
	mix := load.Config{
		ReadRatio:   readRatio,
		ScanRatio:   param.ScanRatio.Of(v.Config),
		InsertRatio: param.InsertRatio.Of(v.Config),
		RMWRatio:    param.RMWRatio.Of(v.Config),
	}

	var kinds []string
	add := func(kind string, ratio float64) {
		if ratio > 0 {
			kinds = append(kinds, kind)
		}
	}
	add("put", mix.PutRatio())
	add("get", mix.ReadRatio)
	add("scan", mix.ScanRatio)
	add("insert", mix.InsertRatio)
	add("rmw", mix.RMWRatio)
	return kinds
}

// sizeClasses returns "small", "large" or both, or nil if large-value-size is not set.
func (v *Variant) sizeClasses() []string {
	switch ratio, hasRatio := param.LargeValueRatio.Lookup(v.Config); {
	case param.LargeValueSize.Of(v.Config) == 0:
		return nil
	case hasRatio && ratio == 0:
		return []string{"small"}
	case ratio == 1:
		return []string{"large"}
	}
	return []string{"small", "large"}
}

// Mixed reports whether the variant's workload divides into operation types.
func (v *Variant) Mixed() bool { return len(v.OperationTypes()) > 0 }

// HasOperation reports whether the variant's trials measure operations of the given type.
func (v *Variant) HasOperation(op string) bool {
	for _, kind := range v.operationKinds() {
		if op == kind {
			return true
		}
		for _, size := range v.sizeClasses() {
			if op == size || op == size+"-"+kind {
				return true
			}
		}
	}
	return op == AllOperations
}

// ReportedOperations returns the variant's OperationTypes and the wider types that consist of them.
// It leaves out those that would only repeat another, such as small-put with op=put.
func (v *Variant) ReportedOperations() []string {
	var reported []string
	for _, op := range operationTypes {
		if v.reportsOperation(op.name) {
			reported = append(reported, op.name)
		}
	}
	return reported
}

func (v *Variant) reportsOperation(op string) bool { return len(v.operationTypesIn(op)) > 0 }

// operationTypesIn returns those of the variant's OperationTypes that the type op includes.
func (v *Variant) operationTypesIn(op string) []string {
	return slices.DeleteFunc(v.OperationTypes(), func(part string) bool { return !includes(op, part) })
}

// Reports reports whether a metric says something about the variant that no other metric does.
func (v *Variant) Reports(m *Metric) bool {
	return m.Operation() == AllOperations || v.reportsOperation(m.Operation())
}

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

func operationThroughput(op operationType) Metric {
	return Metric{
		operation:      op.name,
		Key:            op.name + "-ops/s",
		Name:           op.name + "-ops/s",
		Title:          op.name + " throughput in operations per second",
		Quantity:       op.name + " throughput",
		Unit:           UnitCount,
		HigherIsBetter: true,
		Rule: Rule{Kind: KindSumOverSum, ShareOf: MetricThroughput, Sample: func(t *Trial) (Sample, bool) {
			all := float64(t.Operations) + t.EdgeOperations[AllOperations]
			if all <= 0 {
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
	for class, n := range measured.EdgeOperationsByClass {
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
		Quantity:  "mean " + op.name + " latency",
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
		Quantity:  op.name + " downtime",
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
	m.Quantity = op.name + " " + m.Quantity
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

// Counts returns the numbers of acknowledged and failed operations of one type, or of
// AllOperations.
func (t *Trial) Counts(op string) (acknowledged, failed uint64) {
	if op == AllOperations {
		return t.Operations, t.Failed()
	}
	return t.Response[op].Count, t.Response[op].Failed
}
