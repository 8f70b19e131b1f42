// Package metric lets a node declare its metrics as struct fields, and provides a lock-free
// histogram.
//
// The tags of a field give the metric's kind, name and help text:
//
//	type Counters struct {
//		Fsyncs    uint64           `counter:"wal_fsyncs" usage:"fsync calls on WAL files"`
//		FreeBytes uint64           `gauge:"disk_free_bytes" usage:"free disk space"`
//		FsyncTime metric.Histogram `histogram:"fsync_duration_nanos" usage:"latency of fsync"`
//	}
//
// The status RPC and the Prometheus endpoint read such structs with [Each], so adding a field is
// all it takes to export a metric. Names are in snake case, are unique within a node, and end in
// their unit: _bytes, _nanos, or the plural of what they count.
package metric

import (
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Kind is the type of a metric. Its value is the key of the struct tag that declares the metric.
type Kind string

const (
	// KindCounter is a value that never decreases during the life of the process.
	KindCounter Kind = "counter"
	// KindGauge is a value that can go up and down.
	KindGauge Kind = "gauge"
	// KindHistogram is a distribution of values.
	KindHistogram Kind = "histogram"
)

// Metric is the declaration and the current value of one field.
type Metric struct {
	// Kind says whether Value or Histogram is set.
	Kind Kind
	// Name is the name from the struct tag.
	Name string
	// Usage is the help text, a phrase without a final period.
	Usage string
	// Value is the value of a counter or a gauge.
	Value uint64
	// Histogram points to the live histogram.
	Histogram *Histogram
}

// Unit returns the last word of the name: "bytes", "nanos", or what the metric counts.
func (m Metric) Unit() string { return m.Name[strings.LastIndexByte(m.Name, '_')+1:] }

// IsDuration reports whether the metric is a duration in nanoseconds.
func (m Metric) IsDuration() bool { return m.Unit() == "nanos" }

// Each calls f for each tagged field of a struct or a pointer to a struct, in declaration order.
//
// A field may be an unsigned integer, a time.Duration (reported in nanoseconds), a bool (reported
// as 0 or 1) or a *Histogram. If metrics is a pointer, a field may also be an atomic.Uint64 or a
// Histogram. Each panics for any other type.
func Each(metrics any, f func(Metric)) {
	whole := reflect.Indirect(reflect.ValueOf(metrics))
	for _, field := range taggedFieldsOf(whole.Type()) {
		m := field.metric
		value := whole.Field(field.index)
		if value.Kind() == reflect.Struct {
			value = value.Addr() // atomics must not be copied
		}

		switch v := value.Interface().(type) {
		case *Histogram:
			m.Histogram = v
		case *atomic.Uint64:
			m.Value = v.Load()
		case time.Duration:
			m.Value = uint64(max(0, v))
		case bool:
			if v {
				m.Value = 1
			}
		default:
			m.Value = value.Uint()
		}
		f(m)
	}
}

// taggedField is a field of a struct that declares a metric.
type taggedField struct {
	index  int
	metric Metric // without a value
}

// taggedFields maps a reflect.Type to its []taggedField. Parsing the tags would take a third of the CPU time
// of a status request.
var taggedFields sync.Map

func taggedFieldsOf(t reflect.Type) []taggedField {
	cached, _ := taggedFields.Load(t)
	fields, isCached := cached.([]taggedField)
	if isCached {
		return fields
	}
	for i := range t.NumField() {
		if m, ok := parseTags(t.Field(i).Tag); ok {
			fields = append(fields, taggedField{index: i, metric: m})
		}
	}
	taggedFields.Store(t, fields)
	return fields
}

// parseTags returns the metric that a field's tags declare, if any.
func parseTags(tag reflect.StructTag) (Metric, bool) {
	for _, kind := range []Kind{KindCounter, KindGauge, KindHistogram} {
		if name, ok := tag.Lookup(string(kind)); ok {
			return Metric{Kind: kind, Name: name, Usage: tag.Get("usage")}, true
		}
	}
	return Metric{}, false
}
