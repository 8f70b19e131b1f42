// Package metric declares and counts the metrics of a node. Each counter, gauge and
// histogram is a field of a struct, with tags for its kind, name and description:
//
//	type Counters struct {
//		Fsyncs uint64           `counter:"wal_fsyncs" usage:"fsyncs of the journal's files"`
//		Free   uint64           `gauge:"disk_free_bytes" usage:"free space"`
//		Took   metric.Histogram `histogram:"fsync_duration_nanos" usage:"how long an fsync took"`
//	}
//
// A counter only grows during the life of the process; a gauge can also fall. Names are in
// snake case, unique in a node, and end in the unit: _bytes, _nanos or the plural of the
// counted things. Status and the Prometheus endpoint use Each to read them.
package metric

import (
	"reflect"
	"strings"
	"sync/atomic"
	"time"
)

// Kind is the type of a metric.
type Kind string

// Kinds. The values are the names of the tags.
const (
	KindCounter   Kind = "counter"
	KindGauge     Kind = "gauge"
	KindHistogram Kind = "histogram"
)

// Metric is one declared field with its value.
type Metric struct {
	Kind  Kind
	Name  string
	Usage string // a sentence without a full stop
	// Value is for counters and gauges.
	Value     uint64
	Histogram *Histogram // live
}

// Unit returns the last word of the name: bytes, nanos or the counted things.
func (m Metric) Unit() string { return m.Name[strings.LastIndexByte(m.Name, '_')+1:] }

// IsDuration reports whether the value is a time in nanoseconds.
func (m Metric) IsDuration() bool { return m.Unit() == "nanos" }

// Each calls f for each tagged field of a struct, in order. Field types are unsigned
// integers, durations (in nanoseconds), bools (0 or 1) and *Histogram. The struct behind a
// pointer may also have an atomic.Uint64 and a Histogram. Each panics for other types.
func Each(of any, f func(Metric)) {
	for field, value := range reflect.Indirect(reflect.ValueOf(of)).Fields() {
		m, ok := declared(field)
		if !ok {
			continue
		}
		if value.Kind() == reflect.Struct {
			value = value.Addr() // it must not be copied
		}
		switch x := value.Interface().(type) {
		case *Histogram:
			m.Histogram = x
		case *atomic.Uint64:
			m.Value = x.Load()
		case time.Duration:
			m.Value = uint64(max(0, x))
		case bool:
			if x {
				m.Value = 1
			}
		default:
			m.Value = value.Uint()
		}
		f(m)
	}
}

// declared reads the tags of a field.
func declared(field reflect.StructField) (m Metric, ok bool) {
	m.Usage = field.Tag.Get("usage")
	for _, m.Kind = range []Kind{KindCounter, KindGauge, KindHistogram} {
		if m.Name, ok = field.Tag.Lookup(string(m.Kind)); ok {
			return m, true
		}
	}
	return m, false
}
